# SPDX-License-Identifier: Apache-2.0
cmake_minimum_required(VERSION 4.4)
project(metaring VERSION 0.3.0 LANGUAGES C CXX
        DESCRIPTION "A replicated key-value store for file metadata that you can mount")

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
# No source uses modules, and sources that are scanned for them are left out of unity builds.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

set(METARING_SANITIZE "" CACHE STRING "Sanitizers, as clang's -fsanitize= takes them")
option(METARING_WERROR "Treat warnings as errors, as every preset does" OFF)
option(METARING_FUZZ "Build the fuzz targets too (clang and AddressSanitizer; tests/fuzz)" OFF)
option(METARING_ANALYSIS_ONLY "Compile for the analysis alone: no code is generated" OFF)

find_program(CCACHE ccache)
if(CCACHE)
  # Precompiled headers need the sloppiness flags and PCH_EXTSUM (packaging/precompile.cmake).
  # The base directory lets clones share their objects.
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env
      CCACHE_SLOPPINESS=pch_defines,time_macros CCACHE_BASEDIR=${CMAKE_SOURCE_DIR}
      CCACHE_NOHASHDIR=1 CCACHE_PCH_EXTSUM=1 ${CCACHE})
endif()
# A unity build includes sources by their whole paths, which __FILE__ would put into every object:
# no other clone could use it.
add_compile_options(-fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)

include(packaging/toolchain.cmake)
include(GNUInstallDirs)
# Where Debian looks for libraries, below any prefix: its packages are made of any build.
if(CMAKE_INSTALL_LIBDIR STREQUAL "lib" AND CMAKE_LIBRARY_ARCHITECTURE)
  set(CMAKE_INSTALL_LIBDIR lib/${CMAKE_LIBRARY_ARCHITECTURE})
endif()
find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)
find_package(Boost CONFIG REQUIRED COMPONENTS context)
find_package(GTest REQUIRED)
find_package(spdlog REQUIRED)
# Clang 22 rejects fmt 10's own format strings when it checks them at compile time. GCC still checks
# all of ours.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang AND fmt_VERSION_MAJOR EQUAL 10)
  add_compile_definitions(FMT_CONSTEVAL=)
endif()
find_package(CLI11 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(toml11 REQUIRED)
pkg_check_modules(FUSE3 REQUIRED IMPORTED_TARGET fuse3)
pkg_check_modules(MOUNT REQUIRED IMPORTED_TARGET mount)
pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb)
# kvnode/store/lmdb_env.cc reads the page headers and the free list of LMDB 0.9's file format.
# Development versions of 1.0 are numbered from 0.9.90.
if(LMDB_VERSION VERSION_GREATER_EQUAL 0.9.90)
  message(FATAL_ERROR "LMDB ${LMDB_VERSION} is not supported: its file format differs from that of "
          "0.9, so Metaring would report healthy stores as damaged. Install LMDB 0.9, add it to "
          "PKG_CONFIG_PATH, and run cmake again with --fresh.")
endif()
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(THRIFT REQUIRED IMPORTED_TARGET thrift)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl)
pkg_check_modules(PROMETHEUS REQUIRED IMPORTED_TARGET prometheus-cpp-core)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
find_program(THRIFT_COMPILER thrift REQUIRED)
# Debian's python3-* packages are visible only to Debian's interpreter, which may not be the first
# on PATH.
find_program(Python3_EXECUTABLE python3 HINTS /usr/bin REQUIRED)

add_compile_options(-Wall -Wextra -Wshadow -Wnon-virtual-dtor -Woverloaded-virtual)
if(METARING_WERROR)
  add_compile_options(-Werror)
endif()
# All is position independent, for libmetaring.so. Nobody replaces a function of ours when it is
# loaded; gcc must be told, or it inlines none that another source could call.
add_compile_options(-fno-semantic-interposition)
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options(-Wthread-safety)
endif()
if(METARING_ANALYSIS_ONLY)
  add_compile_options(-fsyntax-only)
endif()
if(METARING_SANITIZE)
  # A report needs frames and lines, not variables, whose tracking costs as much as the code.
  add_compile_options(-fsanitize=${METARING_SANITIZE} -fno-omit-frame-pointer -O1
                      -gline-tables-only)
  add_link_options(-fsanitize=${METARING_SANITIZE})
endif()
if(METARING_FUZZ)
  # Thrift reads its own enums as whatever number came; ours are looked at as numbers
  # (wire_checks.h).
  add_compile_options(-fsanitize=fuzzer-no-link -fno-sanitize=enum -fno-sanitize-recover=undefined)
