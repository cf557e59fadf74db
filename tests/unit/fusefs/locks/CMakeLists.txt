# SPDX-License-Identifier: Apache-2.0
metaring_test(fs_locks_test
  SOURCES lock_rules_test.cc mount_locks_test.cc
  DEPS metaring_fs_locks metaring_fs_test_volume)
