# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_test_buffer
  SOURCES test_buffer.cc
  DEPS metaring_fs_writeback metaring_fs_test_volume metaring_lease)
metaring_test(fs_writeback_test
  SOURCES buffer_test.cc replay_test.cc staged_run_test.cc
  DEPS metaring_fs_check metaring_fs_test_buffer)
