// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/key_slot.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/ctl/cluster/ask_nodes.h"
#include "kvnode/ctl/cluster/cluster_setup.h"
#include "kvnode/placement/ring.h"

namespace metaring::ctl {
namespace {

class Asker {
 public:
  Asker(client::RemoteCluster& cluster, const client::ClusterMap& map, std::string keyspace,
        ByteView key)
      : cluster_(cluster), map_(map), keyspace_(std::move(keyspace)), key_(key) {}

  // Those of `ids` that the map has.
  void Ask(const std::vector<NodeId>& ids, bool wanted, std::vector<ReplicaAnswer>& to) const {
    std::vector<client::ClusterNode> nodes;
    for (const NodeId id : ids) {
      const client::ClusterNode* node = placement::FindNode(map_, id);
      if (node != nullptr) nodes.push_back(*node);
    }
    std::vector<client::SlotStatus> answers(nodes.size());
    const auto outcomes = AskNodes(
        cluster_.options(), map_, nodes, [&](size_t i, client::RemoteCluster& node) -> Status {
          client::RemoteAdmin admin(node);
          ASSIGN_OR_RETURN(answers[i],
                           admin.GetSlotStatus(keyspace_, key_, node.DefaultDeadline()));
          return {};
        });
    for (size_t i = 0; i < nodes.size(); ++i) {
      Result<client::SlotStatus> status = std::move(answers[i]);
      if (!outcomes[i]) status = Fail(outcomes[i].error());
      to.push_back({std::move(nodes[i]), wanted, std::move(status)});
    }
  }

 private:
  client::RemoteCluster& cluster_;
  const client::ClusterMap& map_;
  const std::string keyspace_;
  const ByteView key_;
};

// Members that the ring does not want, or not any more: old ones that have not been let go.
std::vector<NodeId> OthersOf(const std::vector<ReplicaAnswer>& answers) {
  std::vector<NodeId> others;
  const auto known = [&](NodeId id) {
    return std::any_of(answers.begin(), answers.end(),
                       [&](const ReplicaAnswer& each) { return each.node.id == id; }) ||
           std::find(others.begin(), others.end(), id) != others.end();
  };
  for (const ReplicaAnswer& answer : answers) {
    if (!answer.status) continue;
    for (const client::ReplicaView& member : answer.status->members) {
      if (!known(member.node)) others.push_back(member.node);
    }
  }
  return others;
}

}  // namespace

const ReplicaAnswer* KeySlot::Leader() const {
  const ReplicaAnswer* leader = nullptr;
  for (const ReplicaAnswer& each : replicas) {
    if (!each.status || each.status->role != client::ReplicaRole::kLeader) continue;
    if (leader == nullptr || leader->status->term < each.status->term) leader = &each;
  }
  return leader;
}

Result<KeySlot> FindKeySlot(client::RemoteCluster& cluster, const std::string& keyspace,
                            ByteView key) {
  RETURN_IF_ERROR(RefuseWaiting(cluster));
  client::RemoteAdmin admin(cluster);
  const auto deadline = cluster.DefaultDeadline();
  KeySlot found;
  ASSIGN_OR_RETURN(const client::KeyspaceInfo info, admin.FindKeyspace(keyspace, deadline));
  if (info.options.IsEventual()) {
    return Fail(ErrorCode::kUnsupported,
                "keyspace \"" + info.name + "\" is eventual, and its slots have no leaders");
  }
  ASSIGN_OR_RETURN(found.map, admin.GetClusterMap(deadline));
  RETURN_IF_ERROR(placement::ValidateMap(found.map));
  const placement::Ring ring(found.map);
  found.slot = ring.SlotOf(info, key);
  const auto wanted = ring.ReplicasOf(found.slot, info.options.replicas);
  const Asker asker(cluster, found.map, keyspace, key);
  // No replica answers as the leader while the leadership is being transferred.
  constexpr std::chrono::seconds kTransferMax{3};
  constexpr std::chrono::milliseconds kAskAgainAfter{50};
  const auto end = std::chrono::steady_clock::now() + kTransferMax;
  const auto has_answered = [](const ReplicaAnswer& each) { return each.status.has_value(); };
  for (;; std::this_thread::sleep_for(kAskAgainAfter)) {
    found.replicas.clear();
    asker.Ask({wanted.begin(), wanted.end()}, /*wanted=*/true, found.replicas);
    asker.Ask(OthersOf(found.replicas), /*wanted=*/false, found.replicas);
    if (found.Leader() != nullptr || !std::ranges::all_of(found.replicas, has_answered) ||
        std::chrono::steady_clock::now() > end)
      return found;
  }
}

}  // namespace metaring::ctl
