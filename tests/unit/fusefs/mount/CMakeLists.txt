# SPDX-License-Identifier: Apache-2.0
metaring_test(fusefs_mount_test
  SOURCES mount_command_test.cc mountpoint_test.cc options_test.cc
          source_test.cc handover_format_test.cc crash_journal_test.cc
          kernel/caller_state_test.cc kernel/calling_syscall_test.cc kernel/errno_table_test.cc
          kernel/interrupts_test.cc kernel/kernel_io_test.cc
  DEPS metaring_fs_mount metaring_fs_test_volume)
