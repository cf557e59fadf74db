// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/eventual_ring.h"

#include <algorithm>

#include "kvnode/placement/eventual_move.h"

namespace metaring::placement {

bool ReplicaSets::Contains(NodeId node) const {
  return std::ranges::find(current, node) != current.end() ||
         std::ranges::find(next, node) != next.end();
}

std::vector<NodeId> ReplicaSets::All() const {
  std::vector<NodeId> all = current;
  for (const NodeId node : next) {
    if (std::ranges::find(current, node) == current.end()) all.push_back(node);
  }
  return all;
}

UsedSlots::UsedSlots(const KeyspaceInfo& keyspace, uint32_t ring_size) : end(ring_size) {
  if (keyspace.options.placement != Placement::kWhole) return;
  begin = SlotOf(keyspace, "", ring_size).value();
  end = begin + 1;
}

EventualRing::EventualRing(const ClusterMap& map) : placement_(map.eventual) {
  if (placement_.current.replicas.empty()) placement_.current = WantedLayout(map);
  if (placement_.current.replicas.empty()) return;
  current_.emplace(map.ring_size, placement_.current);
  if (placement_.next) next_.emplace(map.ring_size, *placement_.next);
  for (const ClusterNode& node : map.nodes) {
    if (node.state == NodeState::kRemoved) removed_.insert(node.id);
  }
}

std::vector<NodeId> EventualRing::ListOf(const Ring& ring, const EventualLayout& layout,
                                         KeyspaceId keyspace, SlotId slot) const {
  const auto factor = layout.replicas.find(keyspace);
  if (factor == layout.replicas.end()) return {};
  const auto list = ring.ReplicasOf(slot, factor->second);
  std::vector<NodeId> nodes(list.begin(), list.end());
  std::erase_if(nodes, [this](NodeId node) { return removed_.contains(node); });
  return nodes;
}

ReplicaSets EventualRing::Of(KeyspaceId keyspace, SlotId slot) const {
  ReplicaSets sets;
  if (current_) sets.current = ListOf(*current_, placement_.current, keyspace, slot);
  if (const SlotNodes* pinned = placement_.pinned.Find(keyspace);
      pinned && pinned->contains(slot)) {
    sets.current = pinned->at(slot);
    std::erase_if(sets.current, [this](NodeId node) { return removed_.contains(node); });
  }
  if (next_ && placement_.next) sets.next = ListOf(*next_, *placement_.next, keyspace, slot);
  if (std::ranges::is_permutation(sets.current, sets.next)) sets.next.clear();
  return sets;
}

EventualRing::Shape EventualRing::ShapeOf(KeyspaceId keyspace) const {
  const auto factor_in = [keyspace](const EventualLayout& layout) {
    const auto factor = layout.replicas.find(keyspace);
    return factor == layout.replicas.end() ? 0 : factor->second;
  };
  return {factor_in(placement_.current), placement_.next ? factor_in(*placement_.next) : 0,
          placement_.pinned.Find(keyspace)};
}

}  // namespace metaring::placement
