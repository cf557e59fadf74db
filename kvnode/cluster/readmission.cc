// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/readmission.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/placement/eventual_move.h"

namespace metaring::cluster {
namespace {

// Whether a running node may lack data that the map assigns to it. Nodes send no reports at cluster
// version 1.
bool IsBeingFilled(const placement::ClusterMap& map, const NodeReport& report) {
  if (map.version < placement::kClusterVersion2) return false;
  // Every node reports a class that is being founded as one incoming replica. Its founders already
  // vote, and the founding may wait for the empty node.
  const auto founding = std::ranges::count(map.classes, false, &placement::ReplicaClass::founded);
  const bool has_incoming = std::cmp_greater(report.incoming, founding);
  if (report.map_epoch < map.epoch || has_incoming || report.damaged > 0) return true;
  return !map.eventual.current.replicas.empty() &&
         (report.eventual.map_epoch < map.epoch || report.eventual.moving > 0);
}

// One clause for each other node that may lack acknowledged writes.
std::vector<std::string> UnreliableNodes(const placement::ClusterMap& map, NodeId node,
                                         std::span<const PeerState> nodes, bool is_placed) {
  std::vector<std::string> clauses;
  for (const PeerState& state : nodes) {
    const placement::ClusterNode* const other = FindNode(map, state.node);
    if (other == nullptr || other->id == node || (other->out && is_placed)) continue;
    if (state.IsSuspect()) {
      clauses.push_back(fmt::format("node {} is down", other->id.value()));
    } else if (IsBeingFilled(map, state.report)) {
      clauses.push_back(fmt::format("node {} is still receiving data", other->id.value()));
    }
  }
  return clauses;
}

// Whether its data may still have fewer replicas than its options say, which no report shows.
bool IsChangingReplicas(const placement::ClusterMap& map, const placement::KeyspaceInfo& keyspace,
                        bool is_eventual_settled) {
  if (keyspace.options.IsEventual()) return !is_eventual_settled;
  return std::ranges::any_of(map.classes, [&](const placement::ReplicaClass& each) {
    return each.splitting && each.keyspace == keyspace.id;
  });
}

}  // namespace

Status CheckOldDirectoryIsSpare(const placement::ClusterMap& map, NodeId node,
                                std::span<const PeerState> nodes, bool is_placed) {
  const std::vector<std::string> unreliable = UnreliableNodes(map, node, nodes, is_placed);
  const bool is_eventual_settled = placement::IsEventualSettled(map);
  for (const placement::KeyspaceInfo& keyspace : map.keyspaces) {
    const auto needed_because = [&](const std::string& reason) {
      return Fail(ErrorCode::kConflict, fmt::format("keyspace \"{}\" {}", keyspace.name, reason));
    };
    // A write is on a majority of the replicas, which may be this node and so many others.
    const size_t others = std::min<size_t>(keyspace.options.replicas, nodes.size()) / 2;
    if (others == 0) return needed_because("has only one replica");
    if (keyspace.options.IsEventual() &&
        keyspace.options.consistency == placement::Consistency::kOne) {
      return needed_because("is written at level one");
    }
    if (IsChangingReplicas(map, keyspace, is_eventual_settled)) return needed_because("is moving");
    if (unreliable.size() < others) continue;
    return needed_because(fmt::format("has {} replicas and {}", keyspace.options.replicas,
                                      fmt::join(std::span(unreliable).first(others), " and ")));
  }
  return {};
}

}  // namespace metaring::cluster
