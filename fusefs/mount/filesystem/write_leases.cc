// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/filesystem/write_leases.h"

#include <chrono>
#include <utility>
#include <vector>

#include "fusefs/mount/filesystem/filesystem.h"
#include "fusefs/ops/stored.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

constexpr std::chrono::milliseconds kFlushAgainAfter{100};

// The cluster did not answer. Any other failure would repeat, and must not block other clients.
bool MayFlushLater(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kDeadlineExceeded ||
         code == ErrorCode::kUnknownOutcome || code == ErrorCode::kCancelled ||
         code == ErrorCode::kBusy || code == ErrorCode::kConflict;
}

tl::unexpected<Error> FencedError() {
  return Fail(ErrorCode::kIo,
              "this mount lost its lease on the file or could not commit a write-back batch, so "
              "its unflushed writes were discarded; open the file again");
}

}  // namespace

// --- acquiring -----------------------------------------------------------------------------------

Result<Node> WriteLeases::Create(const MakeRequest& request) {
  const auto make = [&] { return Make(filesystem_.context, request); };
  if (leases_ == nullptr || filesystem_.options.sync) return make();
  return AskWith(EntryKey(filesystem_.context, request.parent, request.name), nullptr, make);
}

bool WriteLeases::MayBuffer(Ino ino) {
  if (leases_ == nullptr) return !filesystem_.writeback.is_on();
  SettleLoss(ino);
  const int64_t now = Now();
  const MutexLock lock(mutex_);
  State& state = states_[ino];
  count_ = states_.size();
  state.used_ns = now;
  state.is_wanted = !state.lease;
  return state.lease && !state.is_ending && state.lease->ValidAt(now);
}

Result<Node> WriteLeases::Acquiring(Ino ino, const std::function<Result<Node>()>& change) {
  bool is_wanted = false;
  if (!empty()) {
    const MutexLock lock(mutex_);
    const auto found = states_.find(ino);
    is_wanted = found != states_.end() && std::exchange(found->second.is_wanted, false) &&
                !found->second.lease;
  }
  const auto ref = is_wanted ? filesystem_.inodes.Find(ino) : std::nullopt;
  if (!ref) return change();
  fusefs::Stored stored;
  stored.inode.ino = ino;
  stored.place = ref->place;
  return AskWith(RecordKey(filesystem_.context, stored), &ref->place, change);
}

Result<Node> WriteLeases::AskWith(Bytes key, const Place* record,
                                  const std::function<Result<Node>()>& change) {
  LeasedKv::Scope scope(*leases_);
  scope.WantWrite(std::move(key));
  Result<Node> node = change();
  const lease::LeasePtr& granted = scope.granted();
  if (!granted) return node;
  const bool is_there = node && (record == nullptr || node->place == *record);
  if (is_there && Adopt(node->inode.ino, granted, record)) return node;
  {
    // If the key belongs to another file, so may the lease.
    const MutexLock lock(mutex_);
    if (holders_.contains(granted.get())) return node;
  }
  leases_->session().Release(granted);
  return node;
}

bool WriteLeases::Adopt(Ino ino, const lease::LeasePtr& lease, const Place* record) {
  const MutexLock lock(mutex_);
  // A recall, or the Surrender after a move, that has run already would not end it.
  if (lease->state() != lease::Lease::State::kHeld || holders_.contains(lease.get())) return false;
  if (record != nullptr) {
    const auto ref = filesystem_.inodes.Find(ino);
    if (!ref || ref->place != *record) return false;
  }
  State& state = states_[ino];
  count_ = states_.size();
  if (state.lease) return false;
  state.lease = lease;
  state.used_ns = Now();
  state.granted_ns = state.used_ns;
  state.session = session_;
  holders_.emplace(lease.get(), ino);
  return true;
}

bool WriteLeases::IsValid(Ino ino) const {
  if (leases_ == nullptr) return false;
  const int64_t now = Now();
  const MutexLock lock(mutex_);
  const auto found = states_.find(ino);
  if (found == states_.end()) return false;
  const State& state = found->second;
  return state.lease && !state.is_ending && state.lease->ValidAt(now);
}

bool WriteLeases::HasLease(Ino ino) const {
  const MutexLock lock(mutex_);
  const auto found = states_.find(ino);
  return found != states_.end() && found->second.lease;
}

int64_t WriteLeases::Now() const {
  return filesystem_.context.clock.MonotonicNanos();
}

