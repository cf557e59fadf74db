# SPDX-License-Identifier: Apache-2.0
# libFuzzer's targets, of the preset `asan`: each is a program and two tests, `fuzz_NAME` of
# ten seconds (label fuzz) and `soak_fuzz_NAME` of two minutes (label soak).
if(NOT METARING_FUZZ)
  return()
endif()

# metaring_fuzz(NAME BYTES SOURCES more... DEPS targets...): NAME.cc, with inputs of at most BYTES.
function(metaring_fuzz name bytes)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  set(target fuzz_${name})
  add_executable(${target} ${name}.cc fuzz_main.cc ${ARG_SOURCES})
  target_link_libraries(${target} PRIVATE ${ARG_DEPS} metaring_base)
  target_link_options(${target} PRIVATE -fsanitize=fuzzer)
  # What is found goes to the first directory, which a build keeps; the second is only read.
  set(found ${CMAKE_BINARY_DIR}/corpus/${name})
  file(MAKE_DIRECTORY ${found})
  foreach(test fuzz soak_fuzz)
    set(seconds 10)
    set(label fuzz)
    if(test STREQUAL soak_fuzz)
      set(seconds 120)
      set(label soak)
    endif()
    add_test(NAME ${test}_${name}
             COMMAND ${target} -max_total_time=${seconds} -max_len=${bytes} -timeout=20
                     -rss_limit_mb=2048 -print_final_stats=1
                     -artifact_prefix=${CMAKE_BINARY_DIR}/found-${name}-
                     ${found} ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
    set_tests_properties(${test}_${name} PROPERTIES LABELS ${label} TIMEOUT 600 PROCESSORS 2)
  endforeach()
  set_property(GLOBAL APPEND PROPERTY METARING_FUZZ_TARGETS ${target})
endfunction()

metaring_fuzz(config 4096 DEPS metaring_server)
metaring_fuzz(file_events 1024 DEPS metaring_fs_events)
metaring_fuzz(files 2048 DEPS metaring_fs_service metaring_fs_test_volume metaring_rpc)
metaring_fuzz(eventual 1024 DEPS metaring_eventual_world metaring_eventual)
metaring_fuzz(frames 16384 DEPS metaring_rpc)
metaring_fuzz(http 1024 DEPS metaring_http)
metaring_fuzz(leases 2048 DEPS metaring_client)
metaring_fuzz(log 1024 DEPS metaring_log metaring_sim)
metaring_fuzz(peers 8192 SOURCES ../unit/cluster/messages.cc DEPS metaring_cluster)
metaring_fuzz(records 8192 DEPS metaring_state metaring_fs_meta)
metaring_fuzz(replies 8192 DEPS metaring_client metaring_rpc)
metaring_fuzz(requests 8192 SOURCES ../unit/server/alone_replicas.cc
              DEPS metaring_server metaring_sim)
metaring_fuzz(search 1024 DEPS metaring_fs_search metaring_fs_test_volume metaring_rpc)
metaring_fuzz(user_input 1024 DEPS metaring_ctl_store)
metaring_fuzz(splits 256 DEPS metaring_strong)
metaring_fuzz(watch 1024 DEPS metaring_client metaring_rpc)

get_property(targets GLOBAL PROPERTY METARING_FUZZ_TARGETS)
add_custom_target(fuzz_targets DEPENDS ${targets})
