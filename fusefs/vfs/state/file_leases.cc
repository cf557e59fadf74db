// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/file_leases.h"

#include <map>
#include <utility>
#include <vector>

#include "fusefs/ops/retry.h"
#include "fusefs/ops/stored.h"
#include "kvnode/base/plant.h"
#include "kvnode/fiber/preemption.h"

namespace metaring::fusefs::vfs {
namespace {

constexpr std::chrono::milliseconds kFlushAgainAfter{100};
constexpr int64_t kIdleAfterNanos = 1'000'000'000;

// Any other failure would repeat, and must not block other clients.
bool MayFlushLater(ErrorCode code) {
  return IsTransient(code) || code == ErrorCode::kCancelled;
}

}  // namespace

Error EvictedError() {
  return {ErrorCode::kIo, "an operator evicted this mount"};
}

FileLeases::Held FileLeases::Find(Ino ino) const {
  if (empty()) return {};
  const fiber::PreemptibleLock lock(mutex_);
  const auto found = held_.find(ino);
  return found == held_.end() ? Held{} : found->second;
}

// --- acquiring -----------------------------------------------------------------------------------

Result<Node> FileLeases::Create(const MakeRequest& request) {
  const auto make = [&] { return Make(parts_.context, request); };
  if (parts_.leases == nullptr) return make();
  return AskWith(EntryKey(parts_.context, request.parent, request.name), nullptr, make);
}

bool FileLeases::MayBuffer(OpenFile& file) {
  const fiber::PreemptibleLock lock(mutex_);
  const auto found = held_.find(file.ino());
  file.wants_lease() = found == held_.end();
  if (found == held_.end()) return false;
  Held& held = found->second;
  held.used_ns = Now();
  return !held.is_ending && held.lease->ValidAt(held.used_ns);
}

Result<Node> FileLeases::Acquiring(Ino ino, const Change& change) {
  const auto file = parts_.leases != nullptr ? parts_.files.Find(ino) : nullptr;
  const bool is_wanted = file && file->wants_lease().exchange(false) && !HasLease(ino);
  const auto ref = is_wanted ? parts_.inodes.Find(ino) : std::nullopt;
  if (!ref) return change();
  Stored stored;
  stored.inode.ino = ino;
  stored.place = ref->place;
  return AskWith(RecordKey(parts_.context, stored), &ref->place, change);
}

Result<Node> FileLeases::AskWith(Bytes key, const Place* record, const Change& change) {
  LeasedKv::Scope scope(*parts_.leases);
  scope.WantWrite(std::move(key));
  Result<Node> node = change();
  const lease::LeasePtr& granted = scope.granted();
  if (!granted) return node;
  if (node && (record == nullptr || node->place == *record)) {
    parts_.files.Acquire(*node);
    if (Adopt(*node, granted, record)) return node;
    parts_.files.Release(node->inode.ino);
  }
  {
    // If the key belongs to another file, so may the lease.
    const fiber::PreemptibleLock lock(mutex_);
    if (holders_.contains(granted->id())) return node;
  }
  parts_.leases->session().Release(granted);
  return node;
}

bool FileLeases::Adopt(const Node& node, const lease::LeasePtr& lease, const Place* record) {
  const Ino ino = node.inode.ino;
  const fiber::PreemptibleLock lock(mutex_);
  // A recall, or the Surrender after a move, that has run already would not end it.
  if (lease->state() != lease::Lease::State::kHeld || holders_.contains(lease->id())) return false;
  if (record != nullptr) {
    const auto ref = parts_.inodes.Find(ino);
    if (!ref || ref->place != *record) return false;
  }
  if (!held_.try_emplace(ino, Held{lease, false, Now(), Now()}).second) return false;
  holders_.emplace(lease->id(), ino);
  count_ = held_.size();
  return true;
}

bool FileLeases::IsValid(Ino ino) const {
  const Held held = Find(ino);
  return held.lease && !held.is_ending && held.lease->ValidAt(Now());
}

// --- flushing ------------------------------------------------------------------------------------

Result<Node> FileLeases::Fenced(const WriteBackRequest& request, bool has_append,
                                const Change& flush) {
  if (parts_.leases == nullptr) return flush();
  const Ino ino = request.ref.ino;
  const Held held = Find(ino);
  WriteBasis& basis = *request.basis;
  basis.is_leased = held.lease != nullptr;
  basis.covers_permissions = request.mode || request.uid || request.gid;
  basis.is_append =
      has_append && request.ranges.empty() && !request.size && !basis.covers_permissions;
  Result<Node> node = Fail(ErrorCode::kInternal, "");
  bool is_late = held.lease && held.lease->state() == lease::Lease::State::kLost;
  if (!held.lease) {
    node = Acquiring(ino, flush);
  } else if (!is_late) {
    LeasedKv::Scope scope(*parts_.leases);
    scope.FenceBy(held.lease);
    node = flush();
    // After an attempt with an unknown outcome, the client hides that a later one was fenced.
    const bool is_in_doubt = !node && node.error().code == ErrorCode::kUnknownOutcome;
    const bool is_lost = held.lease->state() == lease::Lease::State::kLost;
    is_late = !node && (scope.was_fenced() || (is_in_doubt && is_lost && basis.is_acknowledged));
  }
  if (is_late) node = FlushLate(held, request, flush);
  // The changes stay. The lease stays only while the cluster does not answer.
  const bool keeps_lease = held.lease && !node && MayFlushLater(node.error().code);
  if (!node && !keeps_lease && (!request.ranges.empty() || !has_append)) basis.is_required = true;
  return node;
}

Result<Node> FileLeases::FlushLate(const Held& held, const WriteBackRequest& request,
                                   const Change& flush) {
  ++late_flushes_;
  BeginEnd(request.ref.ino);
  WriteBasis& basis = *request.basis;
  // A write that has not returned yet simply happens now.
  basis.is_leased = basis.is_acknowledged;
  if (!basis.is_acknowledged) return flush();
  basis.is_required = !IsPlanted(Plant::kLateFlushUnchecked);
  ASSIGN_OR_RETURN(const bool was_evicted, parts_.evictions.HappenedSince(held.granted_ns));
  basis.was_rejected = was_evicted || IsPlanted(Plant::kLateFlushDiscarded);
  if (basis.was_rejected) return Fail(EvictedError());
  return flush();
}

// --- releasing -----------------------------------------------------------------------------------

lease::LeasePtr FileLeases::BeginEnd(Ino ino) {
  if (empty()) return nullptr;
  const fiber::PreemptibleLock lock(mutex_);
  const auto found = held_.find(ino);
  if (found == held_.end()) return nullptr;
  found->second.is_ending = true;
  return found->second.lease;
}

// If the flush fails, SurrenderIdle or a recall ends the lease.
void FileLeases::Surrender(Ino ino) {
  if (const lease::LeasePtr lease = BeginEnd(ino)) End(ino, lease);
}

void FileLeases::NoteClosed(Ino ino) {
  const auto file = empty() ? nullptr : parts_.files.Find(ino);
  // The one writer that is left is the lease.
  if (!file || parts_.files.writers(ino) > 1 || file->HasPending()) return;
  if (!IsPlanted(Plant::kReleasedUnderFlush)) return Surrender(ino);
  if (const lease::LeasePtr lease = Find(ino).lease) Release(ino, lease);
}

void FileLeases::SurrenderIdle() {
  if (empty()) return;
  std::map<Ino, bool> candidates;  // and whether its lease is ending
  {
    const fiber::PreemptibleLock lock(mutex_);
    const int64_t idle_before = Now() - kIdleAfterNanos;
    for (const auto& [ino, held] : held_) {
      if (held.is_ending || held.used_ns < idle_before) candidates.emplace(ino, held.is_ending);
    }
  }
  for (const auto& [ino, is_ending] : candidates) {
    const auto file = parts_.files.Find(ino);
    if (is_ending || (file && !file->HasPending())) Surrender(ino);
  }
}

void FileLeases::Recall(const lease::LeasePtr& lease) {
  std::optional<Ino> ino;
  {
    const fiber::PreemptibleLock lock(mutex_);
    if (const auto found = holders_.find(lease->id()); found != holders_.end()) ino = found->second;
  }
  if (!ino) return parts_.leases->session().Release(lease);
  while (!End(*ino, lease) && !is_ending_) fiber::SleepFor(kFlushAgainAfter);
}

bool FileLeases::End(Ino ino, const lease::LeasePtr& lease) {
  const auto file = parts_.files.Find(ino);
  if (!file) return true;  // so the lease is released
  const Status flushed = file->WriteBack();
  if (!flushed && MayFlushLater(flushed.error().code)) return false;
  const auto release = [&] {
    Release(ino, lease);
    return Status{};
  };
  return file->InTurn(release).has_value();
}

void FileLeases::Release(Ino ino, const lease::LeasePtr& lease) {
  // First, so that the next request cannot get the same lease back.
  parts_.leases->session().Release(lease);
  {
    const fiber::PreemptibleLock lock(mutex_);
    if (holders_.erase(lease->id()) == 0) return;
    held_.erase(ino);
    count_ = held_.size();
  }
  parts_.files.Release(ino);
}

}  // namespace metaring::fusefs::vfs
