// SPDX-License-Identifier: Apache-2.0
//
// The cluster takes a node that is cut off for dead, and removes it without a handover. If clients
// still reach that node, it goes on acknowledging writes that are then lost.
#ifndef METARING_KVNODE_CTL_CLUSTER_REMOVAL_CHECK_H_
#define METARING_KVNODE_CTL_CLUSTER_REMOVAL_CHECK_H_

#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::ctl {

// kConflict: one of `leaving` answers this program, serves an eventual or a dropped keyspace, and
// cannot learn of its removal. The check makes the others fetch the current map.
Status RefuseCutOffNodes(const client::RemoteOptions& options, const client::ClusterMap& map,
                         const std::vector<NodeId>& leaving);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_REMOVAL_CHECK_H_
