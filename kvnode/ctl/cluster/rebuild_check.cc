// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/rebuild_check.h"

#include <fmt/format.h>

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/ring.h"

namespace metaring::ctl {
namespace {

constexpr const char* kIfItStartedAlone =
    "if a node lost its disk, stop it, set node.start_alone to false, and start it with its old "
    "node.id on an empty data directory";

// The strong groups that the ring assigns to each node.
std::map<NodeId, std::set<GroupId>> AssignedGroups(const client::ClusterMap& map) {
  const placement::Ring ring(map);
  std::map<NodeId, std::set<GroupId>> assigned;
  for (const placement::ReplicaClass& of : map.classes) {
    for (uint32_t slot = 0; slot < map.ring_size; ++slot) {
      for (const NodeId node : ring.ReplicasOf(SlotId(static_cast<uint16_t>(slot)), of.replicas)) {
        assigned[node].emplace(uint32_t{placement::ClassId(of)} << 16 | slot);
      }
    }
  }
  return assigned;
}

Result<uint64_t> CountOn(client::RemoteCluster& node, const client::ClusterMap& map,
                         std::set<GroupId> missing) {
  client::RemoteAdmin admin(node);
  ASSIGN_OR_RETURN(const client::NodeStatus status, admin.GetNodeStatus(node.DefaultDeadline()));
  ASSIGN_OR_RETURN(const client::ReplicaList list, admin.ListReplicas(node.DefaultDeadline()));
  for (const client::ReplicaReport& replica : list.replicas) {
    // A stopped replica is not rebuilt: it waits for the operator.
    if (replica.damaged && !replica.stopped && !replica.left) {
      missing.insert(replica.group);
    } else {
      missing.erase(replica.group);
    }
  }
  if (status.eventual) return missing.size() + status.eventual->incoming;
  const bool is_opening_eventual_store = !map.eventual.current.replicas.empty();
  return missing.size() + (is_opening_eventual_store ? 1 : 0);
}

bool IsInAnotherCluster(const std::optional<client::NodeHello>& hello,
                        const client::ClusterMap& map) {
  return hello && !hello->cluster_id.empty() && hello->cluster_id != map.cluster_id;
}

// Until it is readmitted, a node with an empty disk is in no cluster, and must be asked as such.
client::ClusterMap OfAnyCluster(client::ClusterMap map) {
  map.cluster_id.clear();
  return map;
}

struct Answer {
  std::optional<uint64_t> left{};  // nothing: the node is not there, or did not say
  bool is_in_another_cluster = false;
};

Answer AnswerOf(client::RemoteCluster& node, NodeId id, const client::ClusterMap& map,
                const std::set<GroupId>& assigned) {
  const Result<uint64_t> left = CountOn(node, map, assigned);
  const auto hello = node.nodes().hello();
  if (IsInAnotherCluster(hello, map)) return {.is_in_another_cluster = true};
  if (!hello || std::cmp_not_equal(hello->node_id, id.value())) return {};
  if (left) return {*left};
  const bool is_starting =
      hello->cluster_id.empty() || left.error().code == ErrorCode::kUnavailable;
  return is_starting ? Answer{1} : Answer();
}

// Nothing: that node did not say.
std::optional<bool> IsRebuilding(client::RemoteCluster& node, NodeId id,
                                 const client::ClusterMap& map) {
  const auto hello = node.Connect(kAskNodeMax);
  if (!hello || std::cmp_not_equal(hello->node_id, id.value())) return std::nullopt;
  if (hello->cluster_id != map.cluster_id) return true;
  const auto status = client::RemoteAdmin(node).GetNodeStatus(node.DefaultDeadline());
  if (!status) return std::nullopt;
  return status->damaged > 0 || (status->eventual && status->eventual->incoming > 0);
}

std::vector<client::ClusterNode> NodesNotOut(const client::ClusterMap& map) {
  std::vector<client::ClusterNode> nodes = NodesOf(map);
  std::erase_if(nodes, [](const client::ClusterNode& node) { return node.out; });
  return nodes;
}

}  // namespace

void RebuildCheck::Observe(const client::RemoteOptions& options, const client::ClusterMap& map) {
  const std::vector<client::ClusterNode> nodes = NodesNotOut(map);
  std::vector<std::optional<bool>> answers(nodes.size());
  AskNodes(options, OfAnyCluster(map), nodes, [&](size_t i, client::RemoteCluster& node) {
    answers[i] = IsRebuilding(node, nodes[i].id, map);
    return Status();
  });
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (answers[i] == true) rebuilding_.insert(nodes[i].id);
    if (answers[i] == false) rebuilding_.erase(nodes[i].id);
  }
}

Result<uint64_t> RebuildCheck::Count(const client::RemoteOptions& options,
                                     const client::ClusterMap& map) {
  const std::vector<client::ClusterNode> all = NodesNotOut(map);
  // Asking every node at each poll would burden a large cluster.
  std::vector<client::ClusterNode> known = all;
  std::erase_if(known, [this](const auto& node) { return !rebuilding_.contains(node.id); });
  ASSIGN_OR_RETURN(const uint64_t left, Ask(options, map, known));
  if (left > 0) return left;
  return Ask(options, map, all);
}

Result<uint64_t> RebuildCheck::Ask(const client::RemoteOptions& options,
                                   const client::ClusterMap& map,
                                   const std::vector<client::ClusterNode>& nodes) {
  std::map<NodeId, std::set<GroupId>> assigned = AssignedGroups(map);
  for (const client::ClusterNode& node : nodes) assigned.try_emplace(node.id);
  std::vector<Answer> answers(nodes.size());
  AskNodes(options, OfAnyCluster(map), nodes, [&](size_t i, client::RemoteCluster& node) {
    answers[i] = AnswerOf(node, nodes[i].id, map, assigned.at(nodes[i].id));
    return Status();
  });

  const std::set<NodeId> before = std::exchange(rebuilding_, {});
  unchecked_.clear();
  uint64_t total = 0;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const NodeId id = nodes[i].id;
    if (answers[i].is_in_another_cluster) {
      return Fail(ErrorCode::kConflict,
                  fmt::format("a node of another cluster answers in place of node {}; {}",
                              id.value(), kIfItStartedAlone));
    }
    const bool is_awaited = unreachable_ == Unreachable::kAwait || before.contains(id);
    const uint64_t left = answers[i].left.value_or(is_awaited ? 1 : 0);
    if (left > 0) rebuilding_.insert(id);
    if (left == 0 && !answers[i].left) unchecked_.insert(id);
    total += left;
  }
  return total;
}

}  // namespace metaring::ctl
