# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_lease
  SOURCES contention.cc footprint.cc holder.cc holder_slots.cc space_grants.cc table.cc
          table_failover.cc table_sessions.cc
  DEPS metaring_base metaring_state)
