# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_mount
  SOURCES cluster_refusals.cc daemon.cc mount_command.cc mountpoint.cc options.cc session.cc
          lock_service.cc source.cc subdirectory.cc volume_parts.cc writeback_parts.cc
          filesystem/background.cc filesystem/doubts.cc filesystem/filesystem.cc
          filesystem/coherence.cc filesystem/coherence_recall.cc filesystem/write_leases.cc
          filesystem/mount_metrics.cc filesystem/renewal.cc filesystem/writeback_mode.cc
          handlers/attribute_handlers.cc handlers/content_handlers.cc
          handlers/directory_handlers.cc handlers/init_handler.cc handlers/lock_handlers.cc
          handlers/lookup_handlers.cc handlers/namespace_handlers.cc handlers/open_handlers.cc
          handlers/permission_rules.cc handlers/removal_handlers.cc handlers/xattr_handlers.cc
          kernel/caller_credentials.cc
          kernel/caller_state.cc kernel/calling_syscall.cc
          kernel/interrupts.cc kernel/invalidator.cc kernel/kernel_io.cc kernel/reply.cc
          handlers/lock_filter.cc kernel/request_loop.cc kernel/root_mapping.cc
  DEPS metaring_fs_locks metaring_fs_writeback
       metaring_fs_cache metaring_fs_session metaring_fs_ops metaring_fs_meta metaring_client
       metaring_http metaring_metrics metaring_fiber metaring_base
       PkgConfig::FUSE3)
metaring_binary(fusefs INSTALL SOURCES main.cc
  DEPS metaring_fs_check metaring_fs_mount CLI11::CLI11)
metaring_use_tcmalloc(fusefs)
# What mount(8) calls for type metaring, when it is in /sbin.
set(mount_command ${CMAKE_CURRENT_BINARY_DIR}/mount.metaring)
file(CREATE_LINK ../${CMAKE_INSTALL_BINDIR}/fusefs ${mount_command} SYMBOLIC)
install(FILES ${mount_command} COMPONENT fusefs DESTINATION ${CMAKE_INSTALL_SBINDIR})
target_compile_definitions(metaring_fs_mount PRIVATE METARING_VERSION="${PROJECT_VERSION}")
target_compile_definitions(fusefs PRIVATE METARING_VERSION="${PROJECT_VERSION}")
