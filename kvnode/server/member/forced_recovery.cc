// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/forced_recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <thread>
#include <utility>
#include <vector>

#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/recovery_driver.h"
#include "kvnode/placement/dedicated_class.h"

namespace metaring::server {
namespace {

constexpr size_t kSettledPerSlotMax = 1024;
constexpr std::chrono::milliseconds kMapLeaderPoll{10};
constexpr std::chrono::seconds kMapLeaderWait{2};

Status OnLoop(Member& member, const std::function<void(strong::Engine&)>& task) {
  fiber::Baton ended;
  const bool posted = member.loop().Post([&](strong::Engine& engine) {
    task(engine);
    ended.Post();
  });
  if (!posted) return Fail(ErrorCode::kUnavailable, "the node is shutting down");
  ended.Wait();
  return {};
}

std::vector<NodeId> AlivePeers(const Member& member) {
  std::vector<NodeId> alive;
  for (const MemberReport::Peer& peer : member.LastReport().peers) {
    if (peer.health.liveness == cluster::Liveness::kAlive) alive.push_back(peer.node);
  }
  return alive;
}

Status CheckLostNodes(const Member& member, const cluster::MapView& view,
                      const client::RecoveryStep& step) {
  const std::vector<NodeId> alive = AlivePeers(member);
  const bool touches_slots =
      std::any_of(step.orders.begin(), step.orders.end(),
                  [](const auto& order) { return order.group != cluster::kMapGroup; });
  for (const NodeId id : step.lost) {
    const placement::ClusterNode* const node = view.Find(id);
    if (node == nullptr) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("node {} is not in the cluster map", id.value()));
    }
    if (node->state == placement::NodeState::kRemoved) continue;
    if (id.value() == member.identity().node_id || std::count(alive.begin(), alive.end(), id) > 0) {
      return Fail(ErrorCode::kConflict, fmt::format("node {} is alive, not lost", id.value()));
    }
    if (touches_slots) {
      return Fail(ErrorCode::kConflict, fmt::format("node {} is not fenced yet", id.value()));
    }
  }
  return {};
}

Status CheckOrder(const placement::ClusterMap& map, const client::RecoveryOrder& order) {
  const bool forces = order.action == client::RecoveryAction::kForce;
  if (order.group == cluster::kMapGroup && forces) return {};
  const auto* const of = placement::FindClassById(map, strong::ClassOf(order.group).value());
  const bool exists = of != nullptr && strong::SlotOf(order.group).value() < map.ring_size;
  if (exists && (forces || of->IsDedicated())) return {};
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("order.group: this action does not apply to group {:#x}", order.group.value()));
}

// No survivor may have a replica of the map. The map in force then fills an empty one.
Status EnsureMapReplica(Member& member) {
  fiber::Baton ended;
  RETURN_IF_ERROR(OnLoop(member, [&](strong::Engine& engine) {
    // kExists is the usual answer.
    engine.CreateGroup(cluster::kMapGroup, raft::WriteAck::kMajority, {},
                       [&ended](const Status&) { ended.Post(); });
  }));
  ended.Wait();
  return {};
}

Status FenceLostNodes(Member& member, const std::vector<NodeId>& lost, Member::TimePoint deadline) {
  // A map group that was just forced needs a log sync to elect its leader.
  const auto latest = std::min(deadline, std::chrono::steady_clock::now() + kMapLeaderWait);
  while (!member.reads().Leads(cluster::kMapGroup) && std::chrono::steady_clock::now() < latest) {
    std::this_thread::sleep_for(kMapLeaderPoll);
  }
  const auto fence = [&](cluster::ClusterState& state) {
    return cluster::FenceAndRestoreSplits(state.map, lost, member.loop().reads().splits());
  };
  return member.keeper().Change(fence, deadline);
}

// The periodic sweep does the same, but only for transactions that are ten seconds old.
Result<client::RecoveryResult> SettleTransactions(ReplicatedParts& parts,
                                                  const placement::ClusterMap& map,
                                                  Member::TimePoint deadline) {
  client::RecoveryResult result;
  for (const placement::KeyspaceInfo& keyspace : map.keyspaces) {
    const TransactionGround ground{cluster::ClassIdOf(map, keyspace), keyspace.id};
    for (uint32_t number = 0; number < map.ring_size; ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      if (!parts.reads.Leads(parts.reads.Owner(ground.GroupOf(slot), keyspace.id))) continue;
      ASSIGN_OR_RETURN(auto view, parts.store.NewView());
      ASSIGN_OR_RETURN(const auto leftovers,
                       state::ReadLeftovers(*view, ground.In(slot), kSettledPerSlotMax));
      view.reset();
      if (leftovers.size() == kSettledPerSlotMax) result.unsettled = true;
      for (const state::Leftover& leftover : leftovers) {
        if (std::chrono::steady_clock::now() >= deadline) return {{result.settled, true}};
        if (!parts.transactions.Finish(ground, slot, leftover)) {
          result.unsettled = true;
        } else if (leftover.others.empty()) {
          ++result.settled;
        }
      }
    }
  }
  return result;
}

}  // namespace

Result<client::ReplicaList> ListReplicas(Member& member, GroupId first) {
  const auto view = member.map().Get();
  client::ReplicaList list;
  list.map_epoch = view->epoch();
  list.alive = AlivePeers(member);
  RETURN_IF_ERROR(OnLoop(member, [&](strong::Engine& engine) {
    for (const GroupId group : engine.Groups()) {
      if (group < first) continue;
      if (list.replicas.size() == client::kReplicaPageMax) {
        list.next_group = group;
        return;
      }
      list.replicas.push_back(cluster::ReportOn(engine, view->map(), group));
    }
  }));
  return list;
}

Result<client::RecoveryResult> RunRecoveryStep(Member& member, const client::RecoveryStep& step,
                                               Member::TimePoint deadline) {
  const auto view = member.map().Get();
  RETURN_IF_ERROR(CheckLostNodes(member, *view, step));
  for (const client::RecoveryOrder& order : step.orders) {
    RETURN_IF_ERROR(CheckOrder(view->map(), order));
  }
  for (const client::RecoveryOrder& order : step.orders) {
    if (order.group == cluster::kMapGroup) RETURN_IF_ERROR(EnsureMapReplica(member));
  }
  RETURN_IF_ERROR(OnLoop(member, [&](strong::Engine& engine) {
    cluster::ExecuteOrders(engine, view->map(), step.orders);
  }));
  if (step.fence) RETURN_IF_ERROR(FenceLostNodes(member, step.lost, deadline));
  if (!step.settle) return client::RecoveryResult();
  return SettleTransactions(member.replicated(), view->map(), deadline);
}

}  // namespace metaring::server
