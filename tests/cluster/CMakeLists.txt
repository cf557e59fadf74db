# SPDX-License-Identifier: Apache-2.0
# Tests on real mounts and real nodes. Every file test_NAME.py in this folder is the ctest test
# cluster_NAME with the label `cluster`, so a new test needs no line here.
add_subdirectory(posix)
metaring_binary(library_driver
  SOURCES library_driver.cc ../../kvnode/ctl/bytes_argument.cc
  DEPS metaring_api nlohmann_json::nlohmann_json)
metaring_binary(lease_driver SOURCES lease_driver.cc DEPS metaring_client_config)
metaring_binary(volume_driver SOURCES volume_driver.cc DEPS metaring_fs_path)
metaring_binary(snapshot_driver SOURCES snapshot_driver.cc DEPS metaring_fs_path)
metaring_binary(mirror_driver SOURCES mirror_driver.cc DEPS metaring_fs_path)
if(METARING_ANALYSIS_ONLY)
  add_library(held_notifications OBJECT held_notifications.cc)
  add_library(shifted_clock OBJECT shifted_clock.cc)
  add_library(released_program OBJECT released_program.cc)
  target_link_libraries(released_program PRIVATE metaring_api)
  return()
endif()
# The programs that fusefs starts inherit LD_PRELOAD, and they have no sanitizer's runtime.
foreach(library held_notifications shifted_clock)
  add_library(${library} MODULE ${library}.cc)
  target_compile_options(${library} PRIVATE -fno-sanitize=all)
  target_link_options(${library} PRIVATE -fno-sanitize=all)
  set_target_properties(${library} PROPERTIES
    PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
endforeach()

# The tests start cross-compiled programs through scripts, so the kernel needs no binfmt_misc entry.
set(programs ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
if(CMAKE_CROSSCOMPILING_EMULATOR)
  set(programs ${CMAKE_BINARY_DIR}/emulated)
  list(JOIN CMAKE_CROSSCOMPILING_EMULATOR " " emulator)
  foreach(program fusefs kvnode kvctl)
    file(GENERATE OUTPUT ${programs}/${program}
         CONTENT "#!/bin/sh\nexec ${emulator} '$<TARGET_FILE:${program}>' \"$@\"\n"
         FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE)
  endforeach()
endif()

set(environment
  METARING_BUILD=${CMAKE_BINARY_DIR}
  METARING_SANITIZE=${METARING_SANITIZE}
  METARING_FUSEFS=${programs}/fusefs
  METARING_KVNODE=${programs}/kvnode
  METARING_KVCTL=${programs}/kvctl
  METARING_CHECK_HISTORY=$<TARGET_FILE:check_history>
  METARING_PYTHON=${CMAKE_BINARY_DIR}/python)

# metaring_cluster_test(NAME COMMAND LABELS [VARIABLE=VALUE...]): COMMAND is a Python file, or a
# list of one and its arguments. The time limit only stops a test that hangs.
function(metaring_cluster_test name command labels)
  add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/${command})
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT 1200 SKIP_RETURN_CODE 77
                       ENVIRONMENT "${environment};${ARGN}")
endfunction()

file(GLOB files RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS test_*.py)
if(METARING_SANITIZE)
  # These test scripts and installed files, and link programs with the system's compiler.
  list(REMOVE_ITEM files test_install.py test_library.py test_library_abi.py test_packages.py
                         test_runtime.py test_scripts.py)
endif()
foreach(file ${files})
  string(REGEX REPLACE "^test_(.*)\\.py$" "cluster_\\1" name ${file})
  metaring_cluster_test(${name} ${file} cluster)
endforeach()
set_property(TEST cluster_fixtures cluster_fixture_features APPEND PROPERTY LABELS fixtures)
if(CMAKE_CROSSCOMPILING_EMULATOR)
  # Beside other tests, three emulated nodes do not answer each other in time.
  set_tests_properties(cluster_fixture_features PROPERTIES RUN_SERIAL ON)
endif()

# The same tests with every mount in write-back mode.
set(writeback METARING_MOUNT_OPTIONS=writeback)
metaring_cluster_test(cluster_writeback_model test_mount_model.py cluster ${writeback})
foreach(name content directories git links programs users mount_coherence mount_extras mount_locks
             mount_permissions mount_races mount_sessions mount_size_races mount_writers)
  metaring_cluster_test(soak_writeback_${name} test_${name}.py "soak;writeback" ${writeback})
endforeach()

foreach(selection all mixed)
  metaring_cluster_test(soak_incidents_${selection} test_incidents.py soak
                        METARING_INCIDENTS=${selection})
  set_tests_properties(soak_incidents_${selection} PROPERTIES TIMEOUT 2400)
endforeach()

metaring_cluster_test(mixed_workload "../mixed/mixed.py;--seed;1;--seconds;300" "soak;mixed")
# It saturates two processors and fails if a call times out, so no other busy job runs beside it.
set_tests_properties(mixed_workload PROPERTIES PROCESSORS 3)
if(METARING_SANITIZE)
  # Even one other sanitized cluster would take half of the processors from it.
  set_tests_properties(mixed_workload PROPERTIES PROCESSORS 4)
  return()
endif()

# The same tests again, whose loops now go on for a time (rounds.py). The deep checks choose it.
set(timed METARING_SECONDS=120)
foreach(name cluster_faults cluster_network cluster_replaced crash eventual_lifecycle mount_faults
             mount_locks mount_model writeback_crash)
  metaring_cluster_test(soak_${name} test_${name}.py soak ${timed})
endforeach()
metaring_cluster_test(soak_writeback_model test_mount_model.py soak ${timed} ${writeback})
metaring_cluster_test(soak_catalog_tutorial test_catalog_tutorial.py soak
                      METARING_CATALOG_TREE=/usr)
metaring_cluster_test(soak_fsspec soak_fsspec.py soak)

# Too slow for the default run. `packaging/test.sh full` runs them.
set_tests_properties(cluster_packages PROPERTIES LABELS full TIMEOUT 3600)  # builds release 0.2.0
metaring_cluster_test(full_old_kernel old_kernel.py full)
set_tests_properties(full_old_kernel PROPERTIES TIMEOUT 3600)
metaring_cluster_test(full_hundred_nodes hundred_nodes.py full)
set_tests_properties(full_hundred_nodes PROPERTIES TIMEOUT 3600 RUN_SERIAL ON)
foreach(release 0.1.0 0.2.0)
  metaring_cluster_test(full_upgrade_from_${release} "soak_rolling_upgrade.py;${release}" full)
  # The first run builds that release.
  set_tests_properties(full_upgrade_from_${release} PROPERTIES TIMEOUT 3600 RUN_SERIAL ON)
endforeach()
