// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/fence.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/placement/allocation.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/node_changes.h"

namespace metaring::placement {

Result<bool> FenceLost(ClusterMap& map, const std::vector<NodeId>& lost) {
  bool any = lost.empty();
  for (const NodeId id : lost) {
    const ClusterNode* const node = FindNode(map, id);
    if (node == nullptr) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("node {} is not in the cluster map", id.value()));
    }
    any = any || node->state != NodeState::kRemoved;
  }
  if (!any) return false;
  const auto holders = std::ranges::count_if(map.nodes, [&](const ClusterNode& node) {
    return node.weight > 0 && node.state < NodeState::kLeaving &&
           std::count(lost.begin(), lost.end(), node.id) == 0;
  });
  const bool are_too_few = std::ranges::any_of(map.keyspaces, [&](const KeyspaceInfo& keyspace) {
    return keyspace.options.replicas > holders;
  });
  // Without the map's majority nobody can cancel a removal or raise a weight, so do it here.
  for (ClusterNode& node : map.nodes) {
    if (node.state == NodeState::kRemoved || std::count(lost.begin(), lost.end(), node.id) > 0) {
      continue;
    }
    node.out = false;
    if (are_too_few && node.state == NodeState::kLeaving) node.state = NodeState::kUp;
    if (holders > 0) continue;
    node.state = NodeState::kUp;
    if (node.weight == 0) node.weight = kWeightDefault;
  }
  MarkRemoved(map, lost);
  map.tokens = AllocateTokens(map);
  for (ReplicaClass& each : map.classes) each.founded = true;
  map.epoch += kFenceEpochSkip;
  map.keyspace_id_next = KeyspaceId(map.keyspace_id_next.value() + kFenceKeyspaceIdSkip);
  if (map.version >= kClusterVersion2) map.class_id_next += kFenceClassIdSkip;
  if (map.version >= kClusterVersion2) map.recovery_epoch = map.epoch;
  return true;
}

}  // namespace metaring::placement
