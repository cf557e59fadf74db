# SPDX-License-Identifier: Apache-2.0
# Precompiled headers spare each translation unit the parsing of the standard library. They hide
# missing includes, so the presets `clang` and `debug` build without them.
option(METARING_PRECOMPILE "Precompile the headers that most sources use" OFF)

# metaring_precompile(TARGET): the target uses a precompiled header.
function(metaring_precompile target)
  set_property(GLOBAL APPEND PROPERTY METARING_PRECOMPILED_TARGETS ${target})
endfunction()

# metaring_precompiled_header(NAME COLD GTEST): an empty target that owns a precompiled header.
function(metaring_precompiled_header name cold gtest)
  file(GENERATE OUTPUT ${CMAKE_BINARY_DIR}/${name}.cc CONTENT "")
  add_library(${name} OBJECT ${CMAKE_BINARY_DIR}/${name}.cc)
  target_link_libraries(${name} PRIVATE fmt::fmt)
  target_precompile_headers(${name} PRIVATE
    <algorithm> <array> <atomic> <chrono> <condition_variable> <deque> <filesystem> <fstream>
    <functional> <list> <map> <memory> <mutex> <optional> <set> <span> <string> <thread>
    <unordered_map> <unordered_set> <variant> <vector> <fmt/format.h> <tl/expected.hpp>)
  if(cold)
    metaring_cold(${name})
  endif()
  if(gtest)
    target_link_libraries(${name} PRIVATE GTest::gtest)
    target_precompile_headers(${name} PRIVATE <gtest/gtest.h>)
  endif()

  # GCC writes different bytes each time it precompiles a header, so ccache would never find the
  # objects of another clone. It hashes this list of the included files' checksums instead.
  add_custom_target(${name}_sum)
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
    set(header ${CMAKE_BINARY_DIR}/CMakeFiles/${name}.dir/cmake_pch.hxx)
    set(list_files [["$0" -std=c++23 -O2 -M -x c++ - <"$1" | sed -e 's/^-://' -e 's/\\$//']])
    add_custom_command(OUTPUT ${header}.gch.sum
      COMMAND bash -o pipefail -c "${list_files} | xargs sha256sum >\"$1.gch.sum\""
              ${CMAKE_CXX_COMPILER} ${header}
      DEPENDS ${name} ${header}.gch
      VERBATIM)
    target_sources(${name}_sum PRIVATE ${header}.gch.sum)
  endif()
endfunction()

# A precompiled header is valid only for the flags that it was compiled with. So hot and cold
# targets (optimization.cmake) get different ones, and this runs after the last metaring_cold.
function(metaring_assign_precompiled_headers)
  if(NOT METARING_PRECOMPILE)
    return()
  endif()
  get_property(targets GLOBAL PROPERTY METARING_PRECOMPILED_TARGETS)
  foreach(target ${targets})
    get_property(cold TARGET ${target} PROPERTY METARING_COLD)
    get_property(libraries TARGET ${target} PROPERTY LINK_LIBRARIES)
    set(header metaring_precompiled)
    set(gtest OFF)
    if(cold)
      string(APPEND header _cold)
      if(GTest::gtest_main IN_LIST libraries)
        set(gtest ON)
        string(APPEND header _gtest)
      endif()
    endif()
    if(NOT TARGET ${header})
      metaring_precompiled_header(${header} "${cold}" ${gtest})
    endif()
    target_link_libraries(${target} PRIVATE fmt::fmt)
    # Programs would otherwise be compiled with -fPIE, unlike the header.
    target_compile_options(${target} PRIVATE -fPIC)
    target_precompile_headers(${target} REUSE_FROM ${header})
    add_dependencies(${target} ${header}_sum)
  endforeach()
endfunction()