// --- flushing ------------------------------------------------------------------------------------

Status WriteLeases::Publish(OpenFile& file) {
  if (leases_ == nullptr ? !filesystem_.writeback.is_on() : IsValid(file.ino())) return {};
  return file.WriteBack();
}

Result<Node> WriteLeases::Fenced(const WriteBackRequest& request, bool has_append,
                                 const std::function<Result<Node>()>& flush) {
  const Ino ino = request.ref.ino;
  if (leases_ == nullptr) return fences_ > 0 && IsLost(ino) ? FencedError() : flush();
  const State state = BeginFlush(ino);
  Result<Node> node = FlushUnder(state, request, has_append, flush);
  if (state.lease) EndFlush(ino);
  return node;
}

WriteLeases::State WriteLeases::BeginFlush(Ino ino) {
  if (empty()) return {};
  const MutexLock lock(mutex_);
  const auto found = states_.find(ino);
  if (found == states_.end()) return {};
  State state = found->second;
  if (state.is_releasing) state.lease = nullptr;
  if (state.lease) ++found->second.fenced_flushes;
  return state;
}

void WriteLeases::EndFlush(Ino ino) {
  const MutexLock lock(mutex_);
  --states_.at(ino).fenced_flushes;
}

Result<Node> WriteLeases::FlushUnder(const State& state, const WriteBackRequest& request,
                                     bool has_append, const std::function<Result<Node>()>& flush) {
  const Ino ino = request.ref.ino;
  if (state.is_lost) return FencedError();
  WriteBasis& basis = *request.basis;
  basis.is_leased = state.lease != nullptr;
  basis.was_rejected = false;
  basis.covers_permissions = request.mode || request.uid || request.gid;
  const auto conclude = [&](Result<Node> node) {
    if (node) return node;
    if (basis.was_rejected && node.error().code == ErrorCode::kIo) return Lose(ino);
    // The changes stay. The lease stays only while the cluster does not answer. Appends overwrite
    // nothing.
    const bool keeps_lease = state.lease && MayFlushLater(node.error().code);
    if (!keeps_lease && (!request.ranges.empty() || !has_append)) basis.is_required = true;
    return node;
  };
  if (!state.lease) return conclude(Acquiring(ino, flush));
  if (state.lease->state() != lease::Lease::State::kLost) {
    LeasedKv::Scope scope(*leases_);
    scope.FenceBy(state.lease);
    Result<Node> node = flush();
    if (!scope.was_fenced()) return conclude(std::move(node));
  }
  basis.is_required = true;
  ASSIGN_OR_RETURN(const bool may_flush, MayFlushWithoutLease(state));
  return may_flush ? conclude(flush()) : Lose(ino);
}

void WriteLeases::NoteRenewal(SessionId session, std::chrono::nanoseconds period) {
  const int64_t now = Now();
  const MutexLock lock(mutex_);
  if (now > renewal_overdue_ns_) outage_ended_ns_ = now;
  // A lease expires only after at least three periods without contact.
  renewal_overdue_ns_ = now + 2 * period.count();
  session_ = session;
}

Result<bool> WriteLeases::MayFlushWithoutLease(const State& state) {
  {
    // An eviction ends the leases first, so a mount that is in contact may still find its session.
    const int64_t now = Now();
    const MutexLock lock(mutex_);
    if (now <= renewal_overdue_ns_ && outage_ended_ns_ < state.granted_ns) return false;
  }
  ASSIGN_OR_RETURN(const Sessions sessions, ListSessions(filesystem_.context.kv));
  return sessions.size() == 1 && sessions.contains(state.session);
}

Result<Node> WriteLeases::Lose(Ino ino) {
  FenceHandles(ino);
  Result<Node> lost = FencedError();
  filesystem_.writeback.NoteFileLoss(ino, lost.error());
  return lost;
}

void WriteLeases::FenceHandles(Ino ino) {
  const MutexLock lock(mutex_);
  State& state = states_[ino];
  count_ = states_.size();
  state.is_ending = true;
  state.is_lost = true;
  state.fenced_as = ++fences_;
}

void WriteLeases::SettleLoss(Ino ino) {
  if (fences_ > 0 && IsLost(ino)) Surrender(ino);
}

Status WriteLeases::CheckHandle(Ino ino, uint16_t fences_at_open) const {
  if (fences_ == 0) return {};
  const MutexLock lock(mutex_);
  const auto found = states_.find(ino);
  if (found == states_.end() || found->second.fenced_as == 0) return {};
  const auto later_by = static_cast<int16_t>(found->second.fenced_as - fences_at_open);
  if (later_by > 0) return FencedError();
  return {};
}

