// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/sim_members.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/cluster/convergence_driver.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/map_record.h"
#include "kvnode/cluster/recovery_driver.h"
#include "kvnode/cluster/split_driver.h"
#include "kvnode/cluster/voter_plan.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/state/read.h"

namespace metaring::sim {
namespace {

constexpr state::Scope kMapScope{SlotId(0), KeyspaceId(0)};
constexpr char kStoredMapKey[] = "map";
constexpr int64_t kStepsPerBeat = 5;

}  // namespace

SimMembers::SimMembers(Parts parts, uint64_t seed) : parts_(std::move(parts)), random_(seed) {
  const int64_t beat_ns = parts_.beat_ns;
  limits_ = {
      {3 * beat_ns, 6 * beat_ns}, beat_ns, 15 * beat_ns, 2 * beat_ns, beat_ns / kStepsPerBeat};
  for (const auto& [id, node] : parts_.cluster.nodes) {
    members_[id];
    StepLater(*node);
  }
  const NodeId first(1);
  Take(first, Intern(*cluster::FirstState(std::string(32, 'c'), parts_.ring_size, NodeOf(first))));
  SimNetwork& network = parts_.cluster.network;
  network.filter = [this, before = network.filter](NodeId from, NodeId to,
                                                   strong::PeerMessage& message) {
    return (!before || before(from, to, message)) && Admits(to, from);
  };
}

placement::ClusterNode SimMembers::NodeOf(NodeId id, std::string rack) {
  placement::ClusterNode node;
  node.id = id;
  node.name = fmt::format("node-{}", id.value());
  node.address = node.peer_address = node.name + ":7400";
  node.rack = std::move(rack);
  return node;
}

// --- a node's loop -------------------------------------------------------------------------------

void SimMembers::StepLater(SimNode& node) {
  const int64_t step_ns = parts_.beat_ns / kStepsPerBeat;
  parts_.cluster.time.In(Lag{step_ns / 2, step_ns}.Draw(random_), [this, &node] {
    if (!node.paused()) node.In(0, [this, &node] { Step(node); });
    StepLater(node);
  });
}

void SimMembers::Step(SimNode& node) {
  const NodeId self = node.id();
  Member& member = members_.at(self);
  if (member.view == nullptr) {
    if (newest_.Get()->Find(self) == nullptr) return;
    member.view = views_.rbegin()->second;
  }
  if (member.process == nullptr || member.process->incarnation != node.engine().incarnation()) {
    member.process = std::make_unique<Process>(self, limits_);
    member.process->incarnation = node.engine().incarnation();
  }
  Follow(node);
  if (member.view->Find(self)->state == placement::NodeState::kRemoved) {
    parts_.cluster.time.In(0, [this, &node] { parts_.on_removed(node); });
    return;
  }
  Process& process = *member.process;
  cluster::Observations seen;
  seen.view = member.view;
  seen.now_ns = node.clock().MonotonicNanos();
  seen.wall_ms = node.clock().WallNanos() / 1'000'000;
  seen.leads_map = node.engine().reads().Leader(cluster::kMapGroup) == self;
  seen.TakeFrom(process.presence);
  seen.converged = std::exchange(process.converged, std::nullopt);
  seen.denied_by = std::exchange(process.denied_by, {});
  const cluster::Actions actions = process.controller.Step(seen);
  // On a real node the peer links report this.
  for (const cluster::LivenessChange& change : actions.liveness) {
    node.engine().SetReachable(change.node, change.to == cluster::Liveness::kAlive);
  }
  process.presence.SetSilent(actions.silent);
  if (actions.suspects_all) node.engine().SuspectAll();
  for (const NodeId peer : actions.suspected) node.engine().Suspect(peer);
  if (actions.fetch_map_from) Fetch(self, *actions.fetch_map_from);
  for (const NodeId peer : actions.beat) Beat(self, peer);
  if (actions.converge) Converge(node, *actions.converge);
  if (seen.leads_map) FinishSplits(node);
  if (!actions.map_change) return;
  Write(node,
        [&](cluster::ClusterState& state) { return ApplyMapChange(state, *actions.map_change); });
}

void SimMembers::Converge(SimNode& node, cluster::Actions::Converge how) {
  const Member& member = members_.at(node.id());
  Process& process = *member.process;
  const auto look = [&](GroupId group) {
    std::optional<strong::GroupStatus> status = node.engine().Look(group);
    if (!status || status->members.empty() || status->configuration_index > status->commit_index) {
      return status;
    }
    const auto [known, is_new] = committed_.try_emplace(group, *status);
    if (known->second.configuration_index < status->configuration_index) known->second = *status;
    return status;
  };
  std::set<NodeId> suspects;
  for (const cluster::PeerState& peer : process.controller.peers()) {
    if (peer.IsSuspect()) suspects.insert(peer.node);
  }
  const auto is_alive = [&](NodeId peer) { return !suspects.contains(peer); };
  const uint64_t rollbacks = node.engine().counters().rollbacks;
  cluster::ConvergenceWork work = cluster::PlanConvergence(
      {*member.view, node.id(), look, is_alive, how.map_is_stale, how.asks_if_left,
       node.engine().ForgottenEpoch(how.StartEpochAfter(rollbacks))});
  std::erase_if(work.create, [&](const cluster::ConvergenceWork::NewReplica& each) {
    return !cluster::MayCreateReplica(node.engine(), member.view->map(), each.group);
  });
  PerformConvergence(node.engine(), *member.view, work, [](GroupId) {});
  process.converged = cluster::Converged::Of(work);
  process.converged->rollbacks = rollbacks;
  if (!cluster::AdvanceSplits(node.engine(), member.view->map())) process.converged->acted = true;
  process.report = work.report;
  process.founded.clear();
  for (const strong::ClassId each : work.founded) process.founded.push_back(each.value());
}

// In place of server::SplitWatch, which asks each new group.
void SimMembers::FinishSplits(SimNode& node) {
  const auto view = members_.at(node.id()).view;
  for (const placement::ReplicaClass& each : view->map().classes) {
    bool is_served = each.splitting;
    for (uint32_t slot = 0; slot < parts_.ring_size && is_served; ++slot) {
      const GroupId child = cluster::SplitOrderOf(each, SlotId(static_cast<uint16_t>(slot))).child;
      is_served = std::ranges::any_of(parts_.cluster.nodes, [child](const auto& peer) {
        return peer.second->up() && peer.second->engine().reads().Leader(child) == peer.first;
      });
    }
    if (!is_served) continue;
    Write(node, [&](cluster::ClusterState& state) { return FinishSplit(state.map, each.id); });
  }
}

// --- forced recovery -----------------------------------------------------------------------------

std::optional<client::ReplicaList> SimMembers::ListReplicas(NodeId id) const {
  SimNode& node = parts_.cluster.At(id);
  const Member& member = members_.at(id);
  if (!node.up() || node.paused() || member.process == nullptr) return std::nullopt;
  client::ReplicaList list;
  list.map_epoch = member.view->epoch();
  for (const cluster::PeerState& peer : member.process->controller.peers()) {
    if (peer.health.liveness == cluster::Liveness::kAlive) list.alive.push_back(peer.node);
  }
  for (const GroupId group : node.engine().Groups()) {
    list.replicas.push_back(cluster::ReportOn(node.engine(), member.view->map(), group));
  }
  return list;
}

// As server::RunRecoveryStep, which waits where this relies on the command's next round.
void SimMembers::Recover(NodeId id, const client::RecoveryStep& step) {
  SimNode& node = parts_.cluster.At(id);
  node.In(Lag{0, parts_.beat_ns / kStepsPerBeat}.Draw(random_), [this, &node, step] {
    const auto view = MapOf(node.id());
    for (const client::RecoveryOrder& order : step.orders) {
      if (order.group == cluster::kMapGroup) continue;
      if (FindClassById(view->map(), strong::ClassOf(order.group).value()) == nullptr) return;
    }
    cluster::ExecuteOrders(node.engine(), view->map(), step.orders);
    if (!step.fence || node.engine().reads().Leader(cluster::kMapGroup) != node.id()) return;
    Write(node, [&](cluster::ClusterState& state) {
      return cluster::FenceAndRestoreSplits(state.map, step.lost, node.engine().reads().splits());
    });
  });
}

// --- the map -------------------------------------------------------------------------------------

SimMembers::StoredMap SimMembers::ReadMap(SimNode& node) {
  const auto record = state::Read(**node.store().NewView(), kMapScope, kStoredMapKey);
  CHECK(record);
  if (!*record) return {members_.at(node.id()).view->state(), 0};
  return {*cluster::DecodeMap((*record)->value), (*record)->version};
}

void SimMembers::Follow(SimNode& node) {
  const raft::LogIndex applied = node.engine().reads().Applied(cluster::kMapGroup);
  if (std::exchange(members_.at(node.id()).process->followed, applied) == applied) return;
  Take(node.id(), Intern(ReadMap(node).state));
}

void SimMembers::Take(NodeId node, const std::shared_ptr<const cluster::MapView>& view) {
  auto& own = members_.at(node).view;
  if (own == nullptr || own->epoch() < view->epoch()) own = view;
}

std::shared_ptr<const cluster::MapView> SimMembers::Intern(cluster::ClusterState state) {
  auto& view = views_[state.map.epoch];
  if (view == nullptr) {
    view = std::make_shared<const cluster::MapView>(std::move(state));
    NoteNewest(*view);
  } else if (EncodeMap(view->state()) != EncodeMap(state)) {
    parts_.invariants.Fail(fmt::format("there are two maps of epoch {}", view->epoch()));
  }
  return view;
}

void SimMembers::NoteNewest(const cluster::MapView& view) {
  const auto before = newest_.Get();
  if (!newest_.Publish(view.state()) || before == nullptr) return;
  if (std::ranges::any_of(view.map().classes, &placement::ReplicaClass::IsDedicated)) {
    parts_.invariants.BeginSplit();
    counts_.splits = 1;
  }
  const std::vector<GroupId> groups = Groups();
  std::erase_if(committed_,
                [&](const auto& each) { return std::ranges::count(groups, each.first) == 0; });
  if (view.map().recovery_epoch != before->map().recovery_epoch) return;
  for (const placement::ClusterNode& was : before->map().nodes) {
    const placement::ClusterNode& node = *view.Find(was.id);
    if (node.out && !was.out) ++counts_.marked_out;
    if (node.IsActive() && was.out) ++counts_.taken_back;
    if (node.state != placement::NodeState::kRemoved || was.state == node.state) continue;
    ++counts_.removed;
    for (const auto& [group, status] : committed_) {
      if (std::ranges::count(status.members, node.id, &strong::MemberStatus::node) == 0) continue;
      parts_.invariants.Fail(fmt::format("node {} is removed while it is a member of group {:#x}",
                                         node.id.value(), group.value()));
    }
  }
}

void SimMembers::Write(SimNode& node, const Edit& edit) {
  StoredMap stored = ReadMap(node);
  const placement::ClusterMap before = stored.state.map;
  const Result<bool> changed = edit(stored.state);
  if (!changed || !*changed) return;
  ++stored.state.map.epoch;
  if (const Status valid = ValidateChange(before, stored.state.map); !valid) {
    return parts_.invariants.Fail("an edit makes an invalid map: " + valid.error().message);
  }
  state::Transaction transaction;
  state::Compare& compare = transaction.compares.emplace_back();
  compare.key = kStoredMapKey;
  compare.kind =
      stored.version == 0 ? state::Compare::Kind::kAbsent : state::Compare::Kind::kVersion;
  compare.version = stored.version;
  state::Op& put = transaction.then_ops.emplace_back();
  put.key = kStoredMapKey;
  put.value = EncodeMap(stored.state);
  node.engine().Propose(cluster::kMapGroup,
                        state::EncodeCommand(kMapScope, node.clock().WallNanos(), transaction),
                        log::SpaceUse::kReserve, [](const Result<state::Applied>&) {});
}

void SimMembers::Change(const Edit& edit) {
  for (const auto& [id, node] : parts_.cluster.nodes) {
    if (!node->up() || node->engine().reads().Leader(cluster::kMapGroup) != id) continue;
    node->In(0, [this, &leader = *node, edit] { Write(leader, edit); });
  }
}

// --- between nodes -------------------------------------------------------------------------------

bool SimMembers::Admits(NodeId to, NodeId from) const {
  const auto& view = members_.at(to).view;
  const placement::ClusterNode* const sender = view == nullptr ? nullptr : view->Find(from);
  return sender != nullptr && sender->state != placement::NodeState::kRemoved;
}

bool SimMembers::KnowsARunningPeer(NodeId id) const {
  const auto& view = members_.at(id).view;
  return view == nullptr || std::ranges::any_of(view->map().nodes, [&](const auto& peer) {
           return peer.id != id && parts_.cluster.At(peer.id).up();
         });
}

void SimMembers::Carry(NodeId from, NodeId to, std::function<void(Process&)> task) {
  parts_.cluster.network.Carry(from, to, [this, to, arrived = std::move(task)] {
    parts_.cluster.At(to).In(0, [this, to, arrived] {
      if (const auto& process = members_.at(to).process) arrived(*process);
    });
  });
}

void SimMembers::Beat(NodeId from, NodeId to) {
  const Member& sender = members_.at(from);
  Carry(from, to,
        [this, from, to, epoch = sender.view->epoch(), report = sender.process->report,
         founded = sender.process->founded](Process& peer) {
          if (!Admits(to, from)) {
            // As server::Member::FollowUnknownPeer: all the peers that it knows may be gone.
            const auto& view = members_.at(to).view;
            if (view->Find(from) == nullptr && epoch > view->epoch()) Fetch(to, from);
            return Carry(to, from, [to](Process& own) { own.denied_by.push_back(to); });
          }
          peer.presence.Heard(from, parts_.cluster.At(to).clock().MonotonicNanos(), epoch);
          peer.presence.Reported(from, report);
          if (!founded.empty()) peer.presence.Founded(from, founded);
          Carry(to, from,
                [this, from, to, answer = members_.at(to).view->epoch(),
                 silent = peer.presence.silent()](Process& own) {
                  if (silent) own.presence.ToldSilent(*silent);
                  own.presence.Heard(to, parts_.cluster.At(from).clock().MonotonicNanos(), answer);
                });
        });
}

void SimMembers::Fetch(NodeId node, NodeId from) {
  Carry(node, from, [this, node, from](Process&) {
    Carry(from, node, [this, node, view = members_.at(from).view](Process&) { Take(node, view); });
  });
}

// --- for those who judge -------------------------------------------------------------------------

std::vector<GroupId> SimMembers::Groups() const {
  std::vector<GroupId> groups{cluster::kMapGroup};
  const auto view = newest_.Get();
  for (const placement::ReplicaClass& each : view->map().classes) {
    for (uint32_t slot = 0; slot < parts_.ring_size; ++slot) {
      groups.push_back(
          strong::GroupOf(cluster::ClassIdOf(each), SlotId(static_cast<uint16_t>(slot))));
    }
  }
  return groups;
}

std::vector<strong::MemberStatus> SimMembers::MembersOf(GroupId group) const {
  const auto found = committed_.find(group);
  return found == committed_.end() ? std::vector<strong::MemberStatus>() : found->second.members;
}

std::string SimMembers::WhyUnsettled() const {
  const auto view = newest_.Get();
  if (std::ranges::any_of(view->map().classes, &placement::ReplicaClass::splitting)) {
    return "the keyspace is still being split";
  }
  for (const GroupId group : Groups()) {
    const std::vector<NodeId> target = TargetOf(*view, group);
    const auto known = committed_.find(group);
    const auto is_up = [this](NodeId id) { return parts_.cluster.At(id).up(); };
    if (known == committed_.end() || !cluster::VotersAre(known->second, target) ||
        !std::ranges::all_of(target, is_up)) {
      return fmt::format("group {:#x} is not on the running nodes that the ring wants",
                         group.value());
    }
  }
  for (const placement::ClusterNode& node : view->map().nodes) {
    // Only a peer can tell a node that it was removed while it was down.
    if (node.state == placement::NodeState::kRemoved && !KnowsARunningPeer(node.id)) continue;
    SimNode& machine = parts_.cluster.At(node.id);
    const bool is_gone = node.out || node.state == placement::NodeState::kRemoved;
    const bool is_up = !node.out && node.state == placement::NodeState::kUp;
    if (node.state == placement::NodeState::kLeaving || (machine.up() ? !is_up : !is_gone)) {
      return fmt::format("node {} is {} and {}", node.id.value(), NodeStateName(node),
                         machine.up() ? "runs" : "does not run");
    }
    for (const GroupId group : machine.up() ? machine.engine().Groups() : std::vector<GroupId>()) {
      if (std::ranges::count(TargetOf(*view, group), node.id) > 0) continue;
      return fmt::format("node {} keeps a replica of group {:#x}", node.id.value(), group.value());
    }
  }
  return "";
}

}  // namespace metaring::sim
