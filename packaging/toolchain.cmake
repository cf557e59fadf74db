# SPDX-License-Identifier: Apache-2.0
# The compilers that are accepted, and the C++ runtime that their output is linked against.

# Debian 12 and 13 have no GCC 16 cross compiler, so cross builds may use an older one.
set(oldest_GNU 16)
set(oldest_Clang 22)
if(NOT CMAKE_CROSSCOMPILING
   AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS "${oldest_${CMAKE_CXX_COMPILER_ID}}")
  message(FATAL_ERROR "${CMAKE_CXX_COMPILER} is version ${CMAKE_CXX_COMPILER_VERSION}, and "
          "Metaring needs GCC ${oldest_GNU} or Clang ${oldest_Clang}. See "
          "packaging/toolchain.sh --help, then delete ${CMAKE_BINARY_DIR} and try again.")
endif()

# Clang uses the C++ library of the system's GCC, unless it is told about a newer one.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE libgcc
                  COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(GET libgcc PARENT_PATH gcc_directory)
  cmake_path(NORMAL_PATH gcc_directory)
  string(APPEND CMAKE_CXX_FLAGS " --gcc-install-dir=${gcc_directory}")
endif()

# conda-forge configures libstdc++ for a C library older than glibc 2.30. Its timed waits then use
# the wall clock, so setting the clock back would stall a node for as long as the step.
foreach(wait COND_CLOCKWAIT MUTEX_CLOCKLOCK RWLOCK_CLOCKLOCK)
  add_compile_definitions(_GLIBCXX_USE_PTHREAD_${wait}=1)
endforeach()

# Programs link libmetaring.a with Debian's GNU ld. The newer assembler that comes with GCC marks
# `push symbol@GOTPCREL(%rip)` as relaxable, and ld 2.40 and 2.44 then turn it into a call.
if(CMAKE_CXX_COMPILER_ID STREQUAL GNU AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  add_compile_options(-Wa,-mrelax-relocations=no)
endif()

# Debian's cross compilers do not find lld.
find_program(LLD ld.lld)
if(LLD AND NOT CMAKE_CROSSCOMPILING)
  set(CMAKE_LINKER_TYPE LLD)
endif()

# The packages must run on Debian's libstdc++.so.6, which is older than the compiler's. So do
# Debian's C++ libraries, and programs that were built against an earlier libmetaring. Everything is
# therefore linked against that file. What it lacks comes from libstdcxx_compat.cc, or else from the
# compiler's libstdc++.a. tests/cluster/test_runtime.py checks that nothing is defined twice.
add_library(metaring_libstdcxx_compat OBJECT kvnode/base/libstdcxx_compat.cc)
add_library(metaring_runtime INTERFACE)
target_sources(metaring_runtime INTERFACE $<TARGET_OBJECTS:metaring_libstdcxx_compat>)
# If a newer runtime was copied next to Debian's, the link libstdc++.so.6 leads to the newer one.
file(GLOB runtimes CONFIGURE_DEPENDS /usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}/libstdc++.so.6.0.*[0-9])
if(runtimes AND NOT CMAKE_CROSSCOMPILING)
  list(SORT runtimes COMPARE NATURAL)
  list(GET runtimes 0 oldest_runtime)
  string(APPEND CMAKE_CXX_STANDARD_LIBRARIES " ${oldest_runtime} -static-libstdc++")
endif()
