# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_cache
  SOURCES dirty_blocks.cc inode_table.cc kernel_grants.cc move_gate.cc node_aliases.cc
          open_counts.cc open_file.cc open_file_store.cc open_files.cc pending_atimes.cc
          pending_attributes.cc tail_guards.cc
  DEPS metaring_fs_ops metaring_fiber metaring_base)
