// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/lease_gate.h"

#include <algorithm>
#include <string>
#include <utility>

#include "kvnode/state/history_rows.h"
#include "kvnode/state/locks.h"

namespace metaring::server {
namespace {

using LeaseVerdict = lease::Table::Verdict;

// Read threads are few, and requests for other keys need them.
constexpr std::chrono::milliseconds kThreadPatience{20};

tl::unexpected<Error> FenceHasEnded() {
  return Fail(ErrorCode::kStale,
              "the write was not applied because its lease has expired or was evicted");
}

bool IsWriteAsk(const lease::Terms& ask) {
  return ask.want.mode == lease::Mode::kWrite;
}

bool AsksForWriteLease(const lease::Claim& claim) {
  return std::ranges::any_of(claim.asks, IsWriteAsk);
}

std::chrono::nanoseconds PatienceOfCaller(std::chrono::milliseconds patience) {
  const fiber::Task* const task = fiber::CurrentTask();
  if (task == nullptr) return kThreadPatience;
  const auto left = task->deadline() - std::chrono::steady_clock::now();
  return std::min<std::chrono::nanoseconds>(patience, left / 2);
}

}  // namespace

Status LeaseProof::Check(strong::Engine& engine, GroupId group) const {
  if (slot == nullptr) return {};
  if (group != slot->group || !slot->IsLedBy(engine)) {
    return Fail(ErrorCode::kUnavailable, "the slot's leader has changed; try again");
  }
  if (claim.granted != 0) {
    lease::Table::Output output;
    {
      const MutexLock lock(slot->mutex);
      slot->table.Log(claim.caller, claim.granted, lease::Reach::kDirectory,
                      tables->parts().clock.MonotonicNanos());
      output = slot->table.Take();
    }
    if (std::exchange(output.has_commands, false)) tables->ProposeCommands(slot, engine);
    tables->Publish(slot, std::move(output));
  }
  if (claim.fences.empty()) return {};
  // The engine would hold the write, and might propose it after the session's removal.
  if (engine.CoreOf(group)->HandsOver())
    return Fail(ErrorCode::kUnavailable, "the slot's leader is changing; try again");
  // The session's removal is proposed after this turns false, so it follows this write in the log.
  const MutexLock lock(slot->mutex);
  if (!slot->table.FencesHold(claim)) return FenceHasEnded();
  return {};
}

LeasePass::~LeasePass() {
  if (access_ == nullptr) return;
  const MutexLock lock(proof_.slot->mutex);
  proof_.slot->table.Exit(*access_);
}

// The transaction passed the gate before, and its Settle recalls nothing.
bool LeaseGate::IsLocked(const LeaseSlot& slot, ByteView prefix) const {
  const auto view = tables_.parts().store.NewView();
  if (!view) return true;
  const auto writers = state::WritersIn(**view, slot.scope, prefix, {});
  return !writers || !writers->empty();
}

LeaseVerdict LeaseGate::Try(const SharedLeaseSlot& slot, lease::Access& access,
                            std::chrono::nanoseconds wait) {
  lease::Table::Output output;
  LeaseVerdict verdict = LeaseVerdict::kWait;
  {
    const MutexLock lock(slot->mutex);
    const int64_t now_ns = tables_.parts().clock.MonotonicNanos();
    if (slot->write_lease_pauses.IsPaused(now_ns)) std::erase_if(access.claim.asks, IsWriteAsk);
    verdict = slot->table.Check(access, now_ns);
    if (verdict == LeaseVerdict::kGo && !access.claim.asks.empty()) {
      access.claim.granted = slot->table.Grant(
          access.claim, now_ns, [&](ByteView prefix) { return IsLocked(*slot, prefix); });
    }
    output = slot->table.Take();
    if (verdict == LeaseVerdict::kWait && output.notices.empty() && wait.count() > 0) {
      slot->changed.WaitFor(slot->mutex, wait);
    }
  }
  tables_.Publish(slot, std::move(output));
  return verdict;
}

Status LeaseGate::Await(const SharedLeaseSlot& slot, lease::Access& access,
                        std::chrono::milliseconds patience) {
  LeaseVerdict verdict = Try(slot, access, {});
  if (verdict == LeaseVerdict::kWait) {
    ++tables_.usage().waits;
    const Clock& clock = tables_.parts().clock;
    const bool on_fiber = fiber::CurrentTask() != nullptr;
    std::atomic<size_t>& waiting = on_fiber ? waiting_fibers_ : waiting_threads_;
    const bool has_room = waiting++ < (on_fiber ? kWaitingFibersMax : kWaitingThreadsMax);
    const int64_t end_ns =
        clock.MonotonicNanos() + (has_room ? PatienceOfCaller(patience).count() : 0);
    while (verdict == LeaseVerdict::kWait && tables_.IsCurrent(*slot) && !fiber::Cancelled()) {
      const std::chrono::nanoseconds left(end_ns - clock.MonotonicNanos());
      verdict = Try(slot, access, left);
      if (left.count() <= 0) break;
    }
    --waiting;
  }
  if (verdict == LeaseVerdict::kGo) return {};
  RETURN_IF_ERROR(Confirm(*slot));
  if (verdict == LeaseVerdict::kFenced) return FenceHasEnded();
  if (verdict == LeaseVerdict::kConflict) {
    return Fail(ErrorCode::kConflict,
                "a fenced write cannot wait for another client's write lease; try again");
  }
  const MutexLock lock(slot->mutex);
  slot->table.GiveUp(access, tables_.parts().clock.MonotonicNanos());
  return Fail(ErrorCode::kBusy, std::string(kLeaseNotReturned));
}

Result<LeasePass> LeaseGate::Enter(GroupId group, KeyspaceId keyspace, lease::Access access,
                                   std::chrono::milliseconds patience) {
  LeasePass pass;
  ASSIGN_OR_RETURN(pass.proof_.slot, tables_.Await(group, keyspace));
  const SharedLeaseSlot& slot = pass.proof_.slot;
  pass.proof_.tables = &tables_;
  pass.proof_.claim.caller = access.claim.caller;
  pass.proof_.claim.fences = access.claim.fences;
  pass.access_ = std::make_unique<lease::Access>(std::move(access));
  {
    const MutexLock lock(slot->mutex);
    slot->table.Enter(*pass.access_);
  }
  // A session that joins from now on finds this write entered.
  if (slot->has_sessions || !pass.proof_.claim.fences.empty()) {
    RETURN_IF_ERROR(Await(slot, *pass.access_, patience));
    pass.proof_.claim.granted = pass.access_->claim.granted;
  }
  return pass;
}

uint64_t LeaseGate::VersionAtGrant(const LeasePass& pass) const {
  if (pass.granted() == 0) return UINT64_MAX;
  const LeaseSlot& slot = *pass.proof().slot;
  const auto view = tables_.parts().store.NewView();
  if (!view) return UINT64_MAX;
  const auto retention = state::ReadRetention(**view, slot.scope);
  if (!retention) return UINT64_MAX;
  return tables_.parts().reads.StandingOf(slot.group).applied.value() + retention->offset;
}

uint64_t LeaseGate::LoggedGrant(const LeasePass& pass) {
  const uint64_t id = pass.granted();
  if (id == 0) return 0;
  const SharedLeaseSlot& slot = pass.proof().slot;
  const lease::Caller& caller = pass.proof().claim.caller;
  const Clock& clock = tables_.parts().clock;
  {
    const MutexLock lock(slot->mutex);
    if (slot->table.LogStateOf(caller, id) == lease::LogState::kLogged) return id;
  }
  tables_.Update(slot, [&](lease::Table& table) {
    table.Log(caller, id, lease::Reach::kLease, clock.MonotonicNanos());
  });
  const std::chrono::nanoseconds patience =
      fiber::CurrentTask() == nullptr ? kPatience : PatienceOfCaller(kPatience);
  const int64_t end_ns = clock.MonotonicNanos() + patience.count();
  {
    const MutexLock lock(slot->mutex);
    while (slot->table.LogStateOf(caller, id) == lease::LogState::kPending) {
      const std::chrono::nanoseconds left(end_ns - clock.MonotonicNanos());
      if (left.count() <= 0 || fiber::Cancelled()) break;
      slot->changed.WaitFor(slot->mutex, left);
    }
    if (slot->table.LogStateOf(caller, id) == lease::LogState::kLogged) return id;
  }
  tables_.Update(slot,
                 [&](lease::Table& table) { table.Withdraw(caller, id, clock.MonotonicNanos()); });
  return 0;
}

Result<SharedLeaseSlot> LeaseGate::AwaitRead(GroupId group, KeyspaceId keyspace,
                                             std::vector<lease::Span> spans, lease::Claim* claim) {
  lease::Access access{claim == nullptr ? lease::Claim() : *claim, std::move(spans), {}};
  access.claim.granted = 0;
  ASSIGN_OR_RETURN(const LeasePass pass, Enter(group, keyspace, std::move(access)));
  if (claim != nullptr) {
    claim->granted = AsksForWriteLease(*claim) ? LoggedGrant(pass) : pass.granted();
  }
  return pass.proof().slot;
}

Result<SharedLeaseSlot> LeaseGate::RecallWriteLeases(GroupId group, KeyspaceId keyspace,
                                                     state::CheckpointId snapshot,
                                                     std::chrono::milliseconds patience,
                                                     std::chrono::nanoseconds pause) {
  ASSIGN_OR_RETURN(const SharedLeaseSlot slot, tables_.Await(group, keyspace));
  const auto pause_for = [&](std::chrono::nanoseconds time) {
    const MutexLock lock(slot->mutex);
    slot->write_lease_pauses.Set(snapshot, tables_.parts().clock.MonotonicNanos(), time);
  };
  pause_for(pause + kPatience);
  const Result<LeasePass> pass =
      Enter(group, keyspace, {.reads = {lease::Span::Range({}, {})}}, patience);
  pause_for(pause);
  if (!pass) return Fail(pass.error());
  return pass->proof().slot;
}

SharedLeaseSlot LeaseGate::TryRead(GroupId group, KeyspaceId keyspace, ByteView key,
                                   lease::Claim* claim) {
  SharedLeaseSlot slot = tables_.Find(group, keyspace);
  if (slot == nullptr || !slot->has_sessions) return slot;
  if (claim != nullptr && AsksForWriteLease(*claim)) return nullptr;
  lease::Access access{claim == nullptr ? lease::Claim() : *claim, {lease::Span::Key(key)}, {}};
  if (Try(slot, access, {}) != LeaseVerdict::kGo) return nullptr;
  if (claim != nullptr) claim->granted = access.claim.granted;
  return slot;
}

Status LeaseGate::Confirm(const LeaseSlot& slot) const {
  if (tables_.IsCurrent(slot)) return {};
  const GroupReads& reads = tables_.parts().reads;
  return Fail(reads.Elsewhere(reads.Owner(slot.group, slot.scope.keyspace)));
}

}  // namespace metaring::server
