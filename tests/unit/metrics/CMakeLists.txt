# SPDX-License-Identifier: Apache-2.0
metaring_test(metrics_test ONE_THREAD
  SOURCES families_test.cc process_test.cc
  DEPS metaring_metrics)
if(CMAKE_CROSSCOMPILING_EMULATOR)
  target_compile_definitions(metrics_test PRIVATE METARING_EMULATED)
endif()
