// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/forced_recovery.h"

#include <algorithm>
#include <utility>

namespace metaring::sim {
namespace {

bool IsRemoved(const placement::ClusterNode& node) {
  return node.state == placement::NodeState::kRemoved;
}

}  // namespace

bool ForcedRecovery::SurvivesWhole(GroupId group, const std::set<NodeId>& lost) const {
  std::optional<strong::GroupStatus> newest;
  const auto rank = [](const strong::GroupStatus& status) {
    return std::pair(status.term, status.role == raft::Role::kLeader);
  };
  NodeId leader;
  for (const auto& [id, node] : parts_.cluster.nodes) {
    const auto status = node->up() ? node->engine().Look(group) : std::nullopt;
    if (!status || (newest && rank(*status) <= rank(*newest))) continue;
    newest = status;
    leader = id;
  }
  if (!newest) return true;
  const raft::Core& core = *parts_.cluster.At(leader).engine().CoreOf(group);
  if (newest->role != raft::Role::kLeader ||
      core.log().TermAt(core.commit_index()) != core.term()) {
    return false;
  }
  return std::ranges::any_of(newest->members, [&](const strong::MemberStatus& member) {
    return !lost.contains(member.node) && member.match >= newest->commit_index;
  });
}

bool ForcedRecovery::CanLose(const std::set<NodeId>& lost) const {
  const auto view = parts_.members.map().Get();
  const auto is_whole = [&](GroupId group) { return SurvivesWhole(group, lost); };
  // A crashed node might have led a later term than the running ones show.
  const auto is_crashed = [&](const placement::ClusterNode& node) {
    return !IsRemoved(node) && parts_.faults.WillRestart(parts_.cluster.At(node.id));
  };
  return std::ranges::none_of(view->map().nodes, is_crashed) &&
         std::ranges::all_of(parts_.members.Groups(), is_whole);
}

void ForcedRecovery::Start(const std::set<NodeId>& lost) {
  lost_.assign(lost.begin(), lost.end());
  ever_lost_.insert(lost.begin(), lost.end());
  previous_ = {};
  for (const NodeId id : lost) parts_.faults.Kill(parts_.cluster.At(id));
  // An acknowledgement in flight could commit an entry that no survivor has on its disk.
  for (const auto& [id, node] : parts_.cluster.nodes) {
    node->on_receive = [this](NodeId from, const strong::PeerMessage&) { return !WasLost(from); };
  }
  Round();
}

std::optional<ForcedRecovery::Survey> ForcedRecovery::AskSurvivors() const {
  const auto is_lost = [this](NodeId id) { return WasLost(id); };
  std::shared_ptr<const cluster::MapView> view;
  for (const auto& [id, node] : parts_.cluster.nodes) {
    const auto own = is_lost(id) ? nullptr : parts_.members.MapOf(id);
    if (own != nullptr && (view == nullptr || view->epoch() < own->epoch())) view = own;
  }
  Survey survey{view->map(), {}};
  for (const placement::ClusterNode& node : survey.map.nodes) {
    if (IsRemoved(node) || is_lost(node.id)) continue;
    auto list = parts_.members.ListReplicas(node.id);
    if (!list || list->map_epoch != survey.map.epoch) return std::nullopt;
    if (std::ranges::any_of(list->alive, is_lost)) return std::nullopt;
    survey.survivors[node.id] = *std::move(list);
  }
  return survey;
}

// As RecoveryRun::Run in kvnode/ctl/cluster/recovery_run.cc.
void ForcedRecovery::Round() {
  if (const std::optional<Survey> survey = AskSurvivors()) {
    ctl::RecoveryPlan plan = ctl::PlanRecovery(survey->map, lost_, survey->survivors);
    const bool is_fenced = std::ranges::all_of(lost_, [&](NodeId id) {
      const placement::ClusterNode* const node = FindNode(survey->map, id);
      return node != nullptr && IsRemoved(*node);
    });
    if (is_fenced && plan.without_leader == 0) {
      ++finished_;
      return lost_.clear();
    }
    const auto send = [this](const ctl::RecoverySteps& steps) {
      for (const auto& [node, step] : steps) parts_.members.Recover(node, step);
    };
    if (!is_fenced || !plan.map_orders.empty()) send(FencingSteps(plan, previous_, lost_));
    if (is_fenced) send(ForcingSteps(plan, previous_, lost_));
    previous_ = std::move(plan);
  }
  parts_.cluster.time.In(parts_.round_ns, [this] { Round(); });
}

}  // namespace metaring::sim
