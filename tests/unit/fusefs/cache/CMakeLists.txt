# SPDX-License-Identifier: Apache-2.0
metaring_test(fusefs_cache_test
  SOURCES dirty_blocks_test.cc inode_table_test.cc move_gate_test.cc open_counts_test.cc
          kernel_grants_test.cc page_state_test.cc stale_retries_test.cc tail_guards_test.cc
          open_file_test.cc open_files_test.cc pending_atimes_test.cc pending_attributes_test.cc
  DEPS metaring_fs_cache)
