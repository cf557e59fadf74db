# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_meta
  SOURCES batch.cc codec.cc directory.cc directory_counts.cc epochs.cc hash_bag.cc
    ino_allocator.cc inode.cc keys.cc known_names.cc listings.cc quota.cc
    directory_quota.cc quota_ledger.cc recent_directories.cc recent_records.cc
    counter_moves.cc record_memory.cc usage.cc volume.cc
  DEPS metaring_records metaring_state metaring_placement metaring_fiber metaring_base)
