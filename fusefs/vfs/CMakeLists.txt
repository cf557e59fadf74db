# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_vfs
  SOURCES base/invalidator.cc base/scheduler.cc
          state/attributes.cc state/background.cc state/doubts.cc state/file_leases.cc
          state/first_parts.cc state/locator.cc state/losses.cc state/lost_files.cc state/orphans.cc
          state/rescuer.cc state/unflushed.cc
          coherence/coherence.cc coherence/kernel_pages.cc coherence/recalls.cc
          coherence/revalidator.cc coherence/size_updater.cc
          operations/content.cc operations/handles.cc operations/lock_service.cc
          operations/metadata.cc operations/names.cc operations/permission_rules.cc
          operations/removals.cc operations/write_rollback.cc
          cluster_refusals.cc filesystem.cc renewal.cc succession.cc volume_stack.cc
  DEPS metaring_fs_locks metaring_fs_writeback metaring_fs_cache metaring_fs_session
       metaring_fs_ops metaring_fs_meta metaring_fiber metaring_base)
