# SPDX-License-Identifier: Apache-2.0
# Each file of tests on real mounts is one test with the label cluster.
if(NOT METARING_ANALYSIS_ONLY)
  find_package(Python3 REQUIRED COMPONENTS Interpreter)
endif()
if(NOT METARING_ANALYSIS_ONLY AND TARGET fusefs)
  # metaring_cluster_test(NAME FILE cluster|soak [VARIABLE=VALUE...])
  function(metaring_cluster_test name file label)
    set(seconds 1200)  # only ends what hangs, also on a machine that is ten times as slow
    if(label STREQUAL soak)
      set(seconds 7200)
    endif()
    set(interpreter ${Python3_EXECUTABLE})
    set(of_python_client "python|mount_(hostile|delegation|races|faults|check|slots)|cluster_")
    string(APPEND of_python_client "|transactions|backup|monitoring|status_page")
    if(name MATCHES "^cluster_(${of_python_client})|^soak_cluster")
      set(interpreter /usr/bin/python3)
    endif()
    add_test(NAME ${name} COMMAND ${interpreter} -B ${CMAKE_CURRENT_SOURCE_DIR}/${file})
    set_tests_properties(${name} PROPERTIES LABELS ${label} TIMEOUT ${seconds}
                         ENVIRONMENT "METARING_FUSEFS=$<TARGET_FILE:fusefs>;${ARGN}")
  endfunction()

  foreach(test cli unmount git copies programs links directories content options users damage full
               crash)
    metaring_cluster_test(cluster_${test} test_${test}.py cluster)
  endforeach()
  metaring_cluster_test(cluster_kvctl test_kvctl.py cluster
                        METARING_KVCTL=$<TARGET_FILE:kvctl>)
  metaring_cluster_test(cluster_kvctl_cluster test_kvctl_cluster.py cluster
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>)
  metaring_cluster_test(cluster_kvctl_nodes test_kvctl_nodes.py cluster
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>)
  foreach(test doctor top)
    metaring_cluster_test(cluster_${test} test_${test}.py cluster
                          METARING_KVNODE=$<TARGET_FILE:kvnode>
                          METARING_KVCTL=$<TARGET_FILE:kvctl>)
  endforeach()
  metaring_cluster_test(cluster_kvnode test_kvnode.py cluster
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>)
  metaring_cluster_test(cluster_mistakes test_mistakes.py cluster
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>)
  metaring_cluster_test(cluster_mount test_mount_cluster.py cluster
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>)
  foreach(test waits full command sessions)
    metaring_cluster_test(cluster_mount_${test} test_mount_${test}.py cluster
                          METARING_KVNODE=$<TARGET_FILE:kvnode>
                          METARING_KVCTL=$<TARGET_FILE:kvctl>)
  endforeach()
  # On three nodes.
  foreach(test races faults check slots)
    metaring_cluster_test(cluster_mount_${test} test_mount_${test}.py cluster
                          METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                          METARING_PYTHON=${CMAKE_BINARY_DIR}/python)
  endforeach()
  metaring_cluster_test(cluster_library test_library.py cluster
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                        METARING_BUILD=${CMAKE_BINARY_DIR})
  metaring_cluster_test(cluster_install test_install.py cluster
                        METARING_BUILD=${CMAKE_BINARY_DIR})
  metaring_cluster_test(cluster_readme test_readme.py cluster METARING_BUILD=${CMAKE_BINARY_DIR})
  metaring_cluster_test(cluster_packages test_packages.py cluster
                        METARING_BUILD=${CMAKE_BINARY_DIR})
  # The Python client: with Debian's interpreter, which has Debian's python3-thrift.
  foreach(test hostile delegation)
    metaring_cluster_test(cluster_mount_${test} test_mount_${test}.py cluster
                          METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                          METARING_PYTHON=${CMAKE_BINARY_DIR}/python)
  endforeach()
  foreach(test python python_faults python_routing python_volume transactions monitoring backup)
    metaring_cluster_test(cluster_${test} test_${test}.py cluster
                          METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                          METARING_PYTHON=${CMAKE_BINARY_DIR}/python)
  endforeach()
  metaring_cluster_test(cluster_status_page test_status_page.py cluster
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                        METARING_PYTHON=${CMAKE_BINARY_DIR}/python)
  # Several nodes; what their clients saw is judged by the simulator's checker.
  foreach(test cluster_damage cluster_faults cluster_network cluster_full cluster_replaced
               cluster_strangers)
    metaring_cluster_test(cluster_${test} test_${test}.py cluster
                          METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                          METARING_CHECK_HISTORY=$<TARGET_FILE:check_history>
                          METARING_PYTHON=${CMAKE_BINARY_DIR}/python)
  endforeach()
  foreach(test faults network)
    metaring_cluster_test(soak_cluster_${test} test_cluster_${test}.py soak
                          METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                          METARING_CHECK_HISTORY=$<TARGET_FILE:check_history>
                          METARING_PYTHON=${CMAKE_BINARY_DIR}/python METARING_FAULT_ROUNDS=30)
  endforeach()
  metaring_cluster_test(soak_cluster_mount_faults test_mount_faults.py soak
                        METARING_KVNODE=$<TARGET_FILE:kvnode> METARING_KVCTL=$<TARGET_FILE:kvctl>
                        METARING_PYTHON=${CMAKE_BINARY_DIR}/python METARING_FAULT_ROUNDS=6
                        METARING_FAULT_SECONDS=10)
  metaring_cluster_test(soak_crash test_crash.py soak METARING_CRASH_ROUNDS=300)
endif()
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/posix/CMakeLists.txt)
  add_subdirectory(posix)
endif()
