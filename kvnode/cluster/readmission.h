// SPDX-License-Identifier: Apache-2.0
//
// A member that starts on an empty directory has either lost its disk, or failed to mount it.
// Readmitting it makes the cluster refuse the old directory for ever. So the leader of the map does
// that by itself only if the other nodes have every write that was acknowledged at its keyspace's
// default level.
//
// The rule ignores which nodes share a slot, because the ring does not tell where the data of an
// unfinished move is. A refusal ends by itself if the other nodes recover and can finish their
// moves without this one.
#ifndef METARING_KVNODE_CLUSTER_READMISSION_H_
#define METARING_KVNODE_CLUSTER_READMISSION_H_

#include <span>

#include "kvnode/cluster/map_plan.h"

namespace metaring::cluster {

// kConflict, with the reason, if the old directory of `node` may be needed. `nodes` are all
// members, including the caller. `is_placed`: MapPlan::unplaced is 0, so out nodes hold nothing.
Status CheckOldDirectoryIsSpare(const placement::ClusterMap& map, NodeId node,
                                std::span<const PeerState> nodes, bool is_placed);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_READMISSION_H_
