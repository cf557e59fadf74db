# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_vfs
  SOURCES state/attributes.cc state/doubts.cc state/file_leases.cc state/locator.cc
          state/losses.cc state/lost_files.cc state/orphans.cc state/rescuer.cc state/unflushed.cc
          background.cc cluster_refusals.cc scheduler.cc
          coherence/coherence.cc coherence/invalidator.cc coherence/kernel_pages.cc
          coherence/recalls.cc coherence/revalidator.cc
          filesystem.cc lock_service.cc renewal.cc volume_stack.cc
          operations/content.cc operations/handles.cc operations/metadata.cc operations/names.cc
          operations/permission_rules.cc operations/removals.cc
  DEPS metaring_fs_locks metaring_fs_writeback metaring_fs_cache metaring_fs_session
       metaring_fs_ops metaring_fs_meta metaring_fiber metaring_base)
