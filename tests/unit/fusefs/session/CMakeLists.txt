# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_test_mount
  SOURCES test_mount.cc
  DEPS metaring_fs_session metaring_fs_test_volume)
metaring_test(fs_session_test ONE_THREAD
  SOURCES delegation_test.cc evictions_test.cc random_mounts_test.cc volume_session_test.cc
          writer_test.cc
  DEPS metaring_fs_check metaring_fs_test_mount)
