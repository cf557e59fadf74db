// SPDX-License-Identifier: Apache-2.0
//
// What the leader of the map changes without an operator, as a function of what it knows.
//
//   up -> out           the node has been down for heal_after_ms, and no brake holds (HealingHold)
//   out -> up           it has been reachable again for a while
//   joining -> up       it votes in all of its groups
//   leaving -> removed  the leaders of all groups report that no leaving node is a member
//
// It also marks classes as founded, retires unused classes when a node is lost, lists the nodes
// that are nearly full and lowers their weights, and ends a maintenance window that has expired. At
// cluster version 1 it only marks classes as founded.
#ifndef METARING_KVNODE_CLUSTER_MAP_PLAN_H_
#define METARING_KVNODE_CLUSTER_MAP_PLAN_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/failure_detector.h"
#include "kvnode/cluster/node_report.h"
#include "kvnode/strong/group/ids.h"

namespace metaring::cluster {

// What a node knows of another one.
struct PeerState {
  NodeId node;
  NodeHealth health;
  int64_t map_epoch = 0;  // of its map, as it has said last
  // It would have spoken (ExpectedNodes): else its silence says nothing.
  bool is_expected = true;
  NodeReport report{};  // the last one
  // Of a node that is not expected: what the control nodes say. Nothing: they do not answer.
  std::optional<Liveness> reported{};
  bool IsMissing() const { return is_expected && health.liveness != Liveness::kAlive; }
  // By this node's own observation, or by that of the control nodes.
  bool IsSuspect() const {
    return is_expected ? IsMissing() : reported.value_or(Liveness::kAlive) != Liveness::kAlive;
  }
};

// Why a node that has been down for heal_after_ms keeps its slots.
enum class HealingHold : uint8_t {
  kNone,
  kMaintenance,
  kTooManyDown,  // more than a third: a network or power failure is more likely than lost disks
  kTooFewNodes,  // fewer than kHealedNodesMin would be left, so no redundancy would be gained
};
inline constexpr size_t kHealedNodesMin = 3;

// A sentence for operators; empty for kNone.
std::string HealingHoldText(HealingHold hold);

enum class EventualStep : uint8_t { kNone, kBeginMove, kFinishMove };  // eventual_plan.h

struct MapChange {
  int64_t epoch = 0;  // of the map that it was planned for
  std::vector<placement::ReplicaClass> founded;
  std::vector<NodeId> out;
  std::vector<NodeId> in;
  std::vector<NodeId> up;
  std::vector<NodeId> removed;
  std::optional<std::vector<NodeId>> full_nodes;
  bool ends_maintenance = false;
  EventualStep eventual = EventualStep::kNone;
  bool retires_classes = false;
  placement::ByKeyspace<placement::SlotSet> stuck{};  // kFinishMove leaves these slots in place
  std::optional<placement::ByKeyspace<placement::SlotNodes>> strays{};  // as in EventualPlacement
  std::map<NodeId, uint32_t> weights{};  // of nearly full nodes (full_nodes.h)

  bool empty() const {
    return founded.empty() && out.empty() && in.empty() && up.empty() && removed.empty() &&
           !full_nodes && !ends_maintenance && !retires_classes &&
           eventual == EventualStep::kNone && !strays && weights.empty();
  }
};

// Returns false, and changes nothing, if the map is no longer the one that was planned for.
Result<bool> ApplyMapChange(ClusterState& state, const MapChange& change);

struct MapPlanInput {
  const MapView& view;
  const std::vector<PeerState>& nodes;  // all that are not removed, the leader too
  const std::map<NodeId, std::set<strong::ClassId>>& made;  // as for FoundedClasses
  int64_t now_ns = 0;
  int64_t wall_ms = 0;
  // For how long the leader has led and watched without a gap. A new leader may have been cut off
  // itself, so it first listens for heal_after_ms or `settle_ns`, whichever is less. A node that
  // returns must stay reachable for as long.
  int64_t watched_ns = 0;
  int64_t settle_ns = 0;
};

struct MapPlan {
  MapChange change;
  HealingHold hold = HealingHold::kNone;
  uint64_t unplaced = 0;  // groups that are not reported to match the ring
};

MapPlan PlanMap(const MapPlanInput& input);

// The number of Raft groups of a map, its own included.
uint64_t GroupCount(const placement::ClusterMap& map);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_MAP_PLAN_H_
