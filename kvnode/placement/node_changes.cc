// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/node_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/placement/allocation.h"

namespace metaring::placement {
namespace {

// Null if the node is unknown or removed.
ClusterNode* FindMember(ClusterMap& map, NodeId id) {
  const auto found = std::ranges::find(map.nodes, id, &ClusterNode::id);
  return found == map.nodes.end() || found->state == NodeState::kRemoved ? nullptr : &*found;
}

bool WasRemoved(const ClusterMap& map, NodeId id) {
  const ClusterNode* const node = FindNode(map, id);
  return node != nullptr && node->state == NodeState::kRemoved;
}

Result<ClusterNode*> RequireMember(ClusterMap& map, NodeId id) {
  if (ClusterNode* const node = FindMember(map, id)) return node;
  if (WasRemoved(map, id)) {
    return Fail(ErrorCode::kConflict,
                fmt::format("node {} has been removed; to use its machine again, start kvnode with "
                            "a new node.id and an empty data directory, then run `kvctl cluster "
                            "add`",
                            id.value()));
  }
  return Fail(ErrorCode::kNotFound,
              fmt::format("node {} does not exist; `kvctl status` lists the nodes", id.value()));
}

// Call it before the node stops taking tokens.
void RememberTokens(const ClusterMap& map, ClusterNode& node) {
  if (!node.TakesTokens()) return;
  node.former_slots.clear();
  for (const Token& token : map.tokens) {
    if (token.node == node.id) node.former_slots.push_back(token.slot);
  }
}

void GiveTokens(ClusterMap& map, const std::vector<SlotId>& slots, NodeId to) {
  for (const SlotId slot : slots) {
    const auto token = std::ranges::lower_bound(map.tokens, slot, {}, &Token::slot);
    if (token != map.tokens.end() && token->slot == slot) token->node = to;
  }
}

void RestoreTokens(ClusterMap& map, ClusterNode& node) {
  if (node.TakesTokens()) GiveTokens(map, node.former_slots, node.id);
  if (node.IsActive()) node.former_slots.clear();
}

// `map` is the map after `action`.
Status CheckEnoughNodes(const ClusterMap& map, const std::string& action, Force force) {
  const auto left = std::ranges::count_if(map.nodes, &ClusterNode::TakesTokens);
  if (left == 0) {
    return Fail(ErrorCode::kConflict,
                fmt::format("cannot {}: no node would be left to hold data", action));
  }
  for (const KeyspaceInfo& keyspace : map.keyspaces) {
    if (force == Force::kYes || keyspace.options.replicas <= left) continue;
    return Fail(
        ErrorCode::kConflict,
        fmt::format("cannot {}: keyspace \"{}\" has {} replicas, but only {} node{} would "
                    "be left to hold them; add a node first, or accept fewer replicas with "
                    "--force",
                    action, keyspace.name, keyspace.options.replicas, left, left == 1 ? "" : "s"));
  }
  return {};
}

Result<bool> Commit(ClusterMap& map, ClusterMap&& edited) {
  edited.tokens = AllocateTokens(edited);
  RETURN_IF_ERROR(ValidateMap(edited));
  map = std::move(edited);
  return true;
}

}  // namespace

Result<bool> BeginRemoval(ClusterMap& map, NodeId id, Force force) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "removing a node"));
  if (WasRemoved(map, id)) return false;
  ClusterMap edited = map;
  ASSIGN_OR_RETURN(ClusterNode* const node, RequireMember(edited, id));
  if (node->state == NodeState::kLeaving) return false;
  const bool had_tokens = node->TakesTokens();
  RememberTokens(edited, *node);
  node->state = NodeState::kLeaving;
  if (node->weight > 0) {
    RETURN_IF_ERROR(CheckEnoughNodes(edited, fmt::format("remove node {}", id.value()), force));
  }
  if (had_tokens) return Commit(map, std::move(edited));
  map = std::move(edited);
  return true;
}

Result<bool> CancelRemoval(ClusterMap& map, NodeId id) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "cancelling a removal"));
  ClusterMap edited = map;
  ASSIGN_OR_RETURN(ClusterNode* const node, RequireMember(edited, id));
  if (node->state != NodeState::kLeaving) return false;
  node->state = NodeState::kUp;
  RestoreTokens(edited, *node);
  return Commit(map, std::move(edited));
}

