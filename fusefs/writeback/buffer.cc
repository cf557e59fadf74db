// SPDX-License-Identifier: Apache-2.0
//
// The part of Buffer that waits, commits batches and releases leases.
#include "fusefs/writeback/buffer.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "fusefs/meta/keys.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::writeback {
namespace {

using std::chrono::nanoseconds;

constexpr int64_t kRecalledHoldOffNanos = 100'000'000;
// With more leases than this, they are released much sooner.
constexpr size_t kManyLeases = 4096;
constexpr int kCrowdedIdleDivisor = 16;
constexpr std::chrono::hours kSleepWhenIdle{1};

Error LossError(const Error& cause) {
  return {cause.code == ErrorCode::kNoSpace ? ErrorCode::kNoSpace : ErrorCode::kIo, cause.message};
}

}  // namespace

Buffer::Buffer(Store& store, const Clock& clock, const BufferOptions& options)
    : store_(store),
      clock_(clock),
      options_(options),
      committer_(store, clock, {options.client_id, options.full_for, [this] { NoteFull(); }}),
      queue_(store.cached().slots(), options.batch_ops_max),
      last_version_(kBufferedVersionMin) {}

void Buffer::Start(BufferEvents events) {
  const MutexLock lock(mutex_);
  events_ = std::move(events);
  phase_ = Phase::kBuffering;
}

void Buffer::Close(nanoseconds patience) {
  const MutexLock lock(mutex_);
  phase_ = Phase::kClosed;
  GiveUpAfter(patience);
  owned_.RetireUnusedSince(INT64_MAX);
  Advance();
  changed_.NotifyAll();
  flusher_woken_.NotifyAll();
  releaser_woken_.NotifyAll();
}

BufferStats Buffer::stats() const {
  const MutexLock lock(mutex_);
  BufferStats current = stats_;
  current.dirty_bytes = queue_.memory_bytes();
  current.places = owned_.size();
  current.is_retiring = owned_.is_retiring();
  return current;
}

std::optional<Covered> Buffer::Covers(ByteView key) {
  const auto under = keys::ParseUnder(key);
  if (!under || under->generation != 0) return std::nullopt;
  const int64_t now = Now();
  const MutexLock lock(mutex_);
  return owned_.CoverageOf(under->ino, now);
}

// --- waiting -------------------------------------------------------------------------------------

Status Buffer::Wait(int64_t began_ns, nanoseconds step) {
  if (fiber::Cancelled()) {
    return Fail(ErrorCode::kCancelled, "interrupted while waiting for buffered changes to commit");
  }
  nanoseconds left = options_.wait_max - nanoseconds(Now() - began_ns);
  // All waits of one request share its deadline.
  if (const fiber::Task* const task = fiber::CurrentTask()) {
    left = std::min<nanoseconds>(left, task->deadline() - fiber::Now());
  }
  if (left <= nanoseconds::zero()) {
    return Fail(ErrorCode::kDeadlineExceeded,
                "timed out waiting for buffered changes to commit; they stay buffered");
  }
  changed_.WaitFor(mutex_, std::min(left, step));
  return {};
}

Result<OwnedPlace*> Buffer::AwaitPlace(Ino home) {
  const int64_t began_ns = Now();
  for (int64_t now = began_ns;; now = Now()) {
    OwnedPlace* const place = owned_.Check(home, now);
    if (place == nullptr || !place->is_ending) return place;
    Advance();
    if (owned_.Find(home) != nullptr) RETURN_IF_ERROR(Wait(began_ns));
  }
}

void Buffer::Demand(uint64_t number) {
  if (number <= wanted_batch_) return;
  wanted_batch_ = number;
  flusher_woken_.NotifyAll();
}

Status Buffer::AwaitBatch(uint64_t number) {
  const int64_t began_ns = Now();
  Demand(number);
  while (queue_.done_number() < number) RETURN_IF_ERROR(Wait(began_ns));
  return {};
}

Status Buffer::AwaitDurable() {
  const MutexLock lock(mutex_);
  return AwaitBatch(IsPlanted(Plant::kBarrierNotAwaited) ? 0 : queue_.newest_number());
}

void Buffer::NoteFull() {
  const MutexLock lock(mutex_);
  full_until_ns_ = Now() + options_.full_for.count();
  Demand(queue_.newest_number());
  changed_.NotifyAll();
}

// Call it after a place has begun to retire, or a batch is done.
void Buffer::Advance() {
  Demand(owned_.awaited_batch());
  const std::vector<Ino> dropped = owned_.DropRetired(queue_.done_number());
  if (dropped.empty()) return;
  for (const Ino home : dropped) store_.NoteChanged(home);
  changed_.NotifyAll();
  releaser_woken_.NotifyAll();
}

// --- committing ----------------------------------------------------------------------------------

void Buffer::RunFlusher() {
  while (const PendingBatch* const batch = AwaitDueBatch()) {
    const Result<size_t> committed = CommitFrom(*batch);
    if (committed.value_or(0) == 0) ReplayAll(committed ? Status{} : Fail(committed.error()));
    for (size_t i = 0; i < committed.value_or(0); ++i) NoteCommitted();
  }
}

// Returns how many batches it has committed. 0: the oldest one must be replayed.
Result<size_t> Buffer::CommitFrom(const PendingBatch& oldest) {
  std::vector<const PendingBatch*> sealed;
  {
    const MutexLock lock(mutex_);
    for (const PendingBatch& batch : queue_.batches()) {
      if (batch.is_sealed) sealed.push_back(&batch);
    }
  }
  if (auto run = PlanStagedRun(sealed, slots())) {
    const size_t batches = run->batches;
    ASSIGN_OR_RETURN(const bool is_committed, committer_.TryCommit(*std::move(run)));
    if (is_committed) return batches;
  }
  ASSIGN_OR_RETURN(const bool is_committed, committer_.Commit(oldest));
  return is_committed ? 1 : 0;
}

