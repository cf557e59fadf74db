# SPDX-License-Identifier: Apache-2.0
# Generated code is compiled without warnings and included as a system header. No server processors
# are used: kvnode/rpc dispatches by argument struct.

# metaring_thrift(NAME FILE [SERVICE service]): the library of one IDL file.
function(metaring_thrift name file)
  cmake_parse_arguments(ARG "" "SERVICE" "DEPS" ${ARGN})
  set(gen ${CMAKE_CURRENT_BINARY_DIR}/gen-cpp)
  file(MAKE_DIRECTORY ${gen})
  set(sources ${gen}/${file}_types.cpp)
  set(headers ${gen}/${file}_types.h ${gen}/${file}_types.tcc)
  if(ARG_SERVICE)
    list(APPEND sources ${gen}/${ARG_SERVICE}.cpp)
    list(APPEND headers ${gen}/${ARG_SERVICE}.h ${gen}/${ARG_SERVICE}.tcc)
  endif()
  add_custom_command(
    OUTPUT ${sources} ${headers}
    COMMAND ${THRIFT_COMPILER} --gen cpp:templates,moveable_types -out ${gen}
            ${CMAKE_CURRENT_SOURCE_DIR}/${file}.thrift
    DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${file}.thrift
    VERBATIM)
  metaring_library(${name} SOURCES ${sources} DEPS PkgConfig::THRIFT ${ARG_DEPS})
  target_sources(${name} PRIVATE ${headers})
  target_compile_options(${name} PRIVATE -w)
  target_include_directories(${name} SYSTEM PUBLIC ${gen})
endfunction()

metaring_thrift(metaring_records records)
metaring_thrift(metaring_wire kv SERVICE Kv)
metaring_thrift(metaring_wire_files files SERVICE Files DEPS metaring_wire)
metaring_thrift(metaring_wire_history history SERVICE Versions DEPS metaring_wire)
metaring_thrift(metaring_wire_lease lease SERVICE Leases DEPS metaring_wire)
metaring_thrift(metaring_wire_node node SERVICE Node DEPS metaring_wire)
metaring_thrift(metaring_wire_snapshot snapshot SERVICE Snapshots DEPS metaring_wire)
metaring_thrift(metaring_wire_watch watch SERVICE Watches DEPS metaring_wire)

# For programs in other languages.
install(FILES files.thrift history.thrift
              kv.thrift lease.thrift node.thrift records.thrift snapshot.thrift watch.thrift
  COMPONENT idl DESTINATION ${CMAKE_INSTALL_DATADIR}/metaring/thrift)
