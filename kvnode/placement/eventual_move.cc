// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/eventual_move.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <string_view>
#include <utility>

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
  return has_node(map.eventual.current) || (map.eventual.next && has_node(*map.eventual.next));
}

bool NeedsEventualMove(const ClusterMap& map) {
  const EventualPlacement& placed = map.eventual;
  if (placed.current.replicas.empty() || map.tokens.empty()) return false;
  return WantedLayout(map) != (placed.next ? *placed.next : placed.current);
}

void BeginEventualMove(ClusterMap& map) {
  if (!NeedsEventualMove(map)) return;
  map.eventual.next = WantedLayout(map);
  if (map.eventual.next == map.eventual.current) map.eventual.next.reset();
  map.eventual.epoch = map.epoch + 1;
}

void FinishEventualMove(ClusterMap& map) {
  if (!map.eventual.next) return;
  map.eventual.current = *std::move(map.eventual.next);
  map.eventual.next.reset();
  map.eventual.epoch = map.epoch + 1;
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
    return;
  }
  KeepKeyspaces(placed.current, factors);
  if (placed.next) KeepKeyspaces(*placed.next, factors);
}

Status ValidateEventualPlacement(const ClusterMap& map) {
  const EventualPlacement& placed = map.eventual;
  if (placed.current == EventualLayout() && !placed.next) return {};
  RETURN_IF_ERROR(ValidateLayout(map, placed.current));
  return placed.next ? ValidateLayout(map, *placed.next) : Status();
}

}  // namespace metaring::placement
