# SPDX-License-Identifier: Apache-2.0
# Lint as tests. clang-tidy is not among them: it wants clang's build (packaging/test.sh tidy).
if(METARING_ANALYSIS_ONLY)
  return()
endif()

function(metaring_lint name)
  add_test(NAME lint_${name} COMMAND ${Python3_EXECUTABLE} -B ${ARGN}
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(lint_${name} PROPERTIES LABELS lint TIMEOUT 1800 PROCESSORS 2)
endfunction()

metaring_lint(rules lint_test.py)
foreach(rule edges sizes text wire metrics format shell)
  metaring_lint(${rule} lint.py ${rule})
endforeach()
metaring_lint(manual manual.py ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
metaring_lint(headers headers.py ${CMAKE_BINARY_DIR})
set_tests_properties(lint_headers PROPERTIES COST 1000)  # the longest begins first
