// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/eventual_health.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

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

void AssessSlot(const KeyspaceInfo& keyspace, SlotId slot, const ReplicaSets& sets,
                const EventualNodes& nodes, EventualHealth& health) {
  const auto is_down = [&](NodeId node) { return !nodes.contains(node); };
  const auto serves = [&](NodeId node) { return !is_down(node) && nodes.at(node).serves; };
  const auto reads = [&](NodeId node) {
    return serves(node) && !nodes.at(node).unfilled.Contains(keyspace.id, slot);
  };
  const auto writes = [&](NodeId node) { return serves(node) && !nodes.at(node).is_full; };
  const Consistency level = keyspace.options.consistency;
  const auto both_sets_meet_level = [&](const auto& answers) {
    return MeetsLevel(level, sets.current, answers) &&
           (sets.next.empty() || MeetsLevel(level, sets.next, answers));
  };
  const bool at_one = level == Consistency::kOne;
  ++health.slots;
  if (!(at_one ? MeetsLevel(level, sets.current, reads) : both_sets_meet_level(reads))) {
    ++health.unreadable;
  }
  if (!(at_one ? MeetsLevel(level, sets.All(), writes) : both_sets_meet_level(writes))) {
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
  using Inputs = std::tuple<EventualRing::Shape, UsedSlots, Consistency, std::set<const SlotSet*>>;
  std::map<Inputs, EventualHealth> results;
  std::vector<EventualHealth> all;
  for (const KeyspaceInfo& keyspace : map.keyspaces) {
    if (!keyspace.options.IsEventual()) continue;
    const UsedSlots used(keyspace, map.ring_size);
    std::set<const SlotSet*> unfilled;
    for (const auto& [id, node] : nodes) unfilled.insert(node.unfilled.Find(keyspace.id));
    const auto [result, is_new] = results.try_emplace(
        Inputs{ring.ShapeOf(keyspace.id), used, keyspace.options.consistency, unfilled});
    for (uint32_t number = used.begin; is_new && number < used.end; ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      AssessSlot(keyspace, slot, ring.Of(keyspace.id, slot), nodes, result->second);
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
