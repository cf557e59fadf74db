// SPDX-License-Identifier: Apache-2.0
//
// Waits until replicas have moved, with a progress bar on stderr. The cluster does the work: ending
// the wait stops nothing.
#ifndef METARING_KVNODE_CTL_CLUSTER_MOVEMENT_WAIT_H_
#define METARING_KVNODE_CTL_CLUSTER_MOVEMENT_WAIT_H_

#include <set>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/ctl/cluster/rebuild_check.h"

namespace metaring::ctl {

// Waits until the nodes `leaving` are removed or, without any, until every group matches the ring
// and the running nodes have rebuilt their replicas.
// Only a map at least as new as `map` counts. It follows the map to new nodes, so `options` may
// name only a node that is about to stop.
// kConflict: the removal was cancelled, or a node is in another cluster. kUnavailable: nobody has
// led the map for two minutes.
Status AwaitMovement(const client::RemoteOptions& options, client::ClusterMap map,
                     std::vector<NodeId> leaving = {});
// The same without leaving nodes. Returns the unreachable nodes that it skipped.
Result<std::set<NodeId>> AwaitReplicas(const client::RemoteOptions& options, client::ClusterMap map,
                                       Unreachable unreachable);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_MOVEMENT_WAIT_H_
