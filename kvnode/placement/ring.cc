// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/ring.h"

#include <algorithm>
#include <string_view>
#include <unordered_map>

#include "kvnode/base/check.h"
#include "kvnode/placement/preference.h"

namespace metaring::placement {
namespace {

struct Members {
  std::vector<NodeId> ids;
  std::vector<RackIndex> racks;
  std::vector<Member> owners;  // by slot
};

std::map<NodeId, std::string> RacksByNode(const ClusterMap& map) {
  std::map<NodeId, std::string> racks;
  for (const ClusterNode& node : map.nodes) racks.emplace(node.id, node.rack);
  return racks;
}

uint32_t LargestFactor(const EventualLayout& layout) {
  uint32_t largest = 1;
  for (const auto& [keyspace, replicas] : layout.replicas) largest = std::max(largest, replicas);
  return largest;
}

Members MembersOf(uint32_t ring_size, const std::vector<Token>& tokens,
                  const std::map<NodeId, std::string>& racks) {
  Members members;
  members.owners.assign(ring_size, kNobody);
  std::unordered_map<NodeId, Member> member_of;
  std::unordered_map<std::string_view, RackIndex> rack_of;
  for (const Token& token : tokens) {
    const auto [found, is_new] =
        member_of.emplace(token.node, static_cast<Member>(members.ids.size()));
    if (is_new) {
      const auto named = racks.find(token.node);
      const std::string_view name = named == racks.end() ? std::string_view() : named->second;
      const auto rack = rack_of.emplace(name, rack_of.size());
      members.ids.push_back(token.node);
      members.racks.push_back(rack.first->second);
    }
    members.owners[token.slot.value()] = found->second;
  }
  return members;
}

}  // namespace

Ring::Ring(const ClusterMap& map, uint32_t replicas_max)
    : Ring(map.ring_size, map.tokens, RacksByNode(map), replicas_max) {}

Ring::Ring(uint32_t ring_size, const EventualLayout& layout)
    : Ring(ring_size, layout.tokens, layout.racks, LargestFactor(layout)) {}

Ring::Ring(uint32_t ring_size, const std::vector<Token>& tokens,
           const std::map<NodeId, std::string>& racks, uint32_t replicas_max)
    : ring_size_(ring_size) {
  const Members members = MembersOf(ring_size, tokens, racks);
  node_count_ = static_cast<uint32_t>(members.ids.size());
  PreferenceWalk walk(members.racks, replicas_max);
  walk.Count(members.owners);
  list_size_ = walk.size();
  lists_.reserve(size_t{ring_size_} * list_size_);
  for (uint32_t slot = 0; slot < ring_size_; ++slot) {
    for (const uint32_t position : walk.From(members.owners, slot)) {
      lists_.push_back(members.ids[members.owners[position]]);
    }
  }
}

uint32_t Ring::EffectiveReplicas(uint32_t replicas) const {
  return std::min(replicas, list_size_);
}

std::span<const NodeId> Ring::ReplicasOf(SlotId slot, uint32_t replicas) const {
  CHECK(slot.value() < ring_size_);
  return std::span(lists_).subspan(size_t{slot.value()} * list_size_, EffectiveReplicas(replicas));
}

std::vector<SlotId> Ring::SlotsOf(NodeId node, uint32_t replicas) const {
  std::vector<SlotId> slots;
  for (uint32_t i = 0; i < ring_size_; ++i) {
    const SlotId slot(static_cast<uint16_t>(i));
    const auto list = ReplicasOf(slot, replicas);
    if (std::find(list.begin(), list.end(), node) != list.end()) slots.push_back(slot);
  }
  return slots;
}

}  // namespace metaring::placement
