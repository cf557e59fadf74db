# SPDX-License-Identifier: Apache-2.0
# Tests on real mounts and real nodes. Every file test_NAME.py in this folder is the ctest test
# cluster_NAME with the label `cluster`, so a new test needs no line here.
add_subdirectory(posix)
metaring_binary(library_driver
  SOURCES library_driver.cc ../../kvnode/ctl/bytes_argument.cc
  DEPS metaring_api nlohmann_json::nlohmann_json)
metaring_binary(lease_driver SOURCES lease_driver.cc DEPS metaring_client)
metaring_binary(volume_driver SOURCES volume_driver.cc DEPS metaring_fs_path)
if(METARING_ANALYSIS_ONLY)
  return()
endif()

set(environment
  METARING_BUILD=${CMAKE_BINARY_DIR}
  METARING_FUSEFS=$<TARGET_FILE:fusefs>
  METARING_KVNODE=$<TARGET_FILE:kvnode>
  METARING_KVCTL=$<TARGET_FILE:kvctl>
  METARING_CHECK_HISTORY=$<TARGET_FILE:check_history>
  METARING_PYTHON=${CMAKE_BINARY_DIR}/python)

# metaring_cluster_test(NAME FILE LABEL [VARIABLE=VALUE...])
function(metaring_cluster_test name file label)
  set(seconds 1200)  # only stops a test that hangs, even on a very slow machine
  if(label STREQUAL soak)
    set(seconds 7200)
  endif()
  add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/${file})
  set_tests_properties(${name} PROPERTIES LABELS ${label} TIMEOUT ${seconds}
                       ENVIRONMENT "${environment};${ARGN}")
endfunction()

file(GLOB files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS test_*.py)
foreach(file ${files})
  string(REGEX REPLACE "^test_(.*)\\.py$" "cluster_\\1" name ${file})
  metaring_cluster_test(${name} ${file} cluster)
endforeach()

# Too slow for the default run. `packaging/test.sh full` runs them.
set_tests_properties(cluster_packages PROPERTIES LABELS full)
metaring_cluster_test(full_old_kernel old_kernel.py full)
set_tests_properties(full_old_kernel PROPERTIES SKIP_RETURN_CODE 77)

# Long fault loops: the same files with more rounds. `packaging/test.sh full` runs them.
metaring_cluster_test(soak_cluster_faults test_cluster_faults.py soak METARING_FAULT_ROUNDS=30)
metaring_cluster_test(soak_cluster_network test_cluster_network.py soak METARING_FAULT_ROUNDS=30)
metaring_cluster_test(soak_cluster_mount_faults test_mount_faults.py soak METARING_FAULT_ROUNDS=6
                      METARING_FAULT_SECONDS=10)
metaring_cluster_test(soak_mount_locks test_mount_locks.py soak METARING_FAULT_ROUNDS=12)
metaring_cluster_test(soak_mount_model test_mount_model.py soak METARING_MODEL_ROUNDS=300)
metaring_cluster_test(soak_catalog_tutorial test_catalog_tutorial.py soak
                      METARING_CATALOG_TREE=/usr)
metaring_cluster_test(soak_crash test_crash.py soak METARING_CRASH_ROUNDS=300)
metaring_cluster_test(soak_rolling_upgrade soak_rolling_upgrade.py soak)
metaring_cluster_test(soak_eventual_lifecycle test_eventual_lifecycle.py soak METARING_SOAK=1)
metaring_cluster_test(soak_writeback_crash test_writeback_crash.py soak METARING_CRASH_ROUNDS=40)

# The same tests with every mount in write-back mode.
set(writeback METARING_MOUNT_OPTIONS=writeback)
metaring_cluster_test(cluster_writeback_model test_mount_model.py cluster ${writeback}
                      METARING_MODEL_ROUNDS=3)
metaring_cluster_test(soak_writeback_model test_mount_model.py soak ${writeback}
                      METARING_MODEL_ROUNDS=100)
foreach(name content directories git links programs users mount_coherence mount_extras mount_locks
             mount_permissions mount_races mount_sessions mount_size_races mount_writers)
  metaring_cluster_test(soak_writeback_${name} test_${name}.py soak ${writeback})
endforeach()
