// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/cluster_nodes.h"

#include <fmt/format.h>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"

namespace metaring::ctl {

Result<ClusterNodes> ClusterNodes::Of(client::RemoteCluster& cluster) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  ClusterNodes all;
  all.options_ = cluster.options();
  ASSIGN_OR_RETURN(all.map_, client::RemoteAdmin(cluster).GetClusterMap(cluster.DefaultDeadline()));
  all.nodes_ = NodesOf(all.map_);
  // Their replicas have been rebuilt on other nodes.
  std::erase_if(all.nodes_, [](const client::ClusterNode& node) { return node.out; });
  return all;
}

void ClusterNodes::Ask(
    const std::function<bool(size_t index)>& wanted,
    const std::function<Status(size_t index, client::RemoteCluster& node)>& ask) {
  std::vector<size_t> places;
  std::vector<client::ClusterNode> asked;
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (failures_.contains(nodes_[i].id) || !wanted(i)) continue;
    places.push_back(i);
    asked.push_back(nodes_[i]);
  }
  const auto outcomes = AskNodes(options_, map_, asked, [&](size_t i, client::RemoteCluster& node) {
    return ask(places[i], node);
  });
  for (size_t i = 0; i < asked.size(); ++i) {
    if (!outcomes[i]) failures_.emplace(asked[i].id, outcomes[i].error());
  }
}

CopiesByGroup ClusterNodes::ListCopies() {
  std::vector<std::vector<client::HeldCopy>> lists(nodes_.size());
  Ask([](size_t) { return true; },
      [&](size_t i, client::RemoteCluster& node) -> Status {
        ASSIGN_OR_RETURN(lists[i], client::RemoteRepair(node).ListCopies());
        return {};
      });
  CopiesByGroup copies;
  for (size_t i = 0; i < nodes_.size(); ++i) {
    for (const client::HeldCopy& copy : lists[i]) copies[copy.group][nodes_[i].id] = copy;
  }
  return copies;
}

Result<std::unique_ptr<client::RemoteCluster>> ClusterNodes::Connect(NodeId node) const {
  for (const client::ClusterNode& each : nodes_) {
    if (each.id != node) continue;
    ASSIGN_OR_RETURN(const client::RemoteOptions options, OptionsOfNode(options_, map_, each));
    return client::RemoteCluster::Open(options);
  }
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("the cluster has no node {}; `kvctl status` lists its nodes", node.value()));
}

std::string GroupName(uint32_t group) {
  if (group == 0) return "group 0x0 (cluster map)";
  return fmt::format("group {:#x} (slot {})", group, SlotOfGroup(group));
}

}  // namespace metaring::ctl
