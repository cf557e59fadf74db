# SPDX-License-Identifier: Apache-2.0
# Each target is a program and a test, both named fuzz_NAME. With METARING_FUZZ (the preset `asan`)
# the test runs libFuzzer for ten seconds. In a build without sanitizers it replays the corpus.
if(METARING_ANALYSIS_ONLY OR (METARING_SANITIZE AND NOT METARING_FUZZ))
  return()
endif()

if(METARING_FUZZ)
  add_library(metaring_fuzz_main OBJECT fuzz_main.cc)
  target_link_options(metaring_fuzz_main INTERFACE -fsanitize=fuzzer)
else()
  add_library(metaring_fuzz_main OBJECT replay_main.cc)
endif()
target_link_libraries(metaring_fuzz_main PUBLIC metaring_base)

# metaring_fuzz(NAME BYTES SOURCES more... DEPS targets...): NAME.cc, with inputs of at most BYTES.
function(metaring_fuzz name bytes)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  set(target fuzz_${name})
  set(corpus ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  add_executable(${target} ${name}.cc ${ARG_SOURCES})
  target_link_libraries(${target} PRIVATE metaring_fuzz_main ${ARG_DEPS} metaring_runtime)
  if(METARING_FUZZ)
    # libFuzzer adds its discoveries to the first directory, and only reads the second.
    set(found ${CMAKE_BINARY_DIR}/corpus/${name})
    file(MAKE_DIRECTORY ${found})
    add_test(NAME ${target}
             COMMAND ${target} -max_total_time=10 -max_len=${bytes} -timeout=60
                     -rss_limit_mb=2048 -print_final_stats=1
                     -artifact_prefix=${CMAKE_BINARY_DIR}/found-${name}- ${found} ${corpus})
  else()
    metaring_cold(${target})
    metaring_precompile(${target})
    add_test(NAME ${target} COMMAND ${target} ${corpus})
  endif()
  set_tests_properties(${target} PROPERTIES LABELS fuzz TIMEOUT 600 PROCESSORS 2)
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
metaring_fuzz(records 8192 DEPS metaring_state metaring_store metaring_fs_meta)
metaring_fuzz(replies 8192 DEPS metaring_client metaring_rpc)
metaring_fuzz(requests 8192 SOURCES ../unit/server/alone_replicas.cc
              DEPS metaring_server metaring_sim)
metaring_fuzz(rescue 2048 DEPS metaring_fs_rescue)
metaring_fuzz(search 1024 DEPS metaring_fs_search metaring_fs_test_volume metaring_rpc)
metaring_fuzz(user_input 1024 DEPS metaring_ctl_store)
metaring_fuzz(splits 256 DEPS metaring_strong)
metaring_fuzz(handover 512 DEPS metaring_fs_mount)
metaring_fuzz(syscall_line 256 DEPS metaring_fs_mount)
metaring_fuzz(values 256 DEPS metaring_store)
metaring_fuzz(watch 1024 DEPS metaring_client metaring_rpc)

get_property(targets GLOBAL PROPERTY METARING_FUZZ_TARGETS)
add_custom_target(fuzz_targets DEPENDS ${targets})
