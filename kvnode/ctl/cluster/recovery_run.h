// SPDX-License-Identifier: Apache-2.0
//
// The part of `kvctl cluster recover` that talks to the nodes. It lists the replicas of all
// survivors, plans (recovery_plan.h), sends the orders and starts over, until every group has a
// leader:
//
//   1. Force the cluster map's group, if it needs it, and fence the lost nodes in the map.
//   2. Once every survivor has that map, force the groups of the slots.
//   3. Resolve the prepared transactions.
//
// Each round starts from what the nodes report, so an interrupted run can be repeated.
#ifndef METARING_KVNODE_CTL_CLUSTER_RECOVERY_RUN_H_
#define METARING_KVNODE_CTL_CLUSTER_RECOVERY_RUN_H_

#include <functional>
#include <string>
#include <vector>

#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/ctl/cluster/recovery_plan.h"

namespace metaring::ctl {

struct RecoverySurvey {
  placement::ClusterMap map;  // the newest one, which every survivor has
  ReplicaLists survivors;
  placement::EventualNodes eventual;  // of the survivors
};

// Waits until the survivors agree on the map and have stopped hearing from the lost nodes. Errors:
// kInvalidArgument for an unknown node, kConflict if a lost node is reachable, kUnavailable if
// another node is not, kUnsupported if a survivor runs the previous release.
Result<RecoverySurvey> SurveyForRecovery(client::RemoteCluster& cluster,
                                         const std::vector<NodeId>& lost);

// For a plan without lost nodes. kConflict if a recovery would change no group.
Status CheckNeedInPlace(const RecoveryPlan& plan);

// Returns how many prepared transactions it resolved. Errors as above, and kDeadlineExceeded.
Result<uint64_t> RunRecovery(client::RemoteCluster& cluster, const std::vector<NodeId>& lost,
                             const std::function<void(const std::string&)>& progress);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_RECOVERY_RUN_H_
