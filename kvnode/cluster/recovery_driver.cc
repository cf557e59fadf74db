// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/recovery_driver.h"

#include "kvnode/base/logging.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/split_driver.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/fence.h"

namespace metaring::cluster {
namespace {

constexpr char kRecoveryLog[] = "recovery";

Status ExecuteOrder(strong::Engine& engine, const placement::ClusterMap& map,
                    const client::RecoveryOrder& order) {
  if (order.action == client::RecoveryAction::kForce) {
    return engine.Force(order.group, {raft::LogIndex(order.last_index), raft::Term(order.last_term),
                                      raft::Term(order.term), order.learners});
  }
  const auto& of = *placement::FindClassById(map, strong::ClassOf(order.group).value());
  strong::SplitOrder split = SplitOrderOf(of, strong::SlotOf(order.group));
  split.discard = order.action == client::RecoveryAction::kSplitDiscard;
  return engine.Split(split);
}

// A split can reach a survivor before the map that ordered it. If that map is lost, the keyspace's
// data is in groups of a class that the map lacks; this adds the class again.
void RestoreSplitClasses(placement::ClusterMap& map, const strong::SplitTable& splits) {
  for (const placement::KeyspaceInfo& keyspace : map.keyspaces) {
    if (placement::FindDedicatedClass(map, keyspace.id) != nullptr) continue;
    const strong::ClassId parent = ClassIdOf(map, keyspace);
    for (uint32_t slot = 0; slot < map.ring_size; ++slot) {
      const GroupId shared = strong::GroupOf(parent, SlotId(static_cast<uint16_t>(slot)));
      if (!splits.HasLeft(shared, keyspace.id)) continue;
      placement::ReplicaClass& restored = map.classes.emplace_back();
      restored.replicas = keyspace.options.replicas;
      restored.write_ack = keyspace.options.write_ack;
      restored.founded = true;
      restored.since = map.epoch + 1;
      restored.keyspace = keyspace.id;
      restored.id = strong::ClassOf(splits.Owner(shared, keyspace.id)).value();
      restored.parent = parent.value();
      restored.splitting = true;
      break;
    }
  }
}

}  // namespace

client::ReplicaReport ReportOn(const strong::Engine& engine, const placement::ClusterMap& map,
                               GroupId group) {
  const raft::Core& core = *engine.CoreOf(group);
  client::ReplicaReport report;
  report.group = group;
  report.term = core.term().value();
  report.last_index = core.log().last_index().value();
  report.last_term = core.log().last_term().value();
  for (const raft::Member& member : core.configuration().members()) {
    if (member.role != raft::MemberRole::kVoter) continue;
    report.voters.push_back(member.node);
    if (member.in_sync) report.in_sync.push_back(member.node);
  }
  report.leads =
      core.role() == raft::Role::kLeader && core.log().TermAt(core.commit_index()) == core.term();
  report.damaged = core.damaged();
  report.left = core.HasLeft();
  report.stopped = core.stopped();
  for (const placement::ReplicaClass& each : map.classes) {
    if (!each.IsDedicated()) continue;
    const strong::SplitOrder order = SplitOrderOf(each, strong::SlotOf(group));
    if (order.parent == group && engine.AwaitsSplit(order)) report.unsplit.push_back(each.id);
  }
  return report;
}

void ExecuteOrders(strong::Engine& engine, const placement::ClusterMap& map,
                   const std::vector<client::RecoveryOrder>& orders) {
  size_t forced = 0;
  size_t empty = 0;
  for (const client::RecoveryOrder& order : orders) {
    if (const Status done = ExecuteOrder(engine, map, order); !done) {
      LogInfo(kRecoveryLog, "skipped group {:#x}: {}", order.group.value(), done.error().message);
    } else if (order.action == client::RecoveryAction::kForce) {
      ++forced;
      if (order.last_index == 0) ++empty;
    }
  }
  if (forced == 0) return;
  LogWarn(
      kRecoveryLog,
      "forced this node to be the only voter of {} groups, of which {} start empty; writes that "
      "only the lost nodes had are gone",
      forced, empty);
}

Result<bool> FenceAndRestoreSplits(placement::ClusterMap& map, const std::vector<NodeId>& lost,
                                   const strong::SplitTable& splits) {
  Result<bool> fenced = placement::FenceLost(map, lost);
  if (fenced && *fenced) RestoreSplitClasses(map, splits);
  return fenced;
}

}  // namespace metaring::cluster
