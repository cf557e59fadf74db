// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/full_nodes.h"

#include <algorithm>
#include <set>
#include <string_view>

#include "kvnode/cluster/groups.h"
#include "kvnode/placement/eventual_move.h"

namespace metaring::cluster {
namespace {

// Of its present replicas. A node that has used 92 % of its quota then uses less than 75 %.
constexpr double kKeptShare = 0.8;

bool IsHealingOrDraining(const placement::ClusterMap& map) {
  return std::ranges::any_of(map.nodes, [](const placement::ClusterNode& node) {
    return node.out || node.state == placement::NodeState::kLeaving;
  });
}

// What the node holds, divided by what the ring wants on it. 1 if it needs no more than it has.
double HeldPartOfStrong(const MapView& view, NodeId node, const NodeReport& report) {
  auto wanted = static_cast<uint64_t>(std::ranges::count(ControlNodes(view.map()), node));
  for (const placement::ReplicaClass& each : view.map().classes) {
    // A class that is being founded counts as an incoming replica on every node.
    if (!each.founded) return 1;
    wanted += view.ring().SlotsOf(node, each.replicas).size();
  }
  // `replicas` includes an incoming replica only after the node has created it, still empty.
  if (report.incoming == 0 || report.replicas < std::max(wanted, report.incoming)) return 1;
  return std::min(
      1.0, static_cast<double>(report.replicas - report.incoming) / static_cast<double>(wanted));
}

// The same for eventual keyspaces. The map tells it, once it has a move towards the present ring.
double HeldPartOfEventual(const MapView& view, NodeId node) {
  const placement::ClusterMap& map = view.map();
  if (!map.eventual.next || placement::NeedsEventualMove(map)) return 1;
  double held = 0;
  double wanted = 0;
  std::set<placement::EventualRing::Shape> shapes;
  for (const auto& [keyspace, replicas] : map.eventual.current.replicas) {
    if (!shapes.insert(view.eventual().ShapeOf(keyspace)).second) continue;
    for (uint32_t slot = 0; slot < map.ring_size; ++slot) {
      const auto sets = view.eventual().Of(keyspace, SlotId(static_cast<uint16_t>(slot)));
      held += static_cast<double>(std::ranges::count(sets.current, node));
      wanted += static_cast<double>(
          std::ranges::count(sets.next.empty() ? sets.current : sets.next, node));
    }
  }
  return held < wanted ? held / wanted : 1;
}

// Preference lists take distinct nodes, from distinct racks first, whatever the weights are.
bool OthersCanTakeOver(const MapView& view, const std::map<NodeId, NodeReport>& reports,
                       const placement::ClusterNode& full) {
  size_t replicas = 1;
  for (const placement::KeyspaceInfo& keyspace : view.map().keyspaces) {
    replicas = std::max<size_t>(replicas, keyspace.options.replicas);
  }
  size_t nodes = 0;
  std::set<std::string_view> racks;
  for (const auto& [id, report] : reports) {
    if (report.nearly_full || !view.Find(id)->TakesTokens()) continue;
    ++nodes;
    racks.insert(view.Find(id)->rack);
  }
  return nodes >= replicas && (racks.contains(full.rack) || racks.size() >= replicas);
}

// The weight that multiplies the node's share of the ring by `factor`, which is below 1.
uint32_t ScaledWeight(const placement::ClusterMap& map, const placement::ClusterNode& node,
                      double factor) {
  double others = 0;
  for (const placement::ClusterNode& each : map.nodes) {
    if (each.id != node.id && each.TakesTokens()) others += each.weight;
  }
  const double kept = factor * node.weight;
  return std::max(1U, static_cast<uint32_t>(kept * others / (others + node.weight - kept)));
}

}  // namespace

std::map<NodeId, uint32_t> LowerFullNodes(const MapView& view,
                                          const std::map<NodeId, NodeReport>& reports) {
  const placement::ClusterMap& map = view.map();
  if (!IsHealingOrDraining(map)) return {};
  std::map<NodeId, uint32_t> weights;
  for (const auto& [id, report] : reports) {
    const placement::ClusterNode& node = *view.Find(id);
    if (!report.nearly_full || !node.TakesTokens() || node.weight == 1) continue;
    if (!OthersCanTakeOver(view, reports, node)) continue;
    const double held = std::min(HeldPartOfStrong(view, id, report), HeldPartOfEventual(view, id));
    if (held < 1) weights[id] = ScaledWeight(map, node, kKeptShare * held);
  }
  return weights;
}

}  // namespace metaring::cluster
