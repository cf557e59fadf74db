# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_mount
  SOURCES backend.cc control_socket.cc daemon.cc kernel_mount.cc mount_metrics.cc serve.cc
          service.cc session.cc supervisor.cc watchdog.cc
          setup/local_socket.cc setup/mount_command.cc setup/mount_plan.cc setup/mountpoint.cc
          setup/options.cc setup/source.cc setup/utab_entry.cc
          admin/admin_socket.cc admin/tracer.cc
          handover/channel.cc handover/connection.cc handover/crash_guard.cc handover/standby.cc
          handover/waiting_calls.cc
          handover/upgrade.cc
          handover/crash_journal.cc handover/format.cc
          handlers/attribute_handlers.cc handlers/call.cc handlers/content_handlers.cc
          handlers/directory_handlers.cc handlers/init_handler.cc handlers/lock_handlers.cc
          handlers/lookup_handlers.cc handlers/namespace_handlers.cc handlers/open_handlers.cc
          handlers/xattr_handlers.cc
          kernel/caller_credentials.cc kernel/caller_state.cc kernel/calling_syscall.cc
          kernel/fuse_kernel.cc kernel/interrupts.cc kernel/kernel_io.cc kernel/lock_holders.cc
          kernel/open_descriptors.cc kernel/reply.cc kernel/request_loop.cc kernel/root_mapping.cc
          kernel/own_files.cc kernel/request_gate.cc kernel/ending_signals.cc
          kernel/caller_memory.cc
  DEPS metaring_fs_vfs metaring_fs_rescue metaring_client metaring_client_config
       metaring_http metaring_metrics metaring_fiber metaring_base
       PkgConfig::FUSE3 PkgConfig::MOUNT nlohmann_json::nlohmann_json)
# All users of CLI11 are compiled as one cold unit.
metaring_binary(fusefs INSTALL
  SOURCES main.cc unmount_command.cc admin/admin_command.cc ../check/check_main.cc
          ../rescue/rescue_main.cc
  DEPS metaring_fs_check metaring_fs_mount CLI11::CLI11)
metaring_use_tcmalloc(fusefs)
# What mount(8) and umount(8) call for a Metaring volume, when they are in /sbin.
foreach(helper mount.metaring umount.fuse.fusefs umount.fuse.metaring)
  set(link ${CMAKE_CURRENT_BINARY_DIR}/${helper})
  file(CREATE_LINK ../${CMAKE_INSTALL_BINDIR}/fusefs ${link} SYMBOLIC)
  install(FILES ${link} COMPONENT fusefs DESTINATION ${CMAKE_INSTALL_SBINDIR})
endforeach()
target_compile_definitions(metaring_fs_mount PRIVATE METARING_VERSION="${PROJECT_VERSION}")
target_compile_definitions(fusefs PRIVATE METARING_VERSION="${PROJECT_VERSION}")
