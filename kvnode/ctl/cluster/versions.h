// SPDX-License-Identifier: Apache-2.0
//
// The cluster version and each node's version, as `kvctl status` and `kvctl cluster upgrade` show
// them.
#ifndef METARING_KVNODE_CTL_CLUSTER_VERSIONS_H_
#define METARING_KVNODE_CTL_CLUSTER_VERSIONS_H_

#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::ctl {

// One line for the cluster, and one for each set of nodes that run the same release:
//   version    cluster version 1
//   version    kvnode 0.1.0, supports cluster version 1: nodes 1-3, 7
std::string VersionLines(const client::ClusterMap& map,
                         const std::vector<findings::NodeFacts>& nodes);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_VERSIONS_H_
