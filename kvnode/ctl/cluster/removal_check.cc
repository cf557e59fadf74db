// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/removal_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <thread>

#include "kvnode/ctl/cluster/ask_nodes.h"

namespace metaring::ctl {
namespace {

struct OwnView {
  client::NodeStatus status;
  std::vector<client::KeyspaceInfo> keyspaces;
};

// Of the leader of the map and of `wanted`, as far as they answer.
std::vector<OwnView> AskForOwnViews(const client::RemoteOptions& options,
                                    const client::ClusterMap& map,
                                    const std::vector<NodeId>& wanted) {
  const std::vector<client::ClusterNode> nodes = NodesOf(map);
  std::vector<std::optional<OwnView>> answers(nodes.size());
  AskNodes(options, map, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
    client::RemoteAdmin admin(node);
    ASSIGN_OR_RETURN(client::NodeStatus status, admin.GetNodeStatus(node.DefaultDeadline()));
    if (!status.leads_map && std::ranges::count(wanted, status.node) == 0) return {};
    ASSIGN_OR_RETURN(client::ClusterMap own, admin.GetClusterMap(node.DefaultDeadline()));
    answers[i] = OwnView{std::move(status), std::move(own.keyspaces)};
    return {};
  });
  std::vector<OwnView> views;
  for (std::optional<OwnView>& answer : answers) {
    if (answer) views.push_back(*std::move(answer));
  }
  return views;
}

bool MayLoseWrites(const OwnView& node, const OwnView& leader) {
  const auto is_missed = [&](const client::PeerView& peer) {
    return peer.node == node.status.node && peer.liveness != client::Liveness::kAlive;
  };
  // Raft protects the other keyspaces.
  const auto is_unprotected = [&](const client::KeyspaceInfo& keyspace) {
    return keyspace.options.IsEventual() ||
           std::ranges::count(leader.keyspaces, keyspace.id, &client::KeyspaceInfo::id) == 0;
  };
  return std::ranges::any_of(leader.status.peers, is_missed) &&
         std::ranges::any_of(node.keyspaces, is_unprotected);
}

std::vector<NodeId> CutOffAmong(const std::vector<OwnView>& views) {
  const auto leader =
      std::ranges::find_if(views, [](const OwnView& view) { return view.status.leads_map; });
  if (leader == views.end()) return {};
  std::vector<NodeId> nodes;
  for (const OwnView& view : views) {
    if (MayLoseWrites(view, *leader)) nodes.push_back(view.status.node);
  }
  return nodes;
}

}  // namespace

Status RefuseCutOffNodes(const client::RemoteOptions& options, const client::ClusterMap& map,
                         std::vector<NodeId> leaving) {
  // A node that has just started, or is overloaded, is missed only for a moment.
  constexpr std::chrono::seconds kMissedFor{10};
  const auto end = std::chrono::steady_clock::now() + kMissedFor;
  for (; std::chrono::steady_clock::now() < end;
       std::this_thread::sleep_for(std::chrono::seconds(1))) {
    leaving = CutOffAmong(AskForOwnViews(options, map, leaving));
    if (leaving.empty()) return {};
  }
  return Fail(ErrorCode::kConflict,
              fmt::format("nothing was changed: node {} is running but cut off from the cluster, "
                          "so writes that it accepts would be lost; repair the network, or stop "
                          "that node first",
                          leaving.front().value()));
}

}  // namespace metaring::ctl
