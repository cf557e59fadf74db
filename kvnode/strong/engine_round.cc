// SPDX-License-Identifier: Apache-2.0
//
// The round: what all touched cores want, done once for all of them.
#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/base/wake_batch.h"
#include "kvnode/strong/engine_parts.h"
#include "kvnode/strong/group/renewal.h"
#include "kvnode/strong/group/split.h"
#include "kvnode/strong/membership.h"

namespace metaring::strong {

Engine::Parts::Parts(const EngineOptions& options, const World& world, const NodeRecord& found)
    : shared(options, world, found) {
  shared.run_round = [this] { RunRound(); };
}

Engine::Parts::~Parts() {
  if (tick_) shared.world.timers.Cancel(*tick_);
  if (look_) shared.world.timers.Cancel(*look_);
  if (wake_) shared.world.timers.Cancel(*wake_);
}

void Engine::Parts::RunRound() {
  if (shared.failed) return;
  ++shared.counters.rounds;
  shared.read_back_bytes = 0;
  shared.UpdateTermIds();
  shared.UpdateValueFiles();
  disk.Run();
  ProposeDeferredSplits(shared);
  lifecycle.StartChildren();
  if (const auto again_ns = rollback.Run()) ArmWake(again_ns);
  divergence.Run();
  replication.GoOn();
  PerformAll();
  support.Refresh();
  reads.Ask();
  if (replication.SendAlong()) PerformAll();
  // A pass cannot see the groups that are being destroyed or created.
  truncator.Run(lifecycle.Busy() || lifecycle.Creates());
  replication.Write();
  sender.Run();
  receiver.Run();
  shared.outbox.Send();
  applier.Run();
  ArmWake(scrubber.Run());
  lifecycle.Run();
  for (Group* const group : shared.applied_in_round) reads.Serve(*group);
  shared.applied_in_round.clear();
  shared.payloads.Shrink([this](GroupId id, raft::LogIndex index) {
    Group* const group = shared.Find(id);
    Entries::Slot* const slot = group == nullptr ? nullptr : group->entries.Find(index);
    if (slot == nullptr || !slot->entry.payload) return PayloadCache::Eviction::kGone;
    if (index > group->applied || !slot->placed) return PayloadCache::Eviction::kNeeded;
    group->entries.DropPayload(shared.payloads, *slot);
    return PayloadCache::Eviction::kGone;
  });
  ArmTick();
  ArmLook();
  // Last, for they may call the engine.
  const WakeBatch together;
  shared.RunAnswers();
}

void Engine::Parts::PerformAll() {
  // What is sent frees cores to want more; their bounds on what is in flight end this.
  while (!shared.touched.empty()) {
    for (Group* const group : std::exchange(shared.touched, {})) {
      group->touched = false;
      Perform(*group, group->core.TakeOutput());
    }
  }
}

void Engine::Parts::Perform(Group& group, raft::Output&& output) {
  // Before anything that this input caused can reach anybody (raft/read_gate.h).
  shared.table.PublishGate(group.id(), group.core.Gate(), group.core.leader());
  // Before `persist`, whose completion tells the core that the repair is durable.
  if (output.repaired) {
    ++shared.counters.repairs;
    NoteRecovery(shared, group);
    shared.stage.Add(group.id(), RecordType::kRepaired, EncodeRepaired(group.damage));
    shared.stage.Mark([] {});
  }
  if (output.persist) {
    const auto& hard_state = output.persist->hard_state;
    if (hard_state && hard_state->vote == shared.host.self) ++shared.counters.campaigns;
    replication.Stage(group, *output.persist);
  }
  if (output.new_term) ++shared.counters.terms;
  for (raft::Message& message : output.messages) {
    const NodeId to = message.to;
    Bytes history = HistoryToSend(shared, group, message);
    shared.outbox.Add(to, GroupMessage{std::move(message), {}, std::move(history)});
  }
  for (raft::AppendOrder& order : output.appends) replication.Send(group, std::move(order));
  for (const NodeId peer : output.deferred) replication.Defer(group, peer);
  for (const NodeId peer : output.snapshots) sender.Want(group, peer);
  if (output.commit_index > group.commit) group.commit = output.commit_index;
  if (group.commit > group.applied || group.record_due) applier.Want(group);
  if (output.reads) reads.Confirmed(group, *output.reads);
  if (output.install) receiver.Install(group, *output.install);
  if (output.wanted_configuration) {
    // It is wanted again, if it still is, at the core's next look.
    (void)ProposeConfiguration(shared, group, *output.wanted_configuration);
  }
  if (output.repaired) {
    group.record_due = true;
    applier.Want(group);
  }
  if (output.role_changed) RoleChanged(group);
  Settle(group);
  reads.Serve(group);
  if (group.core.NeedsTick()) shared.Tick(group);
  if (group.core.HasOutput()) shared.Touch(group);
}

void Engine::Parts::RoleChanged(Group& group) {
  shared.heartbeats_stale = true;
  if (group.Leads()) ++shared.counters.leaderships;
  if (group.core.leader() != NodeId()) shared.Rank(group);
  waits.Look(group);
  LogDebug("strong", "group {:#x} is {} in term {}, led by {}", group.id().value(),
           group.Leads() ? "leader" : "not leader", group.core.term().value(),
           group.core.leader().value());
}

void Engine::Parts::Settle(Group& group) {
  if (!group.waiting) return;
  Waiting& waiting = *group.waiting;
  if (!group.Leads() || waiting.term != group.core.term()) return shared.EndWaiting(group);
  if (!group.core.HandsOver()) {
    for (HeldProposal& held : std::exchange(waiting.held, {})) {
      waiting.proposed_bytes -= held.bytes;
      shared.Answer(std::move(held.again));
    }
  }
  const bool idle = waiting.proposals.empty() && waiting.held.empty() && waiting.reads.empty() &&
                    waiting.target.empty();
  if (idle) group.waiting.reset();
}

void Engine::Parts::ArmTick() {
  if (tick_ || shared.ticking.empty()) return;
  const int64_t tick_ns = std::max(shared.options.tick_ns, support.CongestionNanos());
  tick_ = shared.world.timers.RunAt(shared.Now() + tick_ns, [this] {
    tick_.reset();
    OnTick();
  });
}

void Engine::Parts::OnTick() {
  // A write takes two. A leader that needs more may have lost followers that it takes for asleep.
  constexpr uint8_t kStuckTicks = 4;
  std::set<GroupId> next;
  for (const GroupId id : std::exchange(shared.ticking, {})) {
    Group* const group = shared.Find(id);
    if (group == nullptr) continue;
    group->ticking = false;
    if (group->core.NeedsTick()) group->core.Tick();
    reads.Tick(*group);
    StepToTarget(shared, *group);
    StepToRenewal(shared, *group);
    shared.Touch(*group);
    if (group->core.NeedsTick() || group->waiting || group->distrusted) next.insert(id);
    const int ticks = next.contains(id) ? std::min<int>(group->ticks_in_a_row + 1, kStuckTicks) : 0;
    group->ticks_in_a_row = static_cast<uint8_t>(ticks);
    if (ticks == kStuckTicks) support.RenewFollowers(*group);
  }
  for (const GroupId id : next) shared.Tick(*shared.Find(id));
  replication.Retry();
  sender.Tick();
  ArmTick();
}

void Engine::Parts::ArmLook() {
  if (look_ || !(replication.Defers() || reads.Asks())) return;
  look_ = shared.world.timers.RunAt(shared.Now() + shared.options.defer_ns, [this] {
    look_.reset();
    OnLook();
  });
}

void Engine::Parts::OnLook() {
  shared.host.late = shared.peer_pace.Late(shared.Now());
  shared.host.late.merge(sender.Receivers());
  replication.SendDeferred();
  reads.AskOthers();
  ArmLook();
}

void Engine::Parts::ArmWake(std::optional<int64_t> at_ns) {
  constexpr int64_t kWatchEveryNanos = 1'000'000'000;
  if (shared.options.integrity.disk_probe_ns > 0 || divergence.Busy()) {
    at_ns = std::min(at_ns.value_or(INT64_MAX), shared.Now() + kWatchEveryNanos);
  }
  if (!at_ns || (wake_ && wake_at_ns_ <= *at_ns)) return;
  if (wake_) shared.world.timers.Cancel(*wake_);
  wake_at_ns_ = *at_ns;
  wake_ = shared.world.timers.RunAt(*at_ns, [this] {
    wake_.reset();
    shared.Schedule();
  });
}

bool Engine::Parts::ReceiveChecks(NodeId from, const PeerMessage& message) {
  const bool is_current = !message.mark || rollback.Judge(from, *message.mark);
  if (!is_current) shared.scrub_soon = true;
  if (is_current && message.mark && (message.mark_query || !message.mark->starts.empty())) {
    shared.outbox.To(from).mark_accepted = message.mark->process;
    shared.Schedule();
  }
  if (message.mark_accepted == rollback.process()) {
    shared.outbox.MarkAccepted(from);
    rollback.NoteAccepted(from);
  }
  // A replica that is being created would be left out. The notice comes again.
  const bool creates = lifecycle.Creates() || !shared.splits.children.empty();
  if (message.rollback && !creates) rollback.Receive(from, *message.rollback);
  for (const ReplicaReport& report : message.reports) {
    if (report.kind == ReportKind::kDiverged) {
      divergence.Receive(from, report);
    } else {
      scrubber.Receive(from, report);
    }
  }
  return is_current;
}

void Engine::Parts::NoteCampaign(NodeId from, const raft::Message& message) {
  if (!std::holds_alternative<raft::VoteRequest>(message.body)) return;
  const Group* const group = shared.Find(message.group);
  if (group == nullptr) return;
  if (group->Leads()) return support.Renew(from);
  support.Doubt(group->core.leader());
}

void Engine::Parts::Forget(Group& group) {
  shared.EndWaiting(group);
  std::erase(shared.touched, &group);
  std::erase(shared.applied_in_round, &group);
  shared.ticking.erase(group.id());
  applier.Forget(group);
  replication.Forget(group);
  sender.Forget(group);
  receiver.Forget(group);
  waits.Forget(group.id());
  divergence.Forget(group.id());
  shared.heartbeats_stale = true;
}

}  // namespace metaring::strong
