# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_fs_events
  SOURCES commit_merger.cc derive_events.cc directory_history.cc event_locator.cc
          file_cursor.cc file_watcher.cc departures.cc link_names.cc
  DEPS metaring_fs_ops metaring_watch metaring_fiber metaring_base)
