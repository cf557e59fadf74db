# SPDX-License-Identifier: Apache-2.0
metaring_test(watch_test ONE_THREAD
  SOURCES change_list_test.cc cursor_test.cc polling_watcher_test.cc
  DEPS metaring_watch metaring_store)
