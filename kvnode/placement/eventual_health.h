// SPDX-License-Identifier: Apache-2.0
//
// Works out which slots of the eventual keyspaces can be read and written, from the map and from
// what the nodes say about themselves. `kvctl health`, `status`, `doctor` and `cluster recover` all
// use it, so they agree.
#ifndef METARING_KVNODE_PLACEMENT_EVENTUAL_HEALTH_H_
#define METARING_KVNODE_PLACEMENT_EVENTUAL_HEALTH_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

struct EventualNodeState {
  bool serves = true;  // its eventual store is open
  bool is_full = false;
  ByKeyspace<SlotSet> unfilled{};
};
// The nodes that are reachable.
using EventualNodes = std::map<NodeId, EventualNodeState>;

// Numbers of slots.
struct EventualHealth {
  std::string keyspace{};
  uint32_t slots = 0;       // that can hold keys
  uint32_t unreadable = 0;  // both at the keyspace's default level
  uint32_t unwritable = 0;
  // Too few intact replicas are reachable to move or refill the slot, and `down` have the others.
  uint32_t stranded = 0;
  std::set<NodeId> down{};
  // All replicas are reachable, but too few are intact, because `emptied` have lost their data.
  uint32_t lost = 0;
  std::set<NodeId> emptied{};
};

// One entry for each eventual keyspace, in the order of the map.
std::vector<EventualHealth> AssessEventual(const ClusterMap& map, const EventualNodes& nodes);

// For example `341 of 1024 slots of keyspace "a", 1 of 1 slots of keyspace "b"`. It names only the
// first few keyspaces. Empty if `count` is 0 in all.
std::string DescribeSlots(const std::vector<EventualHealth>& keyspaces,
                          uint32_t EventualHealth::*count);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_EVENTUAL_HEALTH_H_
