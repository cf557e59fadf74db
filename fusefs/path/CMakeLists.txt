# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_path
  SOURCES files.cc files_update.cc path_resolver.cc remote_volume.cc update_kv.cc
          files_import.cc import_sender.cc local_tree.cc tree_import.cc
          exclude_rules.cc hard_links.cc import_pruner.cc last_name.cc tree_removal.cc
          import_overlap.cc link_forecast.cc file_compare.cc tree_copy.cc tree_diff.cc
          tree_restore.cc old_symbols.cc
  DEPS metaring_fs_session metaring_fs_ops metaring_api metaring_client metaring_base
       metaring_fs_events metaring_fs_search)
if(METARING_ANALYSIS_ONLY)
  return()
endif()

# libmetaring: shared, and static with everything of ours in one archive.
include(CMakePackageConfigHelpers)
set(api ${CMAKE_SOURCE_DIR}/kvnode/client/metaring)

add_library(metaring_version OBJECT ${api}/version.cc)
target_compile_definitions(metaring_version PRIVATE METARING_VERSION="${PROJECT_VERSION}")

add_library(metaring SHARED $<TARGET_OBJECTS:metaring_version>)
# These two whole, the rest as they need it.
target_link_options(metaring PRIVATE
  -Wl,--whole-archive $<TARGET_FILE:metaring_api> $<TARGET_FILE:metaring_fs_path>
  -Wl,--no-whole-archive)
add_dependencies(metaring metaring_api metaring_fs_path)
target_link_libraries(metaring PRIVATE metaring_fs_path metaring_api metaring_runtime)
target_include_directories(metaring
  INTERFACE $<BUILD_INTERFACE:${CMAKE_SOURCE_DIR}/kvnode/client>
            $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
# The public headers stay C++20, with tl::expected, because released programs are built that way.
target_compile_features(metaring INTERFACE cxx_std_20)
target_link_options(metaring PRIVATE
  -Wl,--version-script=${api}/exports.map -Wl,--as-needed -Wl,--gc-sections)
set_target_properties(metaring PROPERTIES
  VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR} LINKER_LANGUAGE CXX
  LINK_DEPENDS ${api}/exports.map)

set(parts metaring_api metaring_fs_path metaring_fs_session metaring_fs_ops metaring_fs_meta
  metaring_records metaring_client metaring_placement metaring_rpc metaring_wire metaring_fiber
  metaring_client_config metaring_fs_events metaring_watch metaring_wire_watch
  metaring_wire_history metaring_wire_snapshot
  metaring_lease metaring_wire_lease metaring_state metaring_store metaring_log metaring_base)
list(APPEND parts metaring_fs_search metaring_wire_files)
set(script "CREATE ${CMAKE_CURRENT_BINARY_DIR}/libmetaring.a\n")
foreach(part ${parts})
  string(APPEND script "ADDLIB $<TARGET_FILE:${part}>\n")
endforeach()
set(objects $<TARGET_OBJECTS:metaring_version> $<TARGET_OBJECTS:metaring_libstdcxx_compat>)
foreach(object ${objects})
  string(APPEND script "ADDMOD ${object}\n")
endforeach()
string(APPEND script "SAVE\nEND\n")
file(GENERATE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/libmetaring.mri CONTENT "${script}")
add_custom_command(
  OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/libmetaring.a
  COMMAND ${CMAKE_AR} -M < ${CMAKE_CURRENT_BINARY_DIR}/libmetaring.mri
  COMMAND ${CMAKE_RANLIB} ${CMAKE_CURRENT_BINARY_DIR}/libmetaring.a
  DEPENDS ${parts} ${objects}
  VERBATIM)
add_custom_target(metaring_static ALL DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/libmetaring.a)

install(TARGETS metaring EXPORT metaring COMPONENT libmetaring
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR})
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/libmetaring.a COMPONENT libmetaring
  DESTINATION ${CMAKE_INSTALL_LIBDIR})
install(FILES ${api}/client.h ${api}/keyspace.h ${api}/metaring.h ${api}/transaction.h
              ${api}/eventual.h ${api}/history.h ${api}/version.h ${api}/volume.h ${api}/watch.h
  COMPONENT libmetaring DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/metaring)
install(FILES ${CMAKE_SOURCE_DIR}/kvnode/base/outcome.h RENAME result.h
  COMPONENT libmetaring DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/metaring)
set(package ${CMAKE_INSTALL_LIBDIR}/cmake/metaring)
install(EXPORT metaring NAMESPACE metaring:: FILE metaringTargets.cmake
  COMPONENT libmetaring DESTINATION ${package})
configure_package_config_file(metaringConfig.cmake.in metaringConfig.cmake
  INSTALL_DESTINATION ${package} PATH_VARS CMAKE_INSTALL_LIBDIR CMAKE_INSTALL_INCLUDEDIR)
write_basic_package_version_file(metaringConfigVersion.cmake COMPATIBILITY SameMajorVersion)
# From the file, so that it is right below any prefix.
file(RELATIVE_PATH to_prefix /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
string(REGEX REPLACE "/$" "" to_prefix ${to_prefix})
configure_file(metaring.pc.in metaring.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/metaringConfig.cmake
              ${CMAKE_CURRENT_BINARY_DIR}/metaringConfigVersion.cmake
  COMPONENT libmetaring DESTINATION ${package})
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/metaring.pc
  COMPONENT libmetaring DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
