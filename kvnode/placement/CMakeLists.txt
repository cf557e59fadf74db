# SPDX-License-Identifier: Apache-2.0
metaring_library(metaring_placement
  SOURCES allocation.cc balance.cc cluster_map.cc fair_share.cc keyspace.cc
          cluster_version.cc keyspace_history.cc node_changes.cc
          preference.cc rack_share.cc refinement.cc ring.cc slot.cc unit_ring.cc
          dedicated_class.cc shared_class.cc fence.cc
          eventual_health.cc eventual_move.cc eventual_ring.cc slot_lists.cc
  DEPS metaring_base)
