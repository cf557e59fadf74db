# SPDX-License-Identifier: Apache-2.0
# The POSIX conformance suite: one program that tests any directory, run on a mount of ours, and on
# the host's filesystem to test the suite itself.
file(GLOB posix_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*_test.cc)
metaring_binary(posix_test SOURCES ${posix_sources} harness.cc DEPS GTest::gtest GTest::gtest_main
                Threads::Threads)
if(NOT METARING_ANALYSIS_ONLY)
  set(driver ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/run_posix.py
             --test $<TARGET_FILE:posix_test>)
  add_test(NAME posix_on_host COMMAND ${driver} --host ${CMAKE_CURRENT_BINARY_DIR})
  set(tests posix_on_host)
  if(TARGET fusefs)
    add_test(NAME posix_on_fusefs COMMAND ${driver} --fusefs $<TARGET_FILE:fusefs>)
    add_test(NAME posix_on_three_nodes COMMAND ${driver} --fusefs $<TARGET_FILE:fusefs>
             --kvctl $<TARGET_FILE:kvctl>)
    set(writeback --fusefs $<TARGET_FILE:fusefs> --mount-options writeback)
    add_test(NAME posix_with_writeback COMMAND ${driver} ${writeback})
    add_test(NAME soak_writeback_posix COMMAND ${driver} ${writeback} --kvctl $<TARGET_FILE:kvctl>)
    set_tests_properties(soak_writeback_posix
                         PROPERTIES LABELS "soak;writeback" TIMEOUT 1200 SKIP_RETURN_CODE 77)
    list(APPEND tests posix_on_fusefs posix_on_three_nodes posix_with_writeback)
  endif()
  # 77: this machine cannot (not root, no /dev/fuse, or a host filesystem that is no reference).
  set_tests_properties(${tests} PROPERTIES LABELS cluster TIMEOUT 1200 SKIP_RETURN_CODE 77)
endif()