const PendingBatch* Buffer::AwaitDueBatch() {
  const MutexLock lock(mutex_);
  while (!fiber::Cancelled()) {
    nanoseconds left = kSleepWhenIdle;
    if (!queue_.empty()) {
      const PendingBatch& oldest = queue_.oldest();
      left = options_.age_max - nanoseconds(Now() - oldest.opened_ns);
      const bool is_wanted = oldest.number <= wanted_batch_ || phase_ == Phase::kClosed;
      if (is_wanted || oldest.is_sealed || left <= nanoseconds::zero()) return &queue_.SealOldest();
    } else if (phase_ == Phase::kClosed) {
      break;
    }
    flusher_woken_.WaitFor(mutex_, left);
  }
  return nullptr;
}

void Buffer::NoteCommitted() {
  PendingBatch batch;  // freed after the mutex is released
  const MutexLock lock(mutex_);
  batch = queue_.Pop();
  ++stats_.batches;
  for (const Write& write : batch.writes) {
    const KeyClass of = Classify(write.key);
    if (of.kind == KeyKind::kPlace) {
      if (!write.value) owned_.Find(of.home)->image.NoteCommitted(write.key, batch.number);
    } else if (of.kind == KeyKind::kBlock) {
      const auto block = blocks_.find(write.key);
      if (block->second.written.batch == batch.number) blocks_.erase(block);
    } else if (const auto key = shared_.find(write.key);
               key != shared_.end() && key->second.batch == batch.number) {
      shared_.erase(key);
      // The mount's allowance of the quota is renewed now, so it must see the others' usage.
      if (store_.has_leases() && IsUsageKey(write.key)) DropUsage();
    }
  }
  LimitImages();
  Advance();
  changed_.NotifyAll();
}

// Later batches build on the one that has lost its leases, so all of them are replayed. They stay
// in the queue until the losses are reported, which keeps their places closed to readers.
// `status`: an error after which no batch can be committed.
void Buffer::ReplayAll(Status status) {
  std::vector<const PendingBatch*> batches;
  {
    const MutexLock lock(mutex_);
    is_replaying_ = true;
    owned_.RetireUnusedSince(INT64_MAX);
    for (const PendingBatch& batch : queue_.batches()) batches.push_back(&batch);
  }
  Loss loss{{ErrorCode::kIo,
             "another client changed the same files after this mount's lease had expired"}};
  BufferStats counted;
  for (const PendingBatch* const batch : batches) {
    const size_t lost_before = loss.steps.size();
    if (status) {
      const auto rejected = committer_.Replay(*batch, events_.may_replay);
      if (!rejected) status = Fail(rejected.error());
      for (const size_t i : rejected.value_or(std::vector<size_t>())) {
        loss.steps.push_back(batch->steps[i]);
      }
    }
    if (!status) loss.steps.insert(loss.steps.end(), batch->steps.begin(), batch->steps.end());
    ++(loss.steps.size() == lost_before ? counted.replayed : counted.failures);
  }
  if (!status) loss.error = LossError(status.error());
  for (const Step& step : loss.steps) counted.lost += step.is_background ? 0 : step.transactions;
  if (!loss.steps.empty()) events_.lost(loss);

  const MutexLock lock(mutex_);
  stats_.replayed += counted.replayed;
  stats_.failures += counted.failures;
  stats_.lost += counted.lost;
  queue_.Clear();
  blocks_.clear();
  shared_.clear();
  DropUsage();
  is_replaying_ = false;
  Advance();
  changed_.NotifyAll();
}

// --- releasing -----------------------------------------------------------------------------------

void Buffer::Recall(const lease::LeasePtr& lease) {
  const Ino home = keys::ParseUnder(lease->prefix())->ino;
  const MutexLock lock(mutex_);
  owned_.HoldOff(home, kRecalledHoldOffNanos, Now());
  if (IsPlanted(Plant::kReleasedUnflushed)) store_.Release(lease);
  if (!owned_.Has(home, lease)) return store_.Release(lease);
  if (OwnedPlace* const place = owned_.Find(home)) owned_.Retire(*place);
  Advance();
}

void Buffer::RunReleaser() {
  while (const auto retirement = AwaitRetirement()) {
    if (store_.has_leases()) events_.uncovered(retirement->homes);
    for (const lease::LeasePtr& lease : retirement->leases) store_.Release(lease);
    const MutexLock lock(mutex_);
    owned_.NoteReleased(*retirement);
    changed_.NotifyAll();
  }
}

std::optional<Ownership::Retirement> Buffer::AwaitRetirement() {
  const nanoseconds crowded_idle = options_.idle_max / kCrowdedIdleDivisor;
  const MutexLock lock(mutex_);
  while (!fiber::Cancelled()) {
    if (const int64_t now = Now(); now >= next_idle_check_ns_) {
      const bool is_crowded = owned_.size() - owned_.inherited() > kManyLeases;
      owned_.RetireUnusedSince(now - (is_crowded ? crowded_idle : options_.idle_max).count());
      next_idle_check_ns_ = now + crowded_idle.count();
      Advance();
    }
    if (auto retirement = owned_.TakeDropped()) return retirement;
    if (phase_ == Phase::kClosed && owned_.is_idle()) break;
    releaser_woken_.WaitFor(mutex_, owned_.is_idle() ? nanoseconds(kSleepWhenIdle) : crowded_idle);
  }
  return std::nullopt;
}

}  // namespace metaring::fusefs::writeback
