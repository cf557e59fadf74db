// SPDX-License-Identifier: Apache-2.0
//
// What `kvctl status` shows about eventual keyspaces.
#ifndef METARING_KVNODE_CTL_CLUSTER_EVENTUAL_STATUS_H_
#define METARING_KVNODE_CTL_CLUSTER_EVENTUAL_STATUS_H_

#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::ctl {

// The hint backlog, the time of the last agreement and a move in progress, over all nodes that
// answered. Empty if none of them reports an eventual keyspace.
std::string EventualLines(const client::ClusterMap& map,
                          const std::vector<findings::NodeFacts>& nodes);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_EVENTUAL_STATUS_H_
