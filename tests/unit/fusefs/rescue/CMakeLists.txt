# SPDX-License-Identifier: Apache-2.0
metaring_test(fs_rescue_test ONE_THREAD
  SOURCES daemon_lock_test.cc rescue_test.cc
  DEPS metaring_fs_rescue)
if(TARGET fs_rescue_test)
  target_compile_definitions(fs_rescue_test PRIVATE METARING_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
endif()
