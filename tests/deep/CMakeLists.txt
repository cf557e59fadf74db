# SPDX-License-Identifier: Apache-2.0
# The tests of the runner, and of the models of the mixed workload. They need no build.
if(METARING_ANALYSIS_ONLY OR METARING_SANITIZE)
  return()
endif()
add_test(NAME deep_runner COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/deep_test.py)
add_test(NAME mixed_models
         COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_SOURCE_DIR}/tests/mixed/models_test.py)
set_tests_properties(deep_runner mixed_models PROPERTIES LABELS python TIMEOUT 600)
