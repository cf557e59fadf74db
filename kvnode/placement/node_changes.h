// SPDX-License-Identifier: Apache-2.0
//
// The changes that operators and the controller make to the nodes of a cluster map.
//
//     joining --> up --> leaving --> removed        up <--> out
//                  ^--cancel--'
//
// Each function edits a valid map and reallocates its tokens. The leader of the map applies it to
// the stored map. kvctl applies it to a copy, to show what would move. All need cluster version 2.
#ifndef METARING_KVNODE_PLACEMENT_NODE_CHANGES_H_
#define METARING_KVNODE_PLACEMENT_NODE_CHANGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

inline constexpr int64_t kHealAfterMsMin = 5'000;
inline constexpr int64_t kDurationMsMax = int64_t{365} * 24 * 3'600'000;
inline constexpr int64_t kMoveBytesPerSecondMin = 1 << 20;

// kYes allows a change that leaves fewer nodes than a keyspace has replicas.
enum class Force : bool { kNo, kYes };

struct NodeUpdate {
  NodeId node;
  std::optional<uint32_t> weight{};
  std::optional<std::string> rack{};
  Force force = Force::kNo;
};

struct PolicyUpdate {
  std::optional<int64_t> heal_after_ms{};
  std::optional<int64_t> maintenance_ms{};  // from now; 0: end it; negative: until it is ended
  std::optional<int64_t> move_bytes_per_second{};
};

// Operators' changes. Each returns whether the map changed, so each can be repeated, and leaves the
// map unchanged on an error: kUnsupported below cluster version 2, kNotFound for an unknown node,
// kConflict if the state of the cluster forbids the change, kInvalidArgument for a value.

// The node becomes leaving and gives up its tokens.
Result<bool> BeginRemoval(ClusterMap& map, NodeId id, Force force);
// A leaving node becomes up and gets its tokens back.
Result<bool> CancelRemoval(ClusterMap& map, NodeId id);
// Adds `successor` with the weight and the tokens of node `id`, which becomes leaving. No replica
// moves between other nodes unless the racks differ.
Result<bool> ReplaceNode(ClusterMap& map, NodeId id, ClusterNode successor);
Result<bool> UpdateNode(ClusterMap& map, const NodeUpdate& update);
// `now_ms` is the wall clock.
Result<bool> UpdatePolicy(ClusterMap& map, const PolicyUpdate& update, int64_t now_ms);

// The controller's changes. They skip unknown and removed nodes.

void MarkOut(ClusterMap& map, const std::vector<NodeId>& ids);
void MarkIn(ClusterMap& map, const std::vector<NodeId>& ids);
// Joining nodes become up.
void MarkUp(ClusterMap& map, const std::vector<NodeId>& ids);
// From any state. Other nodes refuse these ids for ever, so no group may depend on them.
void MarkRemoved(ClusterMap& map, const std::vector<NodeId>& ids);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_NODE_CHANGES_H_