// --- releasing -----------------------------------------------------------------------------------

void WriteLeases::Surrender(Ino ino) {
  if (empty()) return;
  lease::LeasePtr held;
  {
    const MutexLock lock(mutex_);
    const auto found = states_.find(ino);
    if (found == states_.end() || (!found->second.lease && !found->second.is_lost)) return;
    found->second.is_ending = true;
    held = found->second.lease;
  }
  // If this fails, SurrenderIdle or a recall ends the lease.
  End(ino, held);
}

void WriteLeases::NoteClosed(Ino ino) {
  if (empty() || filesystem_.files.Find(ino)) return;
  Surrender(ino);
  const MutexLock lock(mutex_);
  const auto found = states_.find(ino);
  if (found == states_.end() || found->second.lease) return;
  states_.erase(found);
  count_ = states_.size();
}

void WriteLeases::SurrenderIdle() {
  if (empty()) return;
  std::vector<std::pair<Ino, bool>> candidates;  // and whether its lease is ending
  {
    const int64_t idle_before = Now() - kIdleAfterNanos;
    const MutexLock lock(mutex_);
    for (const auto& [ino, state] : states_) {
      if (state.is_ending || state.used_ns < idle_before) {
        candidates.emplace_back(ino, state.is_ending);
      }
    }
  }
  for (const auto& [ino, is_ending] : candidates) {
    const auto file = filesystem_.files.Find(ino);
    if (!file) {
      NoteClosed(ino);
    } else if (is_ending || !file->HasPending()) {
      Surrender(ino);
    }
  }
}

void WriteLeases::Recall(const lease::LeasePtr& lease) {
  Ino ino;
  {
    const MutexLock lock(mutex_);
    if (const auto found = holders_.find(lease.get()); found != holders_.end()) ino = found->second;
  }
  if (ino == Ino{}) {
    leases_->session().Release(lease);
    return;
  }
  while (!End(ino, lease) && !ending_) fiber::SleepFor(kFlushAgainAfter);
}

bool WriteLeases::End(Ino ino, const lease::LeasePtr& lease) {
  const auto file = filesystem_.files.Find(ino);
  // A writer may open it again right now. Release then leaves the lease to that writer's flush.
  if (!file) return Release(ino, lease);
  const Status flushed = file->WriteBack();
  if (!flushed && MayFlushLater(flushed.error().code)) return false;
  // In the file's turn, so that no flush is in flight with this lease as its fence.
  bool is_discarded = false;
  bool is_released = false;
  const auto release = [&]() -> Status {
    is_discarded = IsLost(ino);
    if (is_discarded) file->DiscardInTurn();
    is_released = Release(ino, lease);
    return {};
  };
  if (!file->InTurn(release)) return false;
  if (is_discarded) NoteDiscarded(ino);
  return is_released;
}

bool WriteLeases::IsLost(Ino ino) const {
  const MutexLock lock(mutex_);
  const auto found = states_.find(ino);
  return found != states_.end() && found->second.is_lost;
}

void WriteLeases::NoteDiscarded(Ino ino) {
  const auto ref = filesystem_.inodes.Find(ino);
  LogError("mount", "lost the write lease on inode {} \"{}\"; discarding its unflushed changes",
           ino.value(), ref ? Escaped(ref->place.name) : "");
  // The kernel's pages and size include them.
  filesystem_.invalidator.ContentChanged(ino);
}

bool WriteLeases::Release(Ino ino, const lease::LeasePtr& lease) {
  if (lease) {
    const MutexLock lock(mutex_);
    const auto found = states_.find(ino);
    if (found != states_.end() && found->second.lease == lease) {
      if (found->second.fenced_flushes > 0) return false;
      found->second.is_releasing = true;
    }
  }
  // Before the state forgets the lease, so that the next request cannot get the same one back.
  if (lease) leases_->session().Release(lease);
  const MutexLock lock(mutex_);
  const auto found = states_.find(ino);
  if (found == states_.end() || found->second.lease != lease) return true;
  holders_.erase(lease.get());
  found->second.lease = nullptr;
  found->second.is_ending = false;
  found->second.is_releasing = false;
  found->second.is_lost = false;
  return true;
}

}  // namespace metaring::fusefs::mount
