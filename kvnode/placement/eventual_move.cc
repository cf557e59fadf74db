// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/eventual_move.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string_view>
#include <tuple>
#include <utility>

#include "kvnode/placement/eventual_ring.h"

namespace metaring::placement {
namespace {

using Factors = std::map<KeyspaceId, uint32_t>;

Factors EventualFactors(const ClusterMap& map) {
  Factors factors;
  for (const KeyspaceInfo& keyspace : map.keyspaces) {
    if (keyspace.options.IsEventual()) factors.emplace(keyspace.id, keyspace.options.replicas);
  }
  return factors;
}

std::set<NodeId> TokenOwners(const std::vector<Token>& tokens) {
  std::set<NodeId> owners;
  for (const Token& token : tokens) owners.insert(token.node);
  return owners;
}

// Keyspaces that the layout has already keep their factor, which only a move may change.
void KeepKeyspaces(EventualLayout& layout, const Factors& factors) {
  std::erase_if(layout.replicas, [&](const auto& each) { return !factors.contains(each.first); });
  layout.replicas.insert(factors.begin(), factors.end());
}

void KeepKeyspaces(ByKeyspace<SlotNodes>& list, const Factors& factors) {
  for (auto& group : list.groups) {
    std::erase_if(group.keyspaces, [&](KeyspaceId id) { return !factors.contains(id); });
  }
  std::erase_if(list.groups, [](const auto& group) { return group.keyspaces.empty(); });
}

// Adds the replicas that a change of the placement has dropped to `strays`, and takes out the nodes
// that are replicas again.
SlotNodes StraysAfter(const EventualRing& before, const EventualRing& after, KeyspaceId keyspace,
                      UsedSlots used, SlotNodes strays) {
  for (uint32_t number = used.begin; number < used.end; ++number) {
    const SlotId slot(static_cast<uint16_t>(number));
    std::vector<NodeId>& nodes = strays[slot];
    for (const NodeId node : before.Of(keyspace, slot).All()) nodes.push_back(node);
    const ReplicaSets sets = after.Of(keyspace, slot);
    std::erase_if(nodes, [&sets](NodeId node) { return sets.Contains(node); });
    std::ranges::sort(nodes);
    if (nodes.empty()) strays.erase(slot);
  }
  return strays;
}

// Completes a change of the replica sets. `before` is the ring from before the change.
void CommitChange(ClusterMap& map, const EventualRing& before) {
  EventualPlacement& placed = map.eventual;
  if (placed.next == placed.current && placed.pinned.empty()) placed.next.reset();
  placed.epoch = map.epoch + 1;
  if (!placed.strays) return;
  const EventualRing after(map);
  using Shape = EventualRing::Shape;
  std::map<std::tuple<Shape, Shape, UsedSlots, const SlotNodes*>, SlotNodes> results;
  ByKeyspace<SlotNodes> strays;
  for (const KeyspaceInfo& keyspace : map.keyspaces) {
    if (!keyspace.options.IsEventual()) continue;
    const UsedSlots used(keyspace, map.ring_size);
    const SlotNodes* const old = placed.strays->Find(keyspace.id);
    const auto [result, is_new] =
        results.try_emplace({before.ShapeOf(keyspace.id), after.ShapeOf(keyspace.id), used, old});
    if (is_new) {
      result->second =
          StraysAfter(before, after, keyspace.id, used, old != nullptr ? *old : SlotNodes());
    }
    strays.Add(keyspace.id, result->second);
  }
  placed.strays = std::move(strays);
}

Status ValidateSlotNodes(const ClusterMap& map, const ByKeyspace<SlotNodes>& list,
                         std::string_view field) {
  const auto invalid = [field](std::string_view what) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("eventual.{}: {}", field, what));
  };
  if (map.version < kClusterVersion3) return invalid("it needs cluster version 3");
  std::set<NodeId> known;
  for (const ClusterNode& node : map.nodes) known.insert(node.id);
  for (const auto& group : list.groups) {
    for (const KeyspaceId keyspace : group.keyspaces) {
      if (!map.eventual.current.replicas.contains(keyspace)) {
        return invalid("it names an unknown keyspace");
      }
    }
    for (const auto& [slot, nodes] : group.slots) {
      if (slot.value() >= map.ring_size) return invalid("a slot is outside the ring");
      const std::set<NodeId> distinct(nodes.begin(), nodes.end());
      if (distinct.size() != nodes.size()) return invalid("a slot names a node twice");
      if (!std::ranges::all_of(nodes, [&known](NodeId node) { return known.contains(node); })) {
        return invalid("it names an unknown node");
      }
    }
  }
  return {};
}

