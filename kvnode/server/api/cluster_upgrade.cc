// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/cluster_upgrade.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <string>
#include <thread>
#include <vector>

#include "kvnode/base/logging.h"

namespace metaring::server {
namespace {

constexpr std::chrono::seconds kVersionAnswerWithin{3};
constexpr size_t kVersionQueriesMax = 16;  // at a time
constexpr size_t kUnreadyNamedMax = 8;     // in the error message

Result<uint32_t> AskVersion(Member& member, const placement::ClusterNode& node,
                            Member::TimePoint deadline) {
  if (node.id == NodeId(member.identity().node_id)) return placement::kClusterVersionMax;
  ASSIGN_OR_RETURN(const client::Endpoint endpoint, client::ParseEndpoint(node.peer_address));
  ASSIGN_OR_RETURN(const auto peer, member.NewcomerAt(endpoint, node.name));
  deadline = std::min(deadline, std::chrono::steady_clock::now() + kVersionAnswerWithin);
  ASSIGN_OR_RETURN(const cluster::NewcomerIdentity identity, peer->Identify(deadline));
  if (identity.node == node.id) return identity.version_max;
  return Fail(ErrorCode::kUnavailable,
              fmt::format("node {} listens at its address", identity.node.value()));
}

// In the order of `nodes`.
std::vector<Result<uint32_t>> AskVersions(Member& member,
                                          const std::vector<placement::ClusterNode>& nodes,
                                          Member::TimePoint deadline) {
  std::vector<Result<uint32_t>> versions(nodes.size());
  std::atomic<size_t> next{0};
  const auto work = [&] {
    for (size_t i = next++; i < nodes.size(); i = next++) {
      versions[i] = AskVersion(member, nodes[i], deadline);
    }
  };
  std::vector<std::thread> threads(std::min(nodes.size(), kVersionQueriesMax));
  for (std::thread& thread : threads) thread = std::thread(work);
  for (std::thread& thread : threads) thread.join();
  return versions;
}

Status CheckReady(Member& member, std::vector<placement::ClusterNode> nodes, uint32_t version,
                  const std::set<NodeId>& without, Member::TimePoint deadline) {
  std::erase_if(nodes,
                [](const auto& node) { return node.state == placement::NodeState::kRemoved; });
  const std::vector<Result<uint32_t>> versions = AskVersions(member, nodes, deadline);
  std::vector<std::string> reasons;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const uint64_t id = nodes[i].id.value();
    if (versions[i] && *versions[i] < version) {
      reasons.push_back(fmt::format("node {} supports only version {}", id, *versions[i]));
    } else if (!versions[i] && !without.contains(nodes[i].id)) {
      reasons.push_back(fmt::format("node {} is unreachable ({})", id,
                                    Escaped(versions[i].error().message, 200)));
    }
  }
  if (reasons.empty()) return {};
  if (reasons.size() > kUnreadyNamedMax) {
    const size_t more = reasons.size() - kUnreadyNamedMax;
    reasons.resize(kUnreadyNamedMax);
    reasons.push_back(fmt::format("{} more nodes are not ready", more));
  }
  return Fail(ErrorCode::kConflict,
              fmt::format("cannot upgrade to cluster version {}: {}; upgrade and start every node, "
                          "or name nodes that are lost with --without",
                          version, fmt::join(reasons, ", ")));
}

}  // namespace

Result<uint32_t> SupportedVersion(int32_t requested) {
  const auto version = static_cast<uint32_t>(requested);
  if (requested >= 1 && version <= placement::kClusterVersionMax) return version;
  return Fail(ErrorCode::kUnsupported,
              fmt::format("cluster version {} was requested, but this node supports versions 1 to "
                          "{}; a higher one needs a newer kvnode",
                          requested, placement::kClusterVersionMax));
}

Status UpgradeCluster(Member& member, uint32_t version, const std::set<NodeId>& without,
                      Member::TimePoint deadline) {
  placement::ClusterMap checked;
  RETURN_IF_ERROR(member.keeper().Change(
      [&](const cluster::ClusterState& state) {
        checked = state.map;
        return false;
      },
      deadline));
  for (const NodeId node : without) {
    if (FindNode(checked, node) != nullptr) continue;
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("without: the cluster has no node {}", node.value()));
  }
  if (checked.version >= version) return {};
  RETURN_IF_ERROR(CheckReady(member, checked.nodes, version, without, deadline));
  RETURN_IF_ERROR(member.keeper().Change(
      [&](cluster::ClusterState& state) -> Result<bool> {
        if (state.map.version >= version) return false;
        if (state.map.nodes != checked.nodes) {
          return Fail(ErrorCode::kConflict,
                      "the cluster's nodes changed while their versions were checked; try again");
        }
        state.map.version = version;
        return true;
      },
      deadline));
  LogInfo("cluster", "raised the cluster version from {} to {}", checked.version, version);
  return {};
}

}  // namespace metaring::server
