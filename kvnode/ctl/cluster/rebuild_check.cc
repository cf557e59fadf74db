// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/rebuild_check.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/ring.h"

namespace metaring::ctl {
namespace {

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

}  // namespace

uint64_t RebuildCheck::Count(const client::RemoteOptions& options, const client::ClusterMap& map) {
  const std::set<NodeId> before = std::exchange(rebuilding_, {});
  std::vector<client::ClusterNode> nodes = NodesOf(map);
  std::erase_if(nodes, [&](const client::ClusterNode& node) {
    return node.out || (!before.empty() && !before.contains(node.id));
  });
  std::map<NodeId, std::set<GroupId>> assigned = AssignedGroups(map);
  for (const client::ClusterNode& node : nodes) assigned.try_emplace(node.id);
  // Until it is readmitted, a node with an empty disk is in no cluster.
  client::ClusterMap of_any_cluster = map;
  of_any_cluster.cluster_id.clear();

  std::vector<uint64_t> counts(nodes.size());
  const auto ask = [&](size_t i, client::RemoteCluster& node) -> Status {
    const Result<uint64_t> count = CountOn(node, map, assigned.at(nodes[i].id));
    const auto hello = node.nodes().hello();
    if (!hello || (!hello->cluster_id.empty() && hello->cluster_id != map.cluster_id)) {
      return Fail(ErrorCode::kUnavailable, "no node of this cluster answers there");
    }
    const bool is_busy = !count && count.error().code == ErrorCode::kDeadlineExceeded;
    const bool is_starting =
        !count && (hello->cluster_id.empty() || count.error().code == ErrorCode::kUnavailable);
    if (!count && !is_starting && !(is_busy && before.contains(nodes[i].id))) {
      return Fail(count.error());
    }
    counts[i] = count.value_or(1);
    return {};
  };
  const std::vector<Status> outcomes = AskNodes(options, of_any_cluster, nodes, ask);

  uint64_t total = 0;
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!outcomes[i]) unchecked_.insert(nodes[i].id);
    if (counts[i] > 0) rebuilding_.insert(nodes[i].id);
    total += counts[i];
  }
  return total;
}

}  // namespace metaring::ctl
