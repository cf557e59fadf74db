// SPDX-License-Identifier: Apache-2.0
//
// EventualRing gives the replicas of each slot of the eventual keyspaces: the slot's successors on
// the ring, from distinct racks first (preference.h). While a slot moves it has two replica sets.
#ifndef METARING_KVNODE_PLACEMENT_EVENTUAL_RING_H_
#define METARING_KVNODE_PLACEMENT_EVENTUAL_RING_H_

#include <cstdint>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/placement/cluster_map.h"
#include "kvnode/placement/ring.h"

namespace metaring::placement {

// Each set is in the order of preference and has no removed node.
struct ReplicaSets {
  // These hold the data. Empty only if a forced recovery removed all of them.
  std::vector<NodeId> current{};
  // These will hold it when the move ends. Empty if the slot does not move.
  std::vector<NodeId> next{};

  bool Contains(NodeId node) const;
  // `current`, followed by the nodes that are only in `next`.
  std::vector<NodeId> All() const;
  friend bool operator==(const ReplicaSets&, const ReplicaSets&) = default;
};

// How many intact replicas, out of `replicas`, together have every write that was acknowledged at
// level quorum. 0 if there are no replicas.
constexpr size_t SourcesNeeded(size_t replicas) {
  return replicas - replicas / 2;
}

// The slots that can hold keys of the keyspace: all, or one under Placement::kWhole.
struct UsedSlots {
  UsedSlots(const KeyspaceInfo& keyspace, uint32_t ring_size);

  bool Contains(SlotId slot) const { return slot.value() >= begin && slot.value() < end; }
  // NOLINTNEXTLINE(modernize-use-nullptr): version 14 takes the literal 0 of the default for one.
  auto operator<=>(const UsedSlots&) const = default;

  uint32_t begin = 0;
  uint32_t end = 0;
};

// Immutable. It is cheap to build for a map without eventual keyspaces.
class EventualRing {
 public:
  // `map` is valid. If its EventualPlacement is empty, the replicas follow the map's own ring.
  explicit EventualRing(const ClusterMap& map);

  // EventualPlacement::epoch.
  int64_t epoch() const { return placement_.epoch; }
  bool is_moving() const { return next_.has_value(); }
  // Both sets are empty if the keyspace is not an eventual one. `slot` is within the ring.
  ReplicaSets Of(KeyspaceId keyspace, SlotId slot) const;

  // Keyspaces of equal shape have the same replicas in every slot, so results can be shared.
  using Shape = std::tuple<uint32_t, uint32_t, const SlotNodes*>;
  Shape ShapeOf(KeyspaceId keyspace) const;

 private:
  std::vector<NodeId> ListOf(const Ring& ring, const EventualLayout& layout, KeyspaceId keyspace,
                             SlotId slot) const;

  EventualPlacement placement_;
  std::optional<Ring> current_;
  std::optional<Ring> next_;
  std::set<NodeId> removed_;
};

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_EVENTUAL_RING_H_
