# SPDX-License-Identifier: Apache-2.0
metaring_test(fs_vfs_test
  SOURCES cluster_refusals_test.cc filesystem_test.cc invalidator_test.cc kernel_pages_test.cc
          leased_mount_test.cc losses_test.cc lost_files_test.cc moved_directories_test.cc
  DEPS metaring_fs_vfs metaring_fs_test_buffer)
