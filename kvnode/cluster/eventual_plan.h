// SPDX-License-Identifier: Apache-2.0
//
// The decisions of the map's leader about eventual keyspaces: when a move begins and ends
// (placement/eventual_move.h), which slots it leaves behind, which strays are gone, and when a
// leaving node has handed its data over.
#ifndef METARING_KVNODE_CLUSTER_EVENTUAL_PLAN_H_
#define METARING_KVNODE_CLUSTER_EVENTUAL_PLAN_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/cluster/map_plan.h"

namespace metaring::cluster {

struct EventualPlan {
  EventualStep step = EventualStep::kNone;
  uint64_t unplaced = 0;  // slot replicas that still move; 0 only if all have arrived
  placement::ByKeyspace<placement::SlotSet> stuck{};  // both as in MapChange
  std::optional<placement::ByKeyspace<placement::SlotNodes>> strays{};
};

// `nodes` are all nodes that are not removed. A move ends when each has reported for this map that
// it is done or stuck, or is dead. A slot is stuck if
//
//   - one of its replicas reports so,
//   - one of its replicas is dead, and neither out nor leaving, or
//   - a quorum write could be on replicas alone that are down and out or leaving.
//
// Below cluster version 3, one stuck slot or dead node holds up the whole move.
EventualPlan PlanEventual(const MapView& view, const std::vector<PeerState>& nodes);

// Whether the map's leader waits for a node's report to change.
bool IsEventualPending(const placement::ClusterMap& map, const EventualReport& report);

// Whether a joining node may still have slots to receive.
bool AwaitsEventualData(const MapView& view, NodeId node);

// Whether removing the node could lose eventual data that it can still deliver. A dead node is not
// waited for once other nodes have its slots.
bool HoldsEventualData(const placement::ClusterMap& map, const PeerState& node);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_EVENTUAL_PLAN_H_
