// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/churn.h"

#include <algorithm>
#include <array>

#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/node_changes.h"

namespace metaring::sim {
namespace {

constexpr size_t kHoldersMin = 3;
constexpr int64_t kHealAfterLeases = 8;
constexpr int kPollsPerLease = 50;
// A majority of the first configuration of every slot's group.
constexpr std::array kTwoFounders = {NodeId(1), NodeId(2)};
constexpr NodeId kLastFounder(3);

}  // namespace

bool Churn::Found() {
  const auto view = parts_.members.map().Get();
  if (!view->map().keyspaces.empty()) return true;
  if (view->map().nodes.size() < first_nodes_) {
    parts_.members.Change([node = Newcomer()](auto& state) { return PutNode(state, node); });
    return false;
  }
  if (dead_.empty() && !parts_.members.WhyUnsettled().empty()) return false;
  if (founder_dies_ && dead_.insert(kLastFounder).second)
    parts_.faults.Kill(parts_.cluster.At(kLastFounder));
  const int64_t rate = random_.OneIn(2) ? 0 : 64 << 10;
  parts_.members.Change([this, rate](cluster::ClusterState& state) -> Result<bool> {
    state.map.policy = {kHealAfterLeases * parts_.lease_ns / 1'000'000, 0, rate};
    RETURN_IF_ERROR(AddKeyspace(state, "ks", parts_.keyspace, {NodeId(1), NodeId(2), NodeId(3)}));
    return true;
  });
  return false;
}

void Churn::Start() {
  parts_.cluster.time.In(Lag{parts_.lease_ns, 10 * parts_.lease_ns}.Draw(random_),
                         [this] { Next(); });
}

// During the faults, elections soon end a move that waits for a dead node. Here nothing else does.
void Churn::Stop() {
  stopped_ = true;
  if (random_.OneIn(2) || recovery_.is_running()) return;
  const placement::ClusterNode node = Newcomer();
  Change([node](auto& state) { return PutNode(state, node); });
  When(
      10 * kPollsPerLease, [this, id = node.id] { return IsLearner(id); },
      [this, id = node.id] { KillIfSurvivable(id); });
}

void Churn::Next() {
  if (stopped_) return;
  static constexpr std::array kChanges = {
      &Churn::Join,   &Churn::Remove, &Churn::Remove, &Churn::Cancel, &Churn::Replace,
      &Churn::Update, &Churn::Kill,   &Churn::Kill,   &Churn::Return, &Churn::DrainFounders};
  if (recovery_.is_running()) return Start();
  if (parts_.has_incidents && random_.OneIn(3)) {
    if (!random_.OneIn(3)) Alter();
    if (random_.OneIn(2)) LoseMajority();
  } else {
    (this->*kChanges[random_.Below(kChanges.size())])();
  }
  Start();
}

NodeId Churn::AnyMember() {
  return NodeId(1 + random_.Below(parts_.members.map().Get()->map().nodes.size()));
}

placement::ClusterNode Churn::Newcomer() {
  const NodeId id(parts_.members.map().Get()->map().nodes.size() + 1);
  placement::ClusterNode node = SimMembers::NodeOf(id, random_.OneIn(3) ? "b" : "");
  node.state = placement::NodeState::kJoining;
  return node;
}

size_t Churn::RunningHolders(const placement::ClusterMap& map) const {
  return static_cast<size_t>(std::ranges::count_if(map.nodes, [this](const auto& node) {
    return node.TakesTokens() && !dead_.contains(node.id);
  }));
}

void Churn::Change(const std::function<Result<bool>(cluster::ClusterState&)>& edit) {
  parts_.members.Change([this, edit](cluster::ClusterState& state) -> Result<bool> {
    const size_t holders_min =
        recovery_.finished() == 0 ? kHoldersMin : std::min(kHoldersMin, RunningHolders(state.map));
    ASSIGN_OR_RETURN(const bool changed, edit(state));
    return changed && RunningHolders(state.map) >= holders_min &&
           state.map.nodes.size() <= parts_.cluster.nodes.size();
  });
}

void Churn::Join() {
  Change([node = Newcomer()](auto& state) { return PutNode(state, node); });
}

void Churn::Remove() {
  Change([id = AnyMember()](auto& state) {
    return BeginRemoval(state.map, id, placement::Force::kNo);
  });
}

void Churn::Cancel() {
  Change([this](cluster::ClusterState& state) -> Result<bool> {
    for (const placement::ClusterNode& node : state.map.nodes) {
      if (node.state != placement::NodeState::kLeaving || dead_.contains(node.id)) continue;
      return CancelRemoval(state.map, NodeId(node.id));
    }
    return false;
  });
}

void Churn::Replace() {
  const NodeId id = AnyMember();
  Change([id, node = Newcomer()](auto& state) { return ReplaceNode(state.map, id, node); });
}

void Churn::Update() {
  placement::NodeUpdate update{AnyMember()};
  if (random_.OneIn(2)) {
    update.weight = static_cast<uint32_t>(50 + random_.Below(200));
  } else {
    update.rack = std::string(1, static_cast<char>('a' + random_.Below(3)));
  }
  Change([update](auto& state) { return UpdateNode(state.map, update); });
}

void Churn::Kill() {
  KillIfSurvivable(AnyMember());
}

bool Churn::IsLearner(NodeId id) const {
  const auto is_learner = [id](const strong::MemberStatus& each) {
    return each.node == id && each.role != raft::MemberRole::kVoter;
  };
  return std::ranges::any_of(parts_.members.Groups(), [&](GroupId group) {
    return std::ranges::any_of(parts_.members.MembersOf(group), is_learner);
  });
}

void Churn::When(int polls, const std::function<bool()>& condition,
                 const std::function<void()>& action) {
  if (condition()) return action();
  if (polls == 0) return;
  parts_.cluster.time.In(parts_.lease_ns / kPollsPerLease,
                         [this, polls, condition, action] { When(polls - 1, condition, action); });
}

// A founder that was dead when the group was created cannot vote until a leader has filled it.
bool Churn::AwaitsItsFounder(GroupId group) const {
  const auto is_founder = [](const auto& each) { return each.node == kLastFounder; };
  if (!founder_dies_ || std::ranges::none_of(parts_.members.MembersOf(group), is_founder)) {
    return false;
  }
  SimNode& founder = parts_.cluster.At(kLastFounder);
  const auto status = founder.up() ? founder.engine().Look(group) : std::nullopt;
  return !status || status->damaged;
}

void Churn::KillIfSurvivable(NodeId id) {
  const auto view = parts_.members.map().Get();
  const uint32_t replicas = std::min(replicas_asked_, view->map().keyspaces.at(0).options.replicas);
  if (recovery_.is_running() || recovery_.WasLost(id) || replicas < kHoldersMin) return;
  const auto is_dead = [this](const strong::MemberStatus& each) {
    return dead_.contains(each.node);
  };
  for (const GroupId group : parts_.members.Groups()) {
    const std::vector<strong::MemberStatus> members = parts_.members.MembersOf(group);
    if (members.empty() || std::ranges::any_of(members, is_dead)) return;
    if (id != kLastFounder && AwaitsItsFounder(group)) return;
    const auto voters =
        std::ranges::count(members, raft::MemberRole::kVoter, &strong::MemberStatus::role);
    if (parts_.has_incidents && static_cast<size_t>(voters) < kHoldersMin) return;
  }
  if (std::ranges::any_of(dead_, [&](NodeId dead) { return view->Find(dead)->IsActive(); })) return;
  if (RunningHolders(view->map()) <= kHoldersMin) return;
  dead_.insert(id);
  parts_.faults.Kill(parts_.cluster.At(id));
}

// Also a node that was removed meanwhile.
void Churn::Return() {
  if (dead_.empty()) return;
  const auto returns =
      std::next(dead_.begin(), static_cast<ptrdiff_t>(random_.Below(dead_.size())));
  parts_.faults.Revive(parts_.cluster.At(*returns));
  dead_.erase(returns);
}

bool Churn::ALeaderTrustsADeadNode() const {
  const auto is_trusted = [this](const strong::MemberStatus& each) {
    return dead_.contains(each.node) && each.reachable && each.match > raft::LogIndex();
  };
  for (const auto& [id, node] : parts_.cluster.nodes) {
    if (!node->up()) continue;
    for (const GroupId group : node->engine().Groups()) {
      const auto status = node->engine().Look(group);
      const bool leads = status && status->role == raft::Role::kLeader;
      if (leads && std::ranges::any_of(status->members, is_trusted)) return true;
    }
  }
  return false;
}

void Churn::Alter() {
  const auto replicas = static_cast<uint32_t>(1 + random_.Below(5));
  Change([this, replicas](cluster::ClusterState& state) -> Result<bool> {
    // A group of one or two does not survive a death, and its leader would keep the dead voter.
    if (replicas < kHoldersMin && ALeaderTrustsADeadNode()) return false;
    replicas_asked_ = replicas;
    return AlterReplicas(state.map, "ks", replicas);
  });
}

std::set<NodeId> Churn::AnyMajority() {
  const std::vector<GroupId> groups = parts_.members.Groups();
  std::vector<strong::MemberStatus> voters =
      parts_.members.MembersOf(groups[random_.Below(groups.size())]);
  std::erase_if(voters, [](const auto& each) { return each.role != raft::MemberRole::kVoter; });
  std::set<NodeId> lost = dead_;
  for (size_t left = (voters.size() + 1) / 2; left > 0; --left) {
    std::swap(voters[random_.Below(voters.size())], voters.back());
    lost.insert(voters.back().node);
    voters.pop_back();
  }
  return lost;
}

// False: not now.
bool Churn::TryToLoseMajority() {
  if (stopped_ || recovery_.is_running()) return true;
  const std::set<NodeId> lost = AnyMajority();
  if (lost == dead_ || !recovery_.CanLose(lost)) return false;
  dead_.clear();
  recovery_.Start(lost);
  return true;
}

// Soon, so that it often hits the change before it.
void Churn::LoseMajority() {
  parts_.cluster.time.In(Lag{0, 2 * parts_.lease_ns}.Draw(random_), [this] {
    When(
        10 * kPollsPerLease, [this] { return TryToLoseMajority(); }, [] {});
  });
}

void Churn::DrainFounders() {
  SetWeightOfFounders(0);
  When(
      60 * kPollsPerLease, [this] { return !FoundersHoldSlots(); }, [this] { RefillFounders(); });
}

// They create empty replicas while they hear only each other, and must not elect a leader.
void Churn::RefillFounders() {
  if (stopped_) return;
  SetWeightOfFounders(2 * placement::kWeightDefault);
  When(
      10 * kPollsPerLease, [this] { return FoundersHoldSlots(); },
      [this] {
        parts_.faults.Partition({kTwoFounders.begin(), kTwoFounders.end()});
      });
}

void Churn::SetWeightOfFounders(uint32_t weight) {
  Change([weight](cluster::ClusterState& state) -> Result<bool> {
    bool changed = false;
    for (const NodeId id : kTwoFounders) {
      ASSIGN_OR_RETURN(const bool updated,
                       UpdateNode(state.map, placement::NodeUpdate{id, weight}));
      changed = changed || updated;
    }
    return changed;
  });
}

bool Churn::FoundersHoldSlots() const {
  const auto is_slot = [](GroupId group) { return group != cluster::kMapGroup; };
  return std::ranges::any_of(kTwoFounders, [&](NodeId id) {
    SimNode& node = parts_.cluster.At(id);
    return node.up() && std::ranges::any_of(node.engine().Groups(), is_slot);
  });
}

}  // namespace metaring::sim
