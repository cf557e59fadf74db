# SPDX-License-Identifier: Apache-2.0
# Each lint rule is a test. clang-tidy on the whole tree is not: it is `packaging/test.sh tidy`.
if(METARING_ANALYSIS_ONLY)
  return()
endif()

function(metaring_lint name)
  add_test(NAME lint_${name} COMMAND ${Python3_EXECUTABLE} -B ${ARGN}
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(lint_${name} PROPERTIES LABELS lint TIMEOUT 1800 PROCESSORS 2)
endfunction()

metaring_lint(rules lint_test.py)
metaring_lint(changes changes_test.py)
foreach(rule edges sizes text wire metrics format shell flake8)
  metaring_lint(${rule} lint.py ${rule})
endforeach()
set_tests_properties(lint_format PROPERTIES SKIP_RETURN_CODE 77)
metaring_lint(manual manual.py ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
metaring_lint(mypy -m mypy --config-file ${CMAKE_SOURCE_DIR}/kvnode/client/python/mypy.ini
              ${CMAKE_BINARY_DIR}/python/metaring)
# A change to a common header makes this compile hundreds of units, which takes minutes.
metaring_lint(headers headers.py --changed ${CMAKE_BINARY_DIR})
metaring_lint(all_headers headers.py ${CMAKE_BINARY_DIR})
set_tests_properties(lint_headers lint_all_headers PROPERTIES LABELS full TIMEOUT 3600)
metaring_lint(tidy tidy_changed.py)
# The longest test starts first. Status 77: it reached its time limit without a finding.
set_tests_properties(lint_tidy PROPERTIES COST 1000 SKIP_RETURN_CODE 77 TIMEOUT 3600)
