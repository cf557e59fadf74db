# SPDX-License-Identifier: Apache-2.0
# Parts of the Python client that need no node; a label of its own, since no sanitizer sees it.
# Debian's interpreter has Debian's python3-thrift.
if(METARING_ANALYSIS_ONLY)
  return()
endif()
foreach(test client read_cache ring seed_check zookeeper)
  add_test(NAME python_${test}_test
           COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${test}_test.py)
  set_tests_properties(python_${test}_test PROPERTIES LABELS python TIMEOUT 600
                       ENVIRONMENT PYTHONPATH=${CMAKE_BINARY_DIR}/python)
endforeach()
