// SPDX-License-Identifier: Apache-2.0
//
// Finds the replicas that running nodes still have to rebuild, as after a lost disk. The leader of
// the map cannot tell: such a node keeps its place in every group, and sends no report until it is
// readmitted.
#ifndef METARING_KVNODE_CTL_CLUSTER_REBUILD_CHECK_H_
#define METARING_KVNODE_CTL_CLUSTER_REBUILD_CHECK_H_

#include <cstdint>
#include <set>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::ctl {

// What to do about a node that does not answer, is not out, and was not seen to rebuild.
enum class Unreachable : uint8_t { kSkip, kAwait };

class RebuildCheck {
 public:
  explicit RebuildCheck(Unreachable unreachable) : unreachable_(unreachable) {}

  // Records which nodes are empty or rebuilding now, so that they count even if they stop later.
  void Observe(const client::RemoteOptions& options, const client::ClusterMap& map);
  // The replicas that are left on the nodes that are not out. A node counts as one while it is
  // starting, and if it stops answering before it has finished. 0 is always the result of asking
  // all of them. kConflict: a node has become a member of another cluster.
  Result<uint64_t> Count(const client::RemoteOptions& options, const client::ClusterMap& map);

  const std::set<NodeId>& rebuilding() const { return rebuilding_; }
  // The nodes that were skipped.
  const std::set<NodeId>& unchecked() const { return unchecked_; }

 private:
  Result<uint64_t> Ask(const client::RemoteOptions& options, const client::ClusterMap& map,
                       const std::vector<client::ClusterNode>& nodes);

  const Unreachable unreachable_;
  std::set<NodeId> rebuilding_;
  std::set<NodeId> unchecked_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_REBUILD_CHECK_H_