Result<bool> ReplaceNode(ClusterMap& map, NodeId id, ClusterNode successor) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "replacing a node"));
  if (successor.id == id) {
    return Fail(ErrorCode::kConflict,
                fmt::format("node {} cannot replace itself; give the new node another node.id",
                            id.value()));
  }
  if (FindNode(map, successor.id) != nullptr) {
    RETURN_IF_ERROR(RequireMember(map, successor.id));
    return BeginRemoval(map, id, Force::kNo);
  }
  ClusterMap edited = map;
  ASSIGN_OR_RETURN(ClusterNode* const node, RequireMember(edited, id));
  RememberTokens(edited, *node);
  node->state = NodeState::kLeaving;
  successor.weight = node->weight;
  if (successor.TakesTokens()) GiveTokens(edited, node->former_slots, successor.id);
  edited.nodes.push_back(std::move(successor));
  return Commit(map, std::move(edited));
}

Result<bool> UpdateNode(ClusterMap& map, const NodeUpdate& update) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "changing a node"));
  ClusterMap edited = map;
  ASSIGN_OR_RETURN(ClusterNode* const node, RequireMember(edited, update.node));
  const ClusterNode before = *node;
  node->weight = update.weight.value_or(node->weight);
  node->rack = update.rack.value_or(node->rack);
  if (*node == before) return false;
  if (before.TakesTokens() && !node->TakesTokens()) {
    RETURN_IF_ERROR(CheckEnoughNodes(
        edited, fmt::format("set the weight of node {} to 0", node->id.value()), update.force));
  }
  return Commit(map, std::move(edited));
}

Result<bool> UpdatePolicy(ClusterMap& map, const PolicyUpdate& update, int64_t now_ms) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "changing a cluster setting"));
  ClusterPolicy policy = map.policy;
  if (const auto ms = update.heal_after_ms) {
    if (*ms != 0 && (*ms < kHealAfterMsMin || *ms > kDurationMsMax)) {
      return Fail(ErrorCode::kInvalidArgument, "heal-after must be off, or between 5s and 365d");
    }
    policy.heal_after_ms = *ms;
  }
  if (const auto ms = update.maintenance_ms) {
    if (*ms > kDurationMsMax) {
      return Fail(ErrorCode::kInvalidArgument, "maintenance can last at most 365d");
    }
    policy.maintenance_until_ms = *ms < 0 ? ClusterPolicy::kUntilEnded : *ms + now_ms;
    if (*ms == 0) policy.maintenance_until_ms = 0;
  }
  if (const auto rate = update.move_bytes_per_second) {
    if (*rate != 0 && *rate < kMoveBytesPerSecondMin) {
      return Fail(ErrorCode::kInvalidArgument, "move-rate must be off, or at least 1M per second");
    }
    policy.move_bytes_per_second = *rate;
  }
  return std::exchange(map.policy, policy) != policy;
}

void MarkOut(ClusterMap& map, const std::vector<NodeId>& ids) {
  for (const NodeId id : ids) {
    ClusterNode* const node = FindMember(map, id);
    if (node == nullptr) continue;
    RememberTokens(map, *node);
    node->out = true;
  }
  if (!ids.empty()) map.tokens = AllocateTokens(map);
}

void MarkIn(ClusterMap& map, const std::vector<NodeId>& ids) {
  for (const NodeId id : ids) {
    ClusterNode* const node = FindMember(map, id);
    if (node == nullptr) continue;
    node->out = false;
    RestoreTokens(map, *node);
  }
  if (!ids.empty()) map.tokens = AllocateTokens(map);
}

void MarkUp(ClusterMap& map, const std::vector<NodeId>& ids) {
  for (const NodeId id : ids) {
    ClusterNode* const node = FindMember(map, id);
    if (node != nullptr && node->state == NodeState::kJoining) node->state = NodeState::kUp;
  }
}

void MarkRemoved(ClusterMap& map, const std::vector<NodeId>& ids) {
  bool had_tokens = false;
  for (const NodeId id : ids) {
    ClusterNode* const node = FindMember(map, id);
    if (node == nullptr) continue;
    had_tokens = had_tokens || node->TakesTokens();
    node->state = NodeState::kRemoved;
    node->out = false;
    node->former_slots.clear();
    std::erase(map.full_nodes, id);
  }
  if (had_tokens) map.tokens = AllocateTokens(map);
}

}  // namespace metaring::placement
