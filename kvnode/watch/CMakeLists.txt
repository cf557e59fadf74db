# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_watch
  SOURCES cursor.cc events.cc page.cc polling_watcher.cc
  DEPS metaring_base metaring_fiber metaring_state)
