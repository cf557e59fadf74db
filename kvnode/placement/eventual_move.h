// SPDX-License-Identifier: Apache-2.0
//
// How eventual keyspaces follow the ring.
//
// They have no Raft configuration that says where their data is, so the map says it. It keeps the
// layout that holds the data, and during a move also the layout that will. A change of the ring or
// of a replication factor does not touch either. The leader of the map then begins a move:
//
//     settled --BeginEventualMove--> moving --FinishEventualMove--> settled
//                                    |    ^
//                                    +----+ BeginEventualMove, if the ring changes again
//
// A slot has moved when its current replicas have copied it to the next ones
// (cluster/eventual_plan.h). From cluster version 3 on, a move can finish without the slots that
// are stuck. These are pinned to their old replicas and keep moving until a later finish releases
// them. The map then also lists the strays: former replicas that may not have erased their copy
// yet.
//
// A function that takes a map to edit expects the caller to increment its epoch afterwards.
#ifndef METARING_KVNODE_PLACEMENT_EVENTUAL_MOVE_H_
#define METARING_KVNODE_PLACEMENT_EVENTUAL_MOVE_H_

#include <cstdint>

#include "kvnode/base/result.h"
#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

// The layout that the map's ring and keyspaces ask for. Empty if there is no eventual keyspace.
EventualLayout WantedLayout(const ClusterMap& map);

// Whether the data is where the ring wants it.
bool IsEventualSettled(const ClusterMap& map);
// Whether the node has a pinned slot, or tokens in the current or the next layout.
bool IsInEventualLayout(const ClusterMap& map, NodeId node);

// Whether the last layout, next or current, differs from the wanted one.
bool NeedsEventualMove(const ClusterMap& map);
// Makes the wanted layout the next one. If it equals the current one, the move is cancelled.
void BeginEventualMove(ClusterMap& map);
// Makes the next layout the current one, and pins the `stuck` slots. Does nothing if there is no
// next layout.
void FinishEventualMove(ClusterMap& map, const ByKeyspace<SlotSet>& stuck = {});

// kUnsupported below cluster version 2. kInvalidArgument if fewer nodes hold data than `replicas`.
// Factors up to the default always pass, so that a cluster can start small and grow.
Status CheckEventualReplicas(const ClusterMap& map, uint32_t replicas);
// Updates the layouts after keyspaces were added to the map or dropped from it.
void PlaceEventualKeyspaces(ClusterMap& map);

// Part of ValidateMap. kInvalidArgument names the field.
Status ValidateEventualPlacement(const ClusterMap& map);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_EVENTUAL_MOVE_H_
