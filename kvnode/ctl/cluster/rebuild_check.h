// SPDX-License-Identifier: Apache-2.0
//
// Finds the replicas that running nodes still have to rebuild, as after a lost disk. The leader of
// the map cannot tell: such a node keeps its place in every group, and sends no report until it is
// readmitted.
#ifndef METARING_KVNODE_CTL_CLUSTER_REBUILD_CHECK_H_
#define METARING_KVNODE_CTL_CLUSTER_REBUILD_CHECK_H_

#include <cstdint>
#include <set>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::ctl {

class RebuildCheck {
 public:
  // The replicas that are left. A node that is still starting counts as one. It asks the nodes that
  // had some left at the last call or, if there were none, all that are not out.
  uint64_t Count(const client::RemoteOptions& options, const client::ClusterMap& map);
  // The nodes that could not be asked.
  const std::set<NodeId>& unchecked() const { return unchecked_; }

 private:
  std::set<NodeId> rebuilding_;
  std::set<NodeId> unchecked_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_REBUILD_CHECK_H_
