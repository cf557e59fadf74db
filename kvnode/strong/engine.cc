// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/engine.h"

#include <algorithm>
#include <set>
#include <utility>

#include "kvnode/strong/engine_parts.h"
#include "kvnode/strong/group/renewal.h"
#include "kvnode/strong/group/split.h"
#include "kvnode/strong/group/stop.h"
#include "kvnode/strong/membership.h"

namespace metaring::strong {
namespace {

constexpr uint8_t kStalledTicks = 30;  // MemberStatus::stalled

tl::unexpected<Error> NoReplica() {
  return Fail(ErrorCode::kUnavailable, "this node has no replica of the group");
}
tl::unexpected<Error> Ended() {
  return Fail(ErrorCode::kUnavailable, "the node is shutting down");
}

}  // namespace

Engine::Engine(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}

Result<std::unique_ptr<Engine>> Engine::Open(const EngineOptions& options, const World& world) {
  ASSIGN_OR_RETURN(Recovered recovered, Recover(world.log, world.store));
  const raft::SupportEpoch support_from(options.numbers_from);
  recovered.node.incarnation = std::max(recovered.node.incarnation, options.numbers_from);
  recovered.node.support = std::max(recovered.node.support, support_from);
  RETURN_IF_ERROR(EmptySpool(world.spool));
  auto parts = std::make_unique<Parts>(options, world, recovered.node);
  parts->shared.node_at = recovered.node_at;
  RETURN_IF_ERROR(LoadSplits(parts->shared));
  for (auto& [id, group] : recovered.groups) parts->lifecycle.Restore(id, group);
  parts->rollback.Start();
  parts->support.Start();
  parts->scrubber.Start();
  return std::unique_ptr<Engine>(new Engine(std::move(parts)));
}

Engine::~Engine() {
  Shared& shared = parts_->shared;
  shared.failed = true;
  for (auto& [id, group] : shared.groups) parts_->Forget(group);
  parts_->lifecycle.Stop();
  // A callback may ask again, and gets its answer now.
  while (!shared.answers.empty()) {
    for (const auto& answer : std::exchange(shared.answers, {})) answer();
  }
}

// -------------------------------------------------------------------------------------------------
// Reports

void Engine::Receive(NodeId from, PeerMessage&& message) {
  Shared& shared = parts_->shared;
  if (shared.failed) return;
  ++shared.counters.messages_received;
  parts_->waits.SetReachable(from, true);
  if (!IsSane(message) || from == shared.host.self || from == NodeId()) {
    ++shared.counters.messages_refused;
    return;
  }
  if (!parts_->ReceiveChecks(from, message)) {
    ++shared.counters.messages_refused;
    return;
  }
  if (message.heartbeat) parts_->support.Receive(from, *message.heartbeat);
  if (message.heartbeat_reply) parts_->support.Receive(from, *message.heartbeat_reply);
  if (message.wants_heartbeat) parts_->support.Renew(from);
  for (GroupMessage& group : message.groups) {
    parts_->NoteCampaign(from, group.message);
    parts_->replication.Receive(from, std::move(group));
  }
  for (const Confirmation& asked : message.questions) parts_->reads.ReceiveQuestion(from, asked);
  for (const Confirmation& given : message.confirmations) {
    parts_->reads.ReceiveConfirmation(from, given);
  }
  for (const SnapshotChunk& chunk : message.chunks) parts_->receiver.Receive(from, chunk);
  for (const SnapshotReply& reply : message.snapshot_replies) parts_->sender.Receive(from, reply);
}

void Engine::LogDurable(log::Lsn durable) {
  Shared& shared = parts_->shared;
  if (shared.failed) return;
  for (LogStage::Done& done : shared.stage.Durable(durable)) {
    if (!done.token) {
      done.then();
    } else if (Group* const group = shared.Find(done.group)) {
      group->core.Persisted(*done.token);
      group->unannounced = true;
      shared.Touch(*group);
    }
  }
}

void Engine::StoreFlushed() {
  Shared& shared = parts_->shared;
  if (shared.failed) return;
  const uint64_t flushed = shared.world.store.flushed();
  for (auto& [id, group] : shared.groups) {
    group.flushed.Flushed(flushed, group.applied);
  }
  shared.Schedule();
}

void Engine::SetReachable(NodeId peer, bool reachable) {
  Shared& shared = parts_->shared;
  if (shared.failed) return;
  if (!reachable) parts_->replication.Drop(peer);
  if (!reachable) parts_->sender.Drop(peer);
  if (!reachable) shared.peer_pace.Forget(peer);
  if (!reachable) parts_->rollback.StopAwaiting(peer);
  parts_->support.Doubt(peer);
  parts_->waits.SetReachable(peer, reachable);
  parts_->truncator.SetReachable(peer, reachable);
  for (auto& [id, group] : shared.groups) {
    if (!group.Leads()) continue;
    group.core.SetReachable(peer, reachable);
    if (group.core.HasOutput()) shared.Touch(group);
  }
}

void Engine::Doubt(NodeId peer) {
  if (!parts_->shared.failed) parts_->support.Doubt(peer);
}

void Engine::Suspect(NodeId peer) {
  if (!parts_->shared.failed) parts_->support.Suspect(peer);
}

void Engine::SuspectAll() {
  if (!parts_->shared.failed) parts_->support.SuspectAll();
}

void Engine::RenewFollowers(int64_t leases) {
  if (!parts_->shared.failed) parts_->support.RenewAll(leases);
}

void Engine::PeerWritable(NodeId peer) {
  if (parts_->shared.failed) return;
  parts_->replication.Retry(peer);
  parts_->shared.Schedule();
}

// -------------------------------------------------------------------------------------------------
// Groups

void Engine::CreateGroup(GroupId id, raft::WriteAck write_ack,
                         const raft::Configuration& configuration, StatusCallback done) {
  Shared& shared = parts_->shared;
  if (shared.failed) return shared.Answer([done = std::move(done)] { done(Ended()); });
  // In the time that a rolled-back node has forgotten, it may have been a voter of the group.
  const bool forgot = shared.rolled_back && configuration.members().empty();
  parts_->lifecycle.Create(id, {write_ack, {}, {}, configuration, forgot}, std::move(done));
}

void Engine::RecreateGroup(GroupId id, raft::WriteAck write_ack,
                           const raft::Configuration& configuration, StatusCallback done) {
  Shared& shared = parts_->shared;
  if (shared.failed) return shared.Answer([done = std::move(done)] { done(Ended()); });
  const raft::RepairId damage(shared.options.numbers_from + 1);
  parts_->lifecycle.Create(id, {write_ack, damage, {}, configuration, true}, std::move(done));
}

std::optional<int64_t> Engine::ForgottenEpoch(int64_t start_epoch) {
  return parts_->rollback.ForgottenEpoch(start_epoch);
}

void Engine::Campaign(GroupId id) {
  Group* const group = parts_->shared.Find(id);
  if (group != nullptr && !parts_->shared.failed) parts_->lifecycle.Campaign(*group);
}

void Engine::DestroyGroup(GroupId id, StatusCallback done) {
  Shared& shared = parts_->shared;
  if (shared.failed) return shared.Answer([done = std::move(done)] { done(Ended()); });
  if (Group* const group = shared.Find(id)) parts_->Forget(*group);
  parts_->lifecycle.Destroy(id, std::move(done));
}

std::vector<GroupId> Engine::Groups() const {
  std::vector<GroupId> ids;
  for (const auto& [id, group] : parts_->shared.groups) ids.push_back(id);
  return ids;
}

Result<bool> Engine::EraseKeyspaces(const std::function<bool(KeyspaceId)>& is_gone) {
  if (parts_->shared.failed) return true;
  return parts_->applier.EraseKeyspaces(is_gone);
}

void Engine::Distrust(GroupId id, const Error& error) {
  Group* const group = parts_->shared.Find(id);
  if (group != nullptr && !parts_->shared.failed) strong::Distrust(parts_->shared, *group, error);
}

void Engine::StopGroup(GroupId id, std::string reason) {
  Group* const group = parts_->shared.Find(id);
  if (group == nullptr || parts_->shared.failed) return;
  strong::StopGroup(parts_->shared, *group, std::move(reason));
}

// -------------------------------------------------------------------------------------------------
// Integrity

void Engine::Verify(const std::vector<GroupId>& groups) {
  if (!parts_->shared.failed) parts_->scrubber.Verify(groups);
}

Verification Engine::verification() const {
  return parts_->scrubber.verification();
}

Status Engine::KeepCopy(GroupId id, const std::vector<NodeId>& target) {
  Group* const group = parts_->shared.Find(id);
  if (parts_->shared.failed) return Ended();
  if (group == nullptr || !(group->diverged || group->incomplete) || group->erasing) {
    return Fail(ErrorCode::kNotFound, "this node has no copy of the group to keep");
  }
  parts_->divergence.Forget(id);
  strong::KeepCopy(parts_->shared, *group);
  if (!target.empty()) RETURN_IF_ERROR(ForceIfUnelectable(parts_->shared, *group, target));
  parts_->lifecycle.Campaign(*group);
  return {};
}

void Engine::DiscardCopy(GroupId id, StatusCallback done) {
  Shared& shared = parts_->shared;
  const Group* const group = shared.Find(id);
  if (group == nullptr || !group->diverged) {
    return shared.Answer([done = std::move(done)] {
      done(Fail(ErrorCode::kNotFound, "this node has no diverged copy of the group"));
    });
  }
  DestroyGroup(
      id, [this, id, write_ack = group->write_ack, then = std::move(done)](const Status& gone) {
        if (!gone || parts_->shared.failed) return then(gone);
        // Without a configuration it does not campaign.
        parts_->lifecycle.Create(id, {write_ack, {}, {}, {}}, [then](const Status& created) {
          // Convergence may have been quicker.
          then(!created && created.error().code == ErrorCode::kExists ? Status() : created);
        });
      });
}

log::Lsn Engine::TrimLog() {
  return parts_->truncator.Trim();
}

// -------------------------------------------------------------------------------------------------
// Requests

void Engine::Propose(GroupId id, Bytes command, log::SpaceUse use, ProposeCallback done) {
  Shared& shared = parts_->shared;
  const auto refuse = [&](Error error) {
    shared.Answer([done = std::move(done), error = std::move(error)] { done(Fail(error)); });
  };
  Group* const group = shared.Find(id);
  if (shared.failed || group == nullptr) return refuse(NoReplica().value());
  if (command.size() > kEntryBytesMax) {
    return refuse(
        {ErrorCode::kInvalidArgument, "the command exceeds the size limit of a log entry"});
  }
  if (group->Leads() && use == log::SpaceUse::kNormal && !parts_->disk.FindRoom(*group)) {
    if (!shared.world.store.usage().Full() && parts_->truncator.MakeRoom()) {
      return refuse({ErrorCode::kBusy, "the log is being trimmed to make room; retry later"});
    }
    return refuse({ErrorCode::kNoSpace,
                   "the disk or the quota is full: only reads and deletes are accepted"});
  }
  const uint64_t waiting = group->waiting ? group->waiting->proposed_bytes : 0;
  const bool too_much = waiting + command.size() > shared.options.uncommitted_bytes_max;
  if (group->Leads() && (shared.stage.Full() || (waiting > 0 && too_much))) {
    return refuse({ErrorCode::kBusy, "too many writes are waiting to be stored; retry later"});
  }
  if (group->core.HandsOver()) {
    Waiting& clients = shared.WaitingOf(*group);
    const uint64_t bytes = command.size();
    clients.proposed_bytes += bytes;
    const auto kept = std::make_shared<Bytes>(std::move(command));
    clients.held.push_back({bytes, [this, id, kept, use, done = std::move(done)] {
                              Propose(id, std::move(*kept), use, done);
                            }});
    return;
  }
  const auto proposed = group->core.Propose();
  if (!proposed) return refuse(proposed.error());
  ++shared.counters.proposals;
  parts_->support.NoteRequests(*group, 1);
  shared.pace.Stamp(command, group->core.term().value(), shared.Now());
  Waiting& clients = shared.WaitingOf(*group);
  clients.proposed_bytes += command.size();
  clients.proposals.push_back({proposed->index, command.size(), std::move(done)});
  shared.AppendOwn(*group, proposed->index,
                   {EntryKind::kCommand, std::make_shared<const Bytes>(std::move(command))});
}

bool Engine::IsFull(NodeId node) const {
  return parts_->shared.DiskOf(node) == DiskState::kFull;
}

void Engine::Read(GroupId id, ReadMode mode, ReadCallback done) {
  Shared& shared = parts_->shared;
  Group* const group = shared.Find(id);
  if (shared.failed || group == nullptr) {
    return shared.Answer([done = std::move(done)] { done(NoReplica()); });
  }
  if (mode != ReadMode::kStale) parts_->support.NoteRequests(*group, 1);
  parts_->reads.Read(*group, mode, std::move(done));
}

void Engine::AwaitLeader(GroupId id, int64_t wait_ns, LeaderCallback done) {
  parts_->waits.Await(id, wait_ns, std::move(done));
}

Status Engine::TransferLeadership(GroupId id, NodeId target) {
  Group* const group = parts_->shared.Find(id);
  if (group == nullptr) return NoReplica();
  Status begun = group->core.TransferLeadership(target);
  parts_->shared.Touch(*group);
  return begun;
}

void Engine::AnnounceShutdown() {
  parts_->shared.shuts_down = true;
  parts_->shared.Schedule();
}

Status Engine::SetVoters(GroupId id, std::vector<NodeId> voters) {
  Group* const group = parts_->shared.Find(id);
  if (group == nullptr) return NoReplica();
  if (!group->Leads()) {
    return Fail(ErrorCode::kUnavailable, "this replica does not lead the group");
  }
  RETURN_IF_ERROR(raft::Configuration::OfVoters(voters).Check());
  parts_->shared.WaitingOf(*group).target = std::move(voters);
  StepToTarget(parts_->shared, *group);
  parts_->shared.Tick(*group);
  parts_->shared.Schedule();
  return {};
}

void Engine::OnChangeListGrown(std::function<void(state::Scope, uint64_t)> listener) {
  parts_->shared.on_list_grown = std::move(listener);
}

void Engine::SetMoveRate(uint64_t bytes_per_second) {
  parts_->shared.moves.SetRate(bytes_per_second);
}

void Engine::AskIfLeft(GroupId id, const std::vector<NodeId>& nodes) {
  Group* const group = parts_->shared.Find(id);
  if (group == nullptr || parts_->shared.failed) return;
  std::set<NodeId> asked(nodes.begin(), nodes.end());
  if (group->core.HasLeft()) {
    for (const raft::Member& member : group->core.configuration().members()) {
      asked.insert(member.node);
    }
  }
  asked.erase(parts_->shared.host.self);
  for (const NodeId node : asked) {
    group->core.AskIfLeft(node);
    // Its own configuration may not name them, and the operator chooses among all copies.
    if (group->diverged)
      parts_->shared.outbox.Add(node, ReplicaReport{id, ReportKind::kDiverged, {}});
  }
  parts_->shared.Touch(*group);
}

Status Engine::ChangeConfiguration(GroupId id, const raft::Configuration& configuration) {
  Group* const group = parts_->shared.Find(id);
  if (group == nullptr) return NoReplica();
  return ProposeConfiguration(parts_->shared, *group, configuration);
}

Status Engine::Force(GroupId id, const ForceOrder& order) {
  Group* const group = parts_->shared.Find(id);
  if (parts_->shared.failed || group == nullptr) return NoReplica();
  return strong::Force(parts_->shared, *group, order);
}

Status Engine::Split(const SplitOrder& order) {
  Group* const group = parts_->shared.Find(order.parent);
  if (parts_->shared.failed || group == nullptr) return NoReplica();
  return ProposeSplit(parts_->shared, *group, order);
}

bool Engine::AwaitsSplit(const SplitOrder& order) const {
  return strong::AwaitsSplit(parts_->shared, order);
}

bool Engine::ClaimKeyspace(const SplitOrder& order) {
  return !parts_->shared.failed && strong::ClaimKeyspace(parts_->shared, order);
}

// -------------------------------------------------------------------------------------------------
// Looks

std::optional<GroupStatus> Engine::Look(GroupId id) const {
  const Group* const group = parts_->shared.Find(id);
  if (group == nullptr) return std::nullopt;
  const raft::Core& core = group->core;
  GroupStatus status{id,
                     core.role(),
                     core.term(),
                     core.leader(),
                     core.log().base(),
                     core.log().last_index(),
                     core.commit_index(),
                     group->applied,
                     core.damaged() && !parts_->lifecycle.IsRejoining(*group),
                     group->erasing,
                     {},
                     {},
                     core.HasLeft()};
  for (const raft::Member& member : core.configuration().members()) {
    MemberStatus known{member.node, member.role, member.in_sync, {}, {}, true};
    if (member.node == parts_->shared.host.self) known.match = core.durable_index();
    for (const raft::Progress& progress : core.progress()) {
      if (progress.node() != member.node) continue;
      known.match = progress.match();
      known.state = progress.state();
      known.reachable = progress.reachable;
      known.stalled = progress.behind_ticks >= kStalledTicks;
      // A renewal, of which the core knows nothing.
      if (parts_->sender.Sends(id, member.node)) known.state = raft::ProgressState::kSnapshot;
    }
    known.disk_blocked = parts_->shared.IsBlocked(member.node);
    status.members.push_back(known);
  }
  status.stopped = core.stopped();
  status.configuration_index = core.configuration_index();
  status.diverged = group->diverged;
  status.incomplete = group->incomplete;
  status.unsound = group->distrusted || group->unreadable || group->diverged;
  status.sole_history = group->superseded < group->commit && parts_->shared.ChecksAllowed();
  if (group->waiting) status.target = group->waiting->target;
  return status;
}

const raft::Core* Engine::CoreOf(GroupId id) const {
  const Group* const group = parts_->shared.Find(id);
  return group == nullptr ? nullptr : &group->core;
}

EngineCounters Engine::counters() const {
  EngineCounters counters = parts_->shared.counters;
  counters.messages_sent = parts_->shared.outbox.messages_sent();
  return counters;
}

const ReadTable& Engine::reads() const {
  return parts_->shared.table;
}

uint64_t Engine::incarnation() const {
  return parts_->shared.node.incarnation;
}

}  // namespace metaring::strong
