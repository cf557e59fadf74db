// SPDX-License-Identifier: Apache-2.0
//
// ClusterNodes: the members of a cluster, for commands that work through them.
#ifndef METARING_KVNODE_CTL_CLUSTER_CLUSTER_NODES_H_
#define METARING_KVNODE_CTL_CLUSTER_CLUSTER_NODES_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/remote/remote_repair.h"

namespace metaring::ctl {

// The diverged and incomplete replicas, by group and node.
using CopiesByGroup = std::map<uint32_t, std::map<NodeId, client::HeldCopy>>;

// One caller.
class ClusterNodes {
 public:
  static Result<ClusterNodes> Of(client::RemoteCluster& cluster);

  const client::ClusterMap& map() const { return map_; }
  const std::vector<client::ClusterNode>& nodes() const { return nodes_; }
  // Why each node failed that Ask could not reach; it is not asked again.
  const std::map<NodeId, Error>& failures() const { return failures_; }

  // Calls `ask` for each node that `wanted` accepts, several at a time on threads of its own.
  // `index` is the node's place in nodes().
  void Ask(const std::function<bool(size_t index)>& wanted,
           const std::function<Status(size_t index, client::RemoteCluster& node)>& ask);
  CopiesByGroup ListCopies();
  // kInvalidArgument: the cluster has no such node.
  Result<std::unique_ptr<client::RemoteCluster>> Connect(NodeId node) const;

 private:
  client::RemoteOptions options_;
  client::ClusterMap map_;
  std::vector<client::ClusterNode> nodes_;
  std::map<NodeId, Error> failures_;
};

// "group 0x30002 (slot 2)", as the nodes' logs name it.
std::string GroupName(uint32_t group);
constexpr uint32_t SlotOfGroup(uint32_t group) {
  return group & 0xffff;
}

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_CLUSTER_NODES_H_
