// SPDX-License-Identifier: Apache-2.0
//
// Collects what `kvctl doctor` needs to know about snapshots. It lists those of every strong
// keyspace, and then asks for usage, which involves every slot, only where there are any.
#ifndef METARING_KVNODE_CTL_OBSERVE_ASK_SNAPSHOTS_H_
#define METARING_KVNODE_CTL_OBSERVE_ASK_SNAPSHOTS_H_

#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/findings/snapshot_findings.h"

namespace metaring::ctl {

// Takes at most twice kAskNodeMax. Empty below cluster version 3, and if no node has given its
// status, which needs an admin certificate.
std::vector<findings::SnapshotFacts> AskSnapshots(const client::RemoteOptions& options,
                                                  const client::ClusterMap& map,
                                                  const std::vector<findings::NodeFacts>& nodes);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_ASK_SNAPSHOTS_H_