endif()
include_directories(${CMAKE_SOURCE_DIR})

# All presets but debug compile up to 28 sources of a library, or 12 of a program, as one unit
# (CMAKE_UNITY_BUILD). So names in anonymous namespaces must be unique within a target. A source
# that cannot follow this rule has SKIP_UNITY_BUILD_INCLUSION.

include(packaging/optimization.cmake)
include(packaging/precompile.cmake)

# metaring_library(NAME SOURCES... DEPS targets...): the library of one folder.
function(metaring_library name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPS" ${ARGN})
  if(METARING_ANALYSIS_ONLY)
    add_library(${name} OBJECT ${ARG_SOURCES})
  else()
    add_library(${name} STATIC ${ARG_SOURCES})
  endif()
  target_link_libraries(${name} PUBLIC ${ARG_DEPS})
  set_target_properties(${name} PROPERTIES UNITY_BUILD_BATCH_SIZE 28)
  metaring_precompile(${name})
endfunction()

# metaring_binary(NAME [INSTALL] SOURCES... DEPS targets...): a program, in build/<preset>/bin. With
# INSTALL it is one of those that users get, as the component of its name.
function(metaring_binary name)
  cmake_parse_arguments(ARG "INSTALL" "" "SOURCES;DEPS" ${ARGN})
  if(METARING_ANALYSIS_ONLY)
    add_library(${name} OBJECT ${ARG_SOURCES})
  else()
    add_executable(${name} ${ARG_SOURCES})
    if(ARG_INSTALL)
      install(TARGETS ${name} COMPONENT ${name} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
    endif()
  endif()
  target_link_libraries(${name} PRIVATE ${ARG_DEPS} metaring_runtime)
  metaring_precompile(${name})
endfunction()

# metaring_test(NAME [ONE_THREAD] SOURCES... DEPS targets... [LABEL unit|sim]): a googletest binary
# that ctest runs as one test. ONE_THREAD: it has no other, so ThreadSanitizer has nothing to say.
#
# It wants a processor for itself: PROCESSORS is 2 where packaging/test.sh runs two tests a
# processor, since those on mounts and nodes wait most of the time.
function(metaring_test name)
  cmake_parse_arguments(ARG "ONE_THREAD" "LABEL" "SOURCES;DEPS" ${ARGN})
  if(METARING_ANALYSIS_ONLY OR (ARG_ONE_THREAD AND METARING_SANITIZE MATCHES "thread"))
    return()
  endif()
  if(NOT ARG_LABEL)
    set(ARG_LABEL unit)
  endif()
  add_executable(${name} ${ARG_SOURCES})
  if(ARG_LABEL STREQUAL unit)
    metaring_cold(${name})
  endif()
  target_link_libraries(${name} PRIVATE ${ARG_DEPS} GTest::gtest GTest::gtest_main metaring_runtime)
  metaring_precompile(${name})
  add_test(NAME ${name} COMMAND ${name})
  set_tests_properties(${name} PROPERTIES LABELS ${ARG_LABEL} TIMEOUT 1200 PROCESSORS 2)
endfunction()

# For the simulator and the daemons. In a daemon, one thread frees what another has allocated. With
# glibc's allocator a replicated put costs an eighth more, and a mount faults its buffers in anew.
function(metaring_use_tcmalloc name)
  if(NOT METARING_SANITIZE AND NOT METARING_ANALYSIS_ONLY)
    find_library(TCMALLOC NAMES tcmalloc_minimal libtcmalloc_minimal.so.4 REQUIRED)
    target_link_libraries(${name} PRIVATE ${TCMALLOC})
  endif()
endfunction()

enable_testing()
add_subdirectory(thrift)
add_subdirectory(kvnode)
add_subdirectory(fusefs)
add_subdirectory(man)
add_subdirectory(docs)
add_subdirectory(tests)

# Argument parsing, status pages and administrative commands.
metaring_cold(fusefs kvnode kvctl metaring_http metaring_findings metaring_client_config
              metaring_ctl_store metaring_ctl_doctor metaring_ctl_cert metaring_ctl_dev posix_test)
metaring_link_hot_first(fusefs kvnode kvctl)
metaring_assign_precompiled_headers()

# What no folder of sources has: the sample configuration. It is an example, not /etc/metaring's
# own, so that installing again never overwrites what somebody has changed.
install(FILES packaging/kvnode.toml COMPONENT kvnode
  DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples)
install(DIRECTORY packaging/monitoring/ COMPONENT kvnode
  DESTINATION ${CMAKE_INSTALL_DATADIR}/metaring/monitoring
  PATTERN README.md EXCLUDE)
