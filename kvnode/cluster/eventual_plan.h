// SPDX-License-Identifier: Apache-2.0
//
// The decisions of the map's leader about eventual keyspaces: when a move begins and ends
// (placement/eventual_move.h), and when a leaving node has handed its data over.
#ifndef METARING_KVNODE_CLUSTER_EVENTUAL_PLAN_H_
#define METARING_KVNODE_CLUSTER_EVENTUAL_PLAN_H_

#include <cstdint>
#include <vector>

#include "kvnode/cluster/map_plan.h"

namespace metaring::cluster {

struct EventualPlan {
  EventualStep step = EventualStep::kNone;
  uint64_t unplaced = 0;  // slot replicas that still move; 0 only if all have arrived
};

// `nodes` are all nodes that are not removed. A move ends when they have reported, for this map,
// that they have copied their slots. Nodes that are out, or leaving and dead, are not waited for,
// unless a quorum write could be on such nodes alone. Any other node that is down delays the move.
EventualPlan PlanEventual(const MapView& view, const std::vector<PeerState>& nodes);

// Whether the map's leader waits for a node's report to change.
bool IsEventualPending(const placement::ClusterMap& map, const EventualReport& report);

// Whether removing the node could lose eventual data that it can still deliver. A dead node is not
// waited for once other nodes have its slots.
bool HoldsEventualData(const placement::ClusterMap& map, const PeerState& node);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_EVENTUAL_PLAN_H_
