// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/eventual_health.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <tuple>

#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/eventual_ring.h"

namespace metaring::placement {
namespace {

constexpr size_t kKeyspacesNamedMax = 5;

// As quorum::Count judges one replica set.
template <typename Predicate>
bool MeetsLevel(Consistency level, const std::vector<NodeId>& replicas, const Predicate& answers) {
  const auto count = static_cast<size_t>(std::ranges::count_if(replicas, answers));
  if (level == Consistency::kQuorum) return 2 * count > replicas.size();
  return count > 0 && (level == Consistency::kOne || count == replicas.size());
}

template <typename Predicate>
bool BothSetsMeet(Consistency level, const ReplicaSets& sets, const Predicate& answers) {
  return MeetsLevel(level, sets.current, answers) &&
         (sets.next.empty() || MeetsLevel(level, sets.next, answers));
}

template <typename Predicate>
bool WriteMeets(Consistency level, const ReplicaSets& sets, const Predicate& answers) {
  return level == Consistency::kOne ? MeetsLevel(level, sets.All(), answers)
                                    : BothSetsMeet(level, sets, answers);
}

bool CanWrite(const EventualNodes& nodes, NodeId node) {
  return nodes.contains(node) && nodes.at(node).serves && !nodes.at(node).is_full;
}

// Whether a former replica that is down may still have a copy of the slot.
bool MissesStray(const ClusterMap& map, KeyspaceId keyspace, SlotId slot,
                 const EventualNodes& nodes) {
  if (map.eventual.strays && !map.eventual.strays->Contains(keyspace, slot)) return false;
  return std::ranges::any_of(map.nodes, [&](const ClusterNode& node) {
    return node.state != NodeState::kRemoved && !nodes.contains(node.id);
  });
}

// The rules of eventual::PeerClocks and Writes::JudgeOrder. A client tries every coordinator.
void AssessClocks(const ClusterMap& map, const KeyspaceInfo& keyspace, SlotId slot,
                  const ReplicaSets& sets, const EventualNodes& nodes, EventualHealth& health) {
  const Consistency level = keyspace.options.consistency;
  const bool is_lww = keyspace.options.conflict == Conflict::kLww;
  bool is_doubted = false;
  for (const NodeId coordinator : sets.All()) {
    if (!CanWrite(nodes, coordinator)) continue;
    const auto behind_ms = [&](NodeId node) -> int64_t {
      const std::optional<int64_t> own = nodes.at(coordinator).clock_offset_ms;
      return own ? *own - nodes.at(node).clock_offset_ms.value_or(*own) : 0;
    };
    const auto is_near = [&](NodeId node) {
      return nodes.contains(node) && std::abs(behind_ms(node)) <= kEventualSkewMillisMax;
    };
    const auto is_far = [&](NodeId node) { return nodes.contains(node) && !is_near(node); };
    const auto stores = [&](NodeId node) {
      return CanWrite(nodes, node) && behind_ms(node) <= kEventualSkewMillisMax;
    };
    const bool may_stamp = is_lww ? MeetsLevel(Consistency::kQuorum, sets.current, is_near) ||
                                        std::ranges::none_of(sets.current, is_far)
                                  : !MeetsLevel(Consistency::kQuorum, sets.current, is_far);
    if (!may_stamp || !WriteMeets(level, sets, stores)) continue;
    const auto orders = [&](NodeId node) {
      const bool can_object = node == coordinator || map.version >= kClusterVersion3;
      return stores(node) && (!can_object || (is_near(node) && !nodes.at(node).has_doubts));
    };
    if (!is_lww || WriteMeets(level, sets, orders)) return;
    if (WriteMeets(Consistency::kAll, sets, stores) &&
        !MissesStray(map, keyspace.id, slot, nodes)) {
      return;
    }
    is_doubted = std::ranges::none_of(sets.All(), is_far);
  }
  ++(is_doubted ? health.doubted : health.skewed);
}

void AssessSlot(const ClusterMap& map, const KeyspaceInfo& keyspace, SlotId slot,
                const ReplicaSets& sets, const EventualNodes& nodes, EventualHealth& health) {
  const auto is_down = [&](NodeId node) { return !nodes.contains(node); };
  const auto serves = [&](NodeId node) { return !is_down(node) && nodes.at(node).serves; };
  const auto reads = [&](NodeId node) {
    return serves(node) && !nodes.at(node).unfilled.Contains(keyspace.id, slot);
  };
  const Consistency level = keyspace.options.consistency;
  const bool at_one = level == Consistency::kOne;
  ++health.slots;
  if (!(at_one ? MeetsLevel(level, sets.current, reads) : BothSetsMeet(level, sets, reads))) {
    ++health.unreadable;
  }
  if (WriteMeets(level, sets, [&](NodeId node) { return CanWrite(nodes, node); })) {
    AssessClocks(map, keyspace, slot, sets, nodes, health);
  } else {
    ++health.unwritable;
  }

  const auto sources = static_cast<size_t>(std::ranges::count_if(sets.current, reads));
  if (sources >= SourcesNeeded(sets.current.size())) return;
  if (std::ranges::any_of(sets.current, is_down)) {
    ++health.stranded;
    for (const NodeId node : sets.current) {
      if (is_down(node)) health.down.insert(node);
    }
  } else if (std::ranges::all_of(sets.current, serves)) {
    ++health.lost;
    for (const NodeId node : sets.current) {
      if (!reads(node)) health.emptied.insert(node);
    }
  }
}

}  // namespace

std::vector<EventualHealth> AssessEventual(const ClusterMap& map, const EventualNodes& nodes) {
  const EventualRing ring(map);
  using Inputs = std::tuple<EventualRing::Shape, UsedSlots, Consistency, Conflict,
                            std::set<const SlotSet*>, const SlotNodes*>;
  std::map<Inputs, EventualHealth> results;
  std::vector<EventualHealth> all;
  for (const KeyspaceInfo& keyspace : map.keyspaces) {
    if (!keyspace.options.IsEventual()) continue;
    const UsedSlots used(keyspace, map.ring_size);
    std::set<const SlotSet*> unfilled;
    for (const auto& [id, node] : nodes) unfilled.insert(node.unfilled.Find(keyspace.id));
    const SlotNodes* strays =
        map.eventual.strays ? map.eventual.strays->Find(keyspace.id) : nullptr;
    const auto [result, is_new] =
        results.try_emplace(Inputs{ring.ShapeOf(keyspace.id), used, keyspace.options.consistency,
                                   keyspace.options.conflict, unfilled, strays});
    for (uint32_t number = used.begin; is_new && number < used.end; ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      AssessSlot(map, keyspace, slot, ring.Of(keyspace.id, slot), nodes, result->second);
    }
    all.emplace_back(result->second).keyspace = keyspace.name;
  }
  return all;
}

std::string DescribeSlots(const std::vector<EventualHealth>& keyspaces,
                          uint32_t EventualHealth::*count) {
  std::string text;
  size_t affected = 0;
  for (const EventualHealth& each : keyspaces) {
    if (each.*count == 0 || ++affected > kKeyspacesNamedMax) continue;
    text += fmt::format("{}{} of {} slots of keyspace \"{}\"", affected == 1 ? "" : ", ",
                        each.*count, each.slots, each.keyspace);
  }
  if (affected <= kKeyspacesNamedMax) return text;
  return fmt::format("{} and slots of {} more", text, affected - kKeyspacesNamedMax);
}

}  // namespace metaring::placement
