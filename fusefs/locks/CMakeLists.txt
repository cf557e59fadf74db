# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_locks
  SOURCES holder_watch.cc lock_admin.cc lock_rules.cc lock_session.cc lock_store.cc locked_file.cc
          locked_file_loss.cc
          locked_file_handover.cc mount_locks.cc
  DEPS metaring_fs_session metaring_fs_ops metaring_fs_meta metaring_fiber metaring_base)
