# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_watch
  SOURCES cursor.cc
  DEPS metaring_base metaring_state)