Status ValidateLayout(const ClusterMap& map, const EventualLayout& layout) {
  const auto invalid = [](std::string_view what) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("eventual layout: {}", what));
  };
  if (layout.tokens.empty()) return invalid("it has no tokens");
  if (std::ranges::adjacent_find(layout.tokens, std::greater_equal(), &Token::slot) !=
      layout.tokens.end()) {
    return invalid("token slots must be ascending");
  }
  if (layout.tokens.back().slot.value() >= map.ring_size) {
    return invalid("a token is outside the ring");
  }
  std::set<NodeId> unknown = TokenOwners(layout.tokens);
  for (const ClusterNode& node : map.nodes) unknown.erase(node.id);
  if (!unknown.empty()) return invalid("a token names an unknown node");
  const Factors factors = EventualFactors(map);
  if (layout.replicas.size() != factors.size()) return invalid("it must list every keyspace");
  for (const auto& [keyspace, replicas] : layout.replicas) {
    if (!factors.contains(keyspace)) return invalid("it names an unknown keyspace");
    if (replicas < 1 || replicas > kEventualReplicasMax) return invalid("replicas is out of range");
  }
  return {};
}

}  // namespace

EventualLayout WantedLayout(const ClusterMap& map) {
  EventualLayout layout;
  layout.replicas = EventualFactors(map);
  if (layout.replicas.empty()) return layout;
  layout.tokens = map.tokens;
  const std::set<NodeId> owners = TokenOwners(map.tokens);
  for (const ClusterNode& node : map.nodes) {
    if (!node.rack.empty() && owners.contains(node.id)) layout.racks.emplace(node.id, node.rack);
  }
  return layout;
}

bool IsEventualSettled(const ClusterMap& map) {
  return !map.eventual.next && !NeedsEventualMove(map);
}

bool IsInEventualLayout(const ClusterMap& map, NodeId node) {
  const auto has_node = [node](const EventualLayout& layout) {
    return std::ranges::find(layout.tokens, node, &Token::node) != layout.tokens.end();
  };
  for (const auto& group : map.eventual.pinned.groups) {
    for (const auto& [slot, nodes] : group.slots) {
      if (std::ranges::find(nodes, node) != nodes.end()) return true;
    }
  }
  return has_node(map.eventual.current) || (map.eventual.next && has_node(*map.eventual.next));
}

bool NeedsEventualMove(const ClusterMap& map) {
  const EventualPlacement& placed = map.eventual;
  if (placed.current.replicas.empty() || map.tokens.empty()) return false;
  return WantedLayout(map) != (placed.next ? *placed.next : placed.current);
}

void BeginEventualMove(ClusterMap& map) {
  if (!NeedsEventualMove(map)) return;
  const EventualRing before(map);
  map.eventual.next = WantedLayout(map);
  CommitChange(map, before);
}

void FinishEventualMove(ClusterMap& map, const ByKeyspace<SlotSet>& stuck) {
  EventualPlacement& placed = map.eventual;
  if (!placed.next) return;
  const EventualRing before(map);
  placed.current = *placed.next;
  placed.pinned = {};
  for (const auto& [keyspace, factor] : placed.current.replicas) {
    const SlotSet* const slots = stuck.Find(keyspace);
    if (slots == nullptr) continue;
    SlotNodes replicas;
    for (const SlotId slot : *slots) replicas[slot] = before.Of(keyspace, slot).current;
    placed.pinned.Add(keyspace, replicas);
  }
  CommitChange(map, before);
}

Status CheckEventualReplicas(const ClusterMap& map, uint32_t replicas) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "an eventual keyspace"));
  const size_t nodes = TokenOwners(map.tokens).size();
  if (replicas <= std::max<size_t>(nodes, KeyspaceOptions().replicas)) return {};
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("keyspace.replicas is {0}, but only {1} node{2} can hold data; add nodes, "
                  "or use --replicas {1}",
                  replicas, nodes, nodes == 1 ? "" : "s"));
}

void PlaceEventualKeyspaces(ClusterMap& map) {
  EventualPlacement& placed = map.eventual;
  const Factors factors = EventualFactors(map);
  if (factors.empty() || placed.current.replicas.empty()) {
    placed = {factors.empty() ? 0 : map.epoch + 1, WantedLayout(map), std::nullopt};
    if (!factors.empty() && map.version >= kClusterVersion3) placed.strays.emplace();
    return;
  }
  KeepKeyspaces(placed.current, factors);
  if (placed.next) KeepKeyspaces(*placed.next, factors);
  KeepKeyspaces(placed.pinned, factors);
  if (placed.strays) KeepKeyspaces(*placed.strays, factors);
}

Status ValidateEventualPlacement(const ClusterMap& map) {
  const EventualPlacement& placed = map.eventual;
  if (placed.strays) RETURN_IF_ERROR(ValidateSlotNodes(map, *placed.strays, "strays"));
  if (!placed.pinned.empty()) {
    if (!placed.next) return Fail(ErrorCode::kInvalidArgument, "eventual.pinned: there is no move");
    RETURN_IF_ERROR(ValidateSlotNodes(map, placed.pinned, "pinned"));
  }
  if (placed.current == EventualLayout() && !placed.next) return {};
  RETURN_IF_ERROR(ValidateLayout(map, placed.current));
  return placed.next ? ValidateLayout(map, *placed.next) : Status();
}

}  // namespace metaring::placement
