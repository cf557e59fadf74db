// SPDX-License-Identifier: Apache-2.0
//
// What `kvctl cluster recover` reads from a node's engine and does to it. The daemon
// (server/member/forced_recovery.h) and the simulator both use it.
#ifndef METARING_KVNODE_CLUSTER_RECOVERY_DRIVER_H_
#define METARING_KVNODE_CLUSTER_RECOVERY_DRIVER_H_

#include <vector>

#include "kvnode/client/recovery.h"
#include "kvnode/placement/cluster_map.h"
#include "kvnode/strong/engine.h"

namespace metaring::cluster {

// On the engine's loop. The engine has a replica of `group`.
client::ReplicaReport ReportOn(const strong::Engine& engine, const placement::ClusterMap& map,
                               GroupId group);

// On the engine's loop. The map has the class of each order. Orders that the engine refuses are
// logged and left for the next plan.
void ExecuteOrders(strong::Engine& engine, const placement::ClusterMap& map,
                   const std::vector<client::RecoveryOrder>& orders);

// As placement::FenceLost. It also adds the dedicated classes that only `splits` still knows.
Result<bool> FenceAndRestoreSplits(placement::ClusterMap& map, const std::vector<NodeId>& lost,
                                   const strong::SplitTable& splits);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_RECOVERY_DRIVER_H_
