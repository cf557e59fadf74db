// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/removal_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>

#include "kvnode/ctl/cluster/ask_nodes.h"

namespace metaring::ctl {
namespace {

// Those of `nodes` that answer, may lose writes, and neither know that they are leaving nor can
// confirm their map with its leader.
std::vector<client::ClusterNode> CutOffAmong(const client::RemoteOptions& options,
                                             const client::ClusterMap& map,
                                             const std::vector<client::KeyspaceInfo>& current,
                                             const std::vector<client::ClusterNode>& nodes) {
  // Raft protects the other keyspaces.
  const auto is_unprotected = [&](const client::KeyspaceInfo& keyspace) {
    return keyspace.options.IsEventual() ||
           std::ranges::count(current, keyspace.id, &client::KeyspaceInfo::id) == 0;
  };
  std::vector<uint8_t> is_cut_off(nodes.size());
  AskNodes(options, map, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
    client::RemoteAdmin admin(node);
    ASSIGN_OR_RETURN(const client::ClusterMap own, admin.GetClusterMap(node.DefaultDeadline()));
    const client::ClusterNode* const self = FindNode(own, nodes[i].id);
    if (self != nullptr && self->state >= placement::NodeState::kLeaving) return {};
    if (std::ranges::any_of(own.keyspaces, is_unprotected) &&
        !admin.ListKeyspaces(node.DefaultDeadline())) {
      is_cut_off[i] = 1;
    }
    return {};
  });
  std::vector<client::ClusterNode> found;
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (is_cut_off[i] != 0) found.push_back(nodes[i]);
  }
  return found;
}

}  // namespace

Status RefuseCutOffNodes(const client::RemoteOptions& options, const client::ClusterMap& map,
                         const std::vector<NodeId>& leaving) {
  ASSIGN_OR_RETURN(const client::RemoteOptions any, OptionsOfMap(options, map));
  ASSIGN_OR_RETURN(const auto cluster, client::RemoteCluster::Open(any));
  ASSIGN_OR_RETURN(const auto current,
                   client::RemoteAdmin(*cluster).ListKeyspaces(cluster->DefaultDeadline()));
  std::vector<client::ClusterNode> nodes = NodesOf(map);
  std::erase_if(nodes, [&](const auto& node) { return std::ranges::count(leaving, node.id) == 0; });
  // A node that has just started, or is overloaded, fails only for a moment.
  constexpr int kRounds = 4;
  for (int round = 0; round < kRounds; ++round) {
    nodes = CutOffAmong(options, map, current, nodes);
    if (nodes.empty()) return {};
  }
  return Fail(ErrorCode::kConflict,
              fmt::format("node {} is running but cut off from the cluster, so writes that it "
                          "accepts would be lost; repair the network, or stop that node",
                          nodes.front().id.value()));
}

}  // namespace metaring::ctl
