# SPDX-License-Identifier: Apache-2.0
# In optimized builds, code that is not performance-critical ("cold") is compiled with -Og, which
# takes about half as long as -O2. Everything else is "hot". With a sanitizer, cold code is compiled
# with -O0, which takes a third as long as -O1. Other builds are not affected.
set(METARING_OPTIMIZED OFF)
if(METARING_SANITIZE)
  set(METARING_OPTIMIZED ON)
  set(METARING_COLD_OPTIONS -O0)
  set(METARING_HOT_OPTIONS -O1)
elseif(CMAKE_BUILD_TYPE MATCHES "^Rel" AND NOT METARING_ANALYSIS_ONLY)
  set(METARING_OPTIMIZED ON)
  # At -Og, g++ reports initialized std::optional and std::variant values as uninitialized.
  set(METARING_COLD_OPTIONS -Og $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
  set(METARING_HOT_OPTIONS -O2)
endif()

# By default g++ collects its garbage from 128 MiB on, which slows large units down.
cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
math(EXPR memory_mib_per_core "${memory_mib} / ${cores}")
if(memory_mib_per_core GREATER 3500 AND CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  add_compile_options(--param=ggc-min-heapsize=2000000)
endif()

# metaring_cold(TARGET...)
function(metaring_cold)
  if(NOT METARING_OPTIMIZED)
    return()
  endif()
  foreach(target ${ARGN})
    target_compile_options(${target} PRIVATE ${METARING_COLD_OPTIONS})
    set_target_properties(${target} PROPERTIES METARING_COLD ON)
  endforeach()
endfunction()

# metaring_hot_sources(SOURCE...): exceptions within a cold target of the current folder.
function(metaring_hot_sources)
  if(METARING_OPTIMIZED)
    set_source_files_properties(${ARGN} PROPERTIES COMPILE_OPTIONS ${METARING_HOT_OPTIONS}
                                SKIP_PRECOMPILE_HEADERS ON)
  endif()
endfunction()

# metaring_link_hot_first(PROGRAM...): hot and cold objects both contain copies of inline functions
# and templates, such as std::string::append, and the linker keeps the first copy that it sees.
# Linking the hot libraries first, and whole, ensures that hot code never calls a cold copy.
function(metaring_link_hot_first)
  if(NOT METARING_OPTIMIZED)
    return()
  endif()
  foreach(program ${ARGN})
    set(pending ${program})
    set(seen)
    set(archives)
    while(pending)
      list(POP_FRONT pending target)
      if(NOT target MATCHES "^(${program}|metaring_.*)$" OR target IN_LIST seen)
        continue()
      endif()
      list(APPEND seen ${target})
      get_property(type TARGET ${target} PROPERTY TYPE)
      get_property(cold TARGET ${target} PROPERTY METARING_COLD)
      get_property(dependencies TARGET ${target} PROPERTY LINK_LIBRARIES)
      list(APPEND pending ${dependencies})
      if(type STREQUAL STATIC_LIBRARY AND NOT cold)
        list(APPEND archives $<TARGET_FILE:${target}>)
      endif()
    endwhile()
    # Link options come before the program's own objects on the command line.
    target_link_options(${program} PRIVATE -Wl,--whole-archive ${archives} -Wl,--no-whole-archive)
  endforeach()
endfunction()
