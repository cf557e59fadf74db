// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/eventual_plan.h"

#include <algorithm>
#include <set>
#include <utility>

#include "kvnode/placement/eventual_move.h"

namespace metaring::cluster {
namespace {

bool HasEventualReport(const placement::ClusterMap& map, const PeerState& node) {
  return node.health.liveness == Liveness::kAlive && node.report.eventual.map_epoch == map.epoch;
}

// Whether some moving slot has a write quorum of its current replicas among `absent`.
bool HasQuorumAmong(const MapView& view, const std::set<NodeId>& absent) {
  const placement::ClusterMap& map = view.map();
  if (absent.empty() || !map.eventual.next) return false;
  const auto in_slot = [&](KeyspaceId keyspace, SlotId slot) {
    const placement::ReplicaSets sets = view.eventual().Of(keyspace, slot);
    const auto count =
        std::ranges::count_if(sets.current, [&](NodeId node) { return absent.contains(node); });
    return !sets.next.empty() && 2 * static_cast<size_t>(count) > sets.current.size();
  };
  std::set<std::pair<uint32_t, uint32_t>> factors_seen;  // equal factors give equal sets
  for (const placement::KeyspaceInfo& keyspace : map.keyspaces) {
    if (!keyspace.options.IsEventual()) continue;
    if (keyspace.options.placement == placement::Placement::kWhole) {
      if (in_slot(keyspace.id, view.ring().SlotOf(keyspace, ""))) return true;
      continue;
    }
    const uint32_t factor = map.eventual.current.replicas.at(keyspace.id);
    if (!factors_seen.emplace(factor, keyspace.options.replicas).second) continue;
    for (uint32_t slot = 0; slot < map.ring_size; ++slot) {
      if (in_slot(keyspace.id, SlotId(static_cast<uint16_t>(slot)))) return true;
    }
  }
  return false;
}

}  // namespace

EventualPlan PlanEventual(const MapView& view, const std::vector<PeerState>& nodes) {
  const placement::ClusterMap& map = view.map();
  if (map.eventual.current.replicas.empty()) return {};
  if (placement::NeedsEventualMove(map)) return {EventualStep::kBeginMove, 1};
  EventualPlan plan;
  std::set<NodeId> absent;
  bool waits = false;
  for (const PeerState& peer : nodes) {
    const bool reported = HasEventualReport(map, peer);
    const bool is_alive = peer.health.liveness == Liveness::kAlive;
    if (is_alive) plan.unplaced += reported ? peer.report.eventual.moving : 1;
    if (reported && peer.report.eventual.copied) continue;
    const placement::ClusterNode& node = *view.Find(peer.node);
    const bool is_gone = node.out ? !is_alive : peer.health.liveness == Liveness::kDead;
    if (!node.IsActive() && is_gone) {
      absent.insert(peer.node);
    } else {
      waits = true;
    }
  }
  if (!map.eventual.next) return plan;
  ++plan.unplaced;
  if (!waits && !HasQuorumAmong(view, absent)) plan.step = EventualStep::kFinishMove;
  return plan;
}

bool IsEventualPending(const placement::ClusterMap& map, const EventualReport& report) {
  if (map.eventual.current.replicas.empty()) return false;
  return report.map_epoch != map.epoch || report.moving > 0 ||
         (map.eventual.next && !report.copied);
}

bool HoldsEventualData(const placement::ClusterMap& map, const PeerState& node) {
  if (map.eventual.current.replicas.empty()) return false;
  if (placement::IsInEventualLayout(map, node.node)) return true;
  if (node.health.liveness == Liveness::kDead) return false;
  return !HasEventualReport(map, node) || node.report.eventual.stray;
}

}  // namespace metaring::cluster
