# SPDX-License-Identifier: Apache-2.0
metaring_test(fs_meta_test ONE_THREAD
  SOURCES codec_test.cc hash_bag_test.cc inode_test.cc keys_test.cc
    known_names_test.cc recent_directories_test.cc record_memory_test.cc
  DEPS metaring_fs_meta)
