// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/readmission.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>
#include <vector>

namespace metaring::cluster {
namespace {

// Whether it is down, or may lack writes that it has acknowledged.
bool MayLackData(const placement::ClusterMap& map, const placement::ClusterNode& node,
                 const PeerState& state) {
  if (state.IsSuspect()) return !node.out;
  const NodeReport& report = state.report;
  if (report.damaged > 0) return true;
  // Nodes send no reports at version 1.
  if (node.directory_since == 0 || map.version < placement::kClusterVersion2) return false;
  if (report.map_epoch < node.directory_since || report.incoming > 0) return true;
  return !map.eventual.current.replicas.empty() &&
         (report.eventual.map_epoch < node.directory_since || report.eventual.moving > 0);
}

}  // namespace

Status CheckOldDirectoryIsSpare(const placement::ClusterMap& map, NodeId node,
                                std::span<const PeerState> nodes) {
  std::vector<std::string> lacking;
  for (const PeerState& state : nodes) {
    const placement::ClusterNode* const other = FindNode(map, state.node);
    if (other == nullptr || other->id == node) continue;
    if (!MayLackData(map, *other, state)) continue;
    lacking.push_back(fmt::format("node {} is {}", other->id.value(),
                                  state.IsSuspect() ? "down" : "being rebuilt"));
  }
  for (const placement::KeyspaceInfo& keyspace : map.keyspaces) {
    const size_t majority = std::min<size_t>(keyspace.options.replicas, nodes.size()) / 2 + 1;
    if (lacking.size() + 1 < majority) continue;
    if (majority == 1) {
      return Fail(ErrorCode::kConflict,
                  fmt::format("keyspace \"{}\" has only one replica", keyspace.name));
    }
    lacking.resize(majority - 1);
    return Fail(ErrorCode::kConflict,
                fmt::format("keyspace \"{}\" has {} replicas and {}", keyspace.name,
                            keyspace.options.replicas, fmt::join(lacking, " and ")));
  }
  return {};
}

}  // namespace metaring::cluster
