// SPDX-License-Identifier: Apache-2.0
//
// Works out which slots of the eventual keyspaces can be read and written, from the map and from
// what the nodes say about themselves. `kvctl health`, `status`, `doctor` and `cluster recover` all
// use it, so they agree.
#ifndef METARING_KVNODE_PLACEMENT_EVENTUAL_HEALTH_H_
#define METARING_KVNODE_PLACEMENT_EVENTUAL_HEALTH_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

inline constexpr int64_t kEventualSkewMillisMax = 5'000;  // as eventual::Options::skew_max_ms

struct EventualNodeState {
  bool serves = true;  // its eventual store is open
  bool is_full = false;
  ByKeyspace<SlotSet> unfilled{};
  // Its wall clock less a reference that is the same for all nodes. None: it is taken to be right.
  std::optional<int64_t> clock_offset_ms{};
  // Its clock was set back (eventual/clock_witness.h). This is taken to concern all of its slots.
  bool has_doubts = false;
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
  // Enough replicas are up for a write at the default level, but it fails because their clocks
  // differ, or else because some have doubts and not every copy can confirm it.
  uint32_t skewed = 0;
  uint32_t doubted = 0;
};

// One entry for each eventual keyspace, in the order of the map.
std::vector<EventualHealth> AssessEventual(const ClusterMap& map, const EventualNodes& nodes);

// For example `341 of 1024 slots of keyspace "a", 1 of 1 slots of keyspace "b"`. It names only the
// first few keyspaces. Empty if `count` is 0 in all.
std::string DescribeSlots(const std::vector<EventualHealth>& keyspaces,
                          uint32_t EventualHealth::*count);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_EVENTUAL_HEALTH_H_
