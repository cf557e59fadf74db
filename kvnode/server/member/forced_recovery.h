// SPDX-License-Identifier: Apache-2.0
//
// A node's side of `kvctl cluster recover`. The command plans the recovery from the replica lists
// of all survivors (ctl/cluster/recovery_plan.h) and sends each node its orders. A node keeps no
// recovery state: every step is an ordinary log entry or map change, so the command can be
// repeated.
//
// Nothing here needs cluster version 2. A cluster without a majority cannot be upgraded.
#ifndef METARING_KVNODE_SERVER_MEMBER_FORCED_RECOVERY_H_
#define METARING_KVNODE_SERVER_MEMBER_FORCED_RECOVERY_H_

#include "kvnode/client/recovery.h"
#include "kvnode/server/member/member.h"

namespace metaring::server {

// Both wait for the engine's loop.

// One page of the node's replicas, starting at `first`.
Result<client::ReplicaList> ListReplicas(Member& member, GroupId first);

// Errors: kInvalidArgument for an unknown node or group; kConflict if a lost node is alive, or if a
// slot is to be forced before the lost nodes are fenced; those of MapKeeper::Change.
Result<client::RecoveryResult> RunRecoveryStep(Member& member, const client::RecoveryStep& step,
                                               Member::TimePoint deadline);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_FORCED_RECOVERY_H_
