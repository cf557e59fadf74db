// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/map_plan.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/cluster/convergence.h"
#include "kvnode/cluster/eventual_plan.h"
#include "kvnode/cluster/full_nodes.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/node_changes.h"
#include "kvnode/placement/shared_class.h"

namespace metaring::cluster {
namespace {

class MapPlanner {
 public:
  explicit MapPlanner(const MapPlanInput& input)
      : input_(input),
        map_(input.view.map()),
        heal_after_ns_(std::min(map_.policy.heal_after_ms, placement::kDurationMsMax) * 1'000'000),
        settle_ns_(heal_after_ns_ == 0 ? input.settle_ns
                                       : std::min(heal_after_ns_, input.settle_ns)) {}

  MapPlan Plan() {
    plan_.change.epoch = map_.epoch;
    PlanFounded();
    if (map_.version < placement::kClusterVersion2) return std::move(plan_);
    const int64_t until_ms = map_.policy.maintenance_until_ms;
    plan_.change.ends_maintenance = until_ms != 0 && until_ms <= input_.wall_ms;
    PlanOut();
    PlanRetired();
    PlanReported();
    PlanWeights();
    PlanRemoved();
    EventualPlan eventual = PlanEventual(input_.view, input_.nodes);
    const bool waits = eventual.step == EventualStep::kBeginMove && AreNodesStarting();
    plan_.change.eventual = waits ? EventualStep::kNone : eventual.step;
    plan_.change.stuck = std::move(eventual.stuck);
    plan_.change.strays = std::move(eventual.strays);
    plan_.unplaced += eventual.unplaced;
    std::erase_if(plan_.change.up,
                  [this](NodeId node) { return AwaitsEventualData(input_.view, node); });
    return std::move(plan_);
  }

 private:
  const placement::ClusterNode& NodeOf(const PeerState& peer) const {
    return *input_.view.Find(peer.node);
  }

  // A node that is down may have reported on groups that others lead by now.
  bool HasReported(const PeerState& peer) const {
    return peer.health.liveness == Liveness::kAlive && peer.report.map_epoch == map_.epoch;
  }

  // During a move, requests need their level among the next replicas too. Several new nodes that do
  // not serve yet could be the majority of those.
  bool AreNodesStarting() const {
    constexpr int64_t kStartNanosMax = 60'000'000'000;
    return std::ranges::count_if(input_.nodes, [this](const PeerState& peer) {
             const placement::ClusterNode& node = NodeOf(peer);
             return node.IsActive() && node.state == placement::NodeState::kJoining &&
                    peer.report.eventual.map_epoch == 0 &&
                    input_.now_ns - peer.health.since_ns < kStartNanosMax;
           }) > 1;
  }

  void PlanFounded() {
    std::set<NodeId> dead;
    for (const PeerState& peer : input_.nodes) {
      const bool is_dead = peer.health.liveness == Liveness::kDead || NodeOf(peer).out;
      if (peer.IsMissing() && is_dead) dead.insert(peer.node);
    }
    if (map_.version < placement::kClusterVersion2 || input_.watched_ns < settle_ns_) dead.clear();
    plan_.change.founded = FoundedClasses(input_.view, input_.made, dead);
  }

  void PlanOut() {
    if (heal_after_ns_ == 0 || input_.watched_ns < settle_ns_) return;
    size_t active = 0;
    size_t missing = 0;
    size_t holders_left = 0;
    bool frees_slots = false;
    std::vector<NodeId> overdue;
    for (const PeerState& peer : input_.nodes) {
      const placement::ClusterNode& node = NodeOf(peer);
      if (!node.IsActive()) continue;
      ++active;
      if (peer.IsMissing()) ++missing;
      if (peer.IsMissing() && input_.now_ns - peer.health.heard_at_ns >= heal_after_ns_) {
        overdue.push_back(peer.node);
        frees_slots = frees_slots || node.TakesTokens();
      } else if (node.TakesTokens()) {
        ++holders_left;
      }
    }
    if (overdue.empty()) return;
    if (map_.policy.maintenance_until_ms != 0) {
      plan_.hold = HealingHold::kMaintenance;
    } else if (3 * missing > active) {
      plan_.hold = HealingHold::kTooManyDown;
    } else if ((frees_slots ? holders_left : active - overdue.size()) < kHealedNodesMin) {
      plan_.hold = HealingHold::kTooFewNodes;
    } else {
      plan_.change.out = std::move(overdue);
    }
  }

  // A group of one or two replicas cannot move off a dead node, and would keep it in the map.
  void PlanRetired() {
    const bool has_lost_node = std::ranges::any_of(input_.nodes, [this](const PeerState& peer) {
      return peer.IsMissing() && !NodeOf(peer).IsActive();
    });
    plan_.change.retires_classes =
        has_lost_node && std::ranges::any_of(map_.classes, [this](const auto& each) {
          return placement::IsUnusedClass(map_, each);
        });
  }

