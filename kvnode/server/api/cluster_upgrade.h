// SPDX-License-Identifier: Apache-2.0
//
// Raising the cluster version (placement/cluster_version.h). The leader of the cluster map asks
// every node which version it supports, and then changes the map. It asks anew, because a node may
// have been rolled back since it last reported. A node that is rolled back after it has answered is
// refused by its peers until it runs a supported release again.
#ifndef METARING_KVNODE_SERVER_API_CLUSTER_UPGRADE_H_
#define METARING_KVNODE_SERVER_API_CLUSTER_UPGRADE_H_

#include <cstdint>
#include <set>

#include "kvnode/server/member/member.h"

namespace metaring::server {

// The version that a request names. kUnsupported unless this build supports it.
Result<uint32_t> SupportedVersion(int32_t requested);

// Blocks until the cluster is at `version` or later. The nodes in `without` need not answer.
// kConflict names nodes that are not ready, and nothing was changed. kInvalidArgument: `without`
// names an unknown node. Other errors as MapKeeper::Change.
Status UpgradeCluster(Member& member, uint32_t version, const std::set<NodeId>& without,
                      Member::TimePoint deadline);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_CLUSTER_UPGRADE_H_
