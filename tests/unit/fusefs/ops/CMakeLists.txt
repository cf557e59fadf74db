# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_test_volume
  SOURCES test_volume.cc
  DEPS metaring_fs_ops metaring_client metaring_sim)
metaring_library(metaring_fs_model_tree
  SOURCES model_tree.cc
  DEPS metaring_base)
metaring_test(fs_ops_test
  SOURCES attributes_test.cc concurrency_test.cc content_test.cc delegated_records_test.cc
    directory_slots_test.cc interleaving_test.cc namespace_test.cc posix_acl_test.cc
    read_dir_test.cc recent_records_test.cc rename_test.cc shared_writes_test.cc usage_test.cc
    volume_test.cc xattr_test.cc large_writes_test.cc space_test.cc read_races_test.cc
    stale_reads_test.cc quota_contention_test.cc
  DEPS metaring_fs_test_volume)
metaring_test(fs_ops_model_test
  SOURCES model_compare.cc model_test.cc
  DEPS metaring_fs_model_tree metaring_fs_test_buffer metaring_fs_test_volume)