  void PlanReported() {
    uint64_t placed = 0;
    std::set<NodeId> full(map_.full_nodes.begin(), map_.full_nodes.end());
    for (const PeerState& peer : input_.nodes) {
      if (!HasReported(peer)) continue;
      placed += peer.report.placed;
      if (peer.report.nearly_full) full.insert(peer.node);
      if (!peer.report.nearly_full) full.erase(peer.node);
      const placement::ClusterNode& node = NodeOf(peer);
      const bool is_steady = input_.now_ns - peer.health.since_ns >= settle_ns_;
      if (node.out && is_steady && node.state != placement::NodeState::kLeaving) {
        plan_.change.in.push_back(peer.node);
      }
      const bool joins = node.IsActive() && node.state == placement::NodeState::kJoining;
      if (joins && peer.report.incoming == 0) plan_.change.up.push_back(peer.node);
    }
    plan_.unplaced = GroupCount(map_) - std::min(placed, GroupCount(map_));
    if (input_.nodes.size() > 1 && !std::ranges::equal(full, map_.full_nodes)) {
      plan_.change.full_nodes.emplace(full.begin(), full.end());
    }
  }

  void PlanWeights() {
    if (map_.full_nodes.empty() || !plan_.change.in.empty() || !plan_.change.out.empty()) return;
    std::map<NodeId, NodeReport> reports;
    for (const PeerState& peer : input_.nodes) {
      if (HasReported(peer)) reports[peer.node] = peer.report;
    }
    plan_.change.weights = LowerFullNodes(input_.view, reports);
  }

  bool AllGroupsAreDrained() const {
    uint64_t count = 0;
    uint64_t digest = 0;
    for (const PeerState& peer : input_.nodes) {
      if (!HasReported(peer)) continue;
      count += peer.report.drained;
      digest += peer.report.drained_digest;
    }
    if (count != GroupCount(map_)) return false;
    digest -= GroupDigest(kMapGroup);
    for (const placement::ReplicaClass& each : map_.classes) {
      for (uint32_t slot = 0; slot < map_.ring_size; ++slot) {
        digest -=
            GroupDigest(strong::GroupOf(ClassIdOf(each), SlotId(static_cast<uint16_t>(slot))));
      }
    }
    return digest == 0;
  }

  void PlanRemoved() {
    const bool is_planted = IsPlanted(Plant::kRemovedUndrained);
    if (!AllGroupsAreDrained() && !is_planted) return;
    for (const PeerState& peer : input_.nodes) {
      if (NodeOf(peer).state != placement::NodeState::kLeaving) continue;
      if (HoldsEventualData(map_, peer)) continue;
      // A node that runs erases its data first.
      const bool erases = HasReported(peer) && peer.report.replicas > 0;
      if (!erases || is_planted) plan_.change.removed.push_back(peer.node);
    }
  }

  const MapPlanInput& input_;
  const placement::ClusterMap& map_;
  const int64_t heal_after_ns_;
  const int64_t settle_ns_;
  MapPlan plan_;
};

}  // namespace

std::string HealingHoldText(HealingHold hold) {
  switch (hold) {
    case HealingHold::kNone:
      break;
    case HealingHold::kMaintenance:
      return "a node is down, but healing is suspended for maintenance; resume it with `kvctl "
             "cluster maintenance off`";
    case HealingHold::kTooManyDown:
      return "healing is suspended because more than a third of the nodes are down; start them, or "
             "remove those that are lost with `kvctl cluster remove`";
    case HealingHold::kTooFewNodes:
      return "healing is suspended because too few nodes are left; start the node that is down, or "
             "add a node with `kvctl cluster add`";
  }
  return "";
}

Result<bool> ApplyMapChange(ClusterState& state, const MapChange& change) {
  if (state.map.epoch != change.epoch || change.empty()) return false;
  for (const placement::ReplicaClass& each : change.founded) {
    RETURN_IF_ERROR(MarkFounded(state, each));
  }
  if (change.retires_classes) placement::RetireUnusedClasses(state.map);
  placement::MarkIn(state.map, change.in);
  placement::MarkOut(state.map, change.out);
  placement::MarkUp(state.map, change.up);
  if (change.full_nodes) state.map.full_nodes = *change.full_nodes;
  for (const auto& [node, weight] : change.weights) {
    RETURN_IF_ERROR(placement::UpdateNode(state.map, {.node = node, .weight = weight}));
  }
  placement::MarkRemoved(state.map, change.removed);
  if (change.strays) state.map.eventual.strays = change.strays;
  if (change.eventual == EventualStep::kFinishMove) {
    placement::FinishEventualMove(state.map, change.stuck);
  }
  if (change.eventual == EventualStep::kBeginMove) placement::BeginEventualMove(state.map);
  if (change.ends_maintenance) state.map.policy.maintenance_until_ms = 0;
  return true;
}

MapPlan PlanMap(const MapPlanInput& input) {
  return MapPlanner(input).Plan();
}

uint64_t GroupCount(const placement::ClusterMap& map) {
  return 1 + uint64_t{map.ring_size} * map.classes.size();
}

}  // namespace metaring::cluster
