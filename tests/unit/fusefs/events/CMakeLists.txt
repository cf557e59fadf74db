# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_listed_kv
  SOURCES listed_kv.cc
  DEPS metaring_fs_test_volume metaring_watch)
metaring_test(fs_events_test
  SOURCES file_watcher_test.cc event_locator_test.cc
  DEPS metaring_fs_events metaring_fs_listed_kv)
