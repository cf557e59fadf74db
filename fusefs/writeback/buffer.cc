// SPDX-License-Identifier: Apache-2.0
//
// The part of Buffer that waits, commits batches and releases leases.
#include "fusefs/writeback/buffer.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/append_ids.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::writeback {
namespace {

using std::chrono::nanoseconds;

constexpr std::chrono::milliseconds kRetryDelayMin{5};
constexpr int kRetryDoublingsMax = 6;
constexpr int64_t kRecalledHoldOffNanos = 100'000'000;
constexpr int64_t kFullForNanos = 10'000'000'000;
// With more leases than this, they are released much sooner.
constexpr size_t kManyLeases = 4096;
constexpr int kCrowdedIdleDivisor = 16;
constexpr std::chrono::hours kSleepWhenIdle{1};

bool MayCommitLater(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kDeadlineExceeded ||
         code == ErrorCode::kUnknownOutcome || code == ErrorCode::kBusy ||
         code == ErrorCode::kConflict;
}

Error LossError(const Error& cause) {
  const bool is_fenced = cause.code == ErrorCode::kStale;
  return {cause.code == ErrorCode::kNoSpace ? ErrorCode::kNoSpace : ErrorCode::kIo,
          fmt::format("buffered changes were discarded because {}; changes fail until an fsync has "
                      "reported this, so run `sync MOUNTPOINT` and repeat the lost work",
                      is_fenced ? "this mount lost its lease"
                                : fmt::format("their commit failed ({})", cause.message))};
}

}  // namespace

Buffer::Buffer(Store& store, const Clock& clock, const BufferOptions& options)
    : store_(store),
      clock_(clock),
      options_(options),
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
  give_up_ns_ = Now() + patience.count();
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
  const uint64_t failures = stats_.failures;
  Demand(number);
  while (queue_.done_number() < number || is_recovering_) RETURN_IF_ERROR(Wait(began_ns));
  if (stats_.failures != failures) return Fail(last_loss_);
  return {};
}

Status Buffer::Flush() {
  const MutexLock lock(mutex_);
  Status flushed = AwaitBatch(IsPlanted(Plant::kBarrierNotAwaited) ? 0 : queue_.newest_number());
  if (!stats_.is_halted || is_recovering_) return flushed;
  // A caller that has been interrupted may never see its result.
  if (!flushed && flushed.error().code == ErrorCode::kCancelled) return flushed;
  stats_.is_halted = false;
  if (IsPlanted(Plant::kLossNotReported)) return {};
  return Fail(last_loss_);
}

Status Buffer::AwaitDurable() {
  const MutexLock lock(mutex_);
  RETURN_IF_ERROR(AwaitBatch(queue_.newest_number()));
  if (stats_.is_halted) return Fail(last_loss_);
  return {};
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
    if (const Status committed = Commit(*batch); committed) {
      NoteCommitted();
    } else {
      Discard(committed.error());
    }
  }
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

// Every attempt has the same request id, so at most one is applied, and none after the next batch.
Status Buffer::Commit(const PendingBatch& batch) {
  client::Transaction transaction = batch.ToTransaction();
  if (store_.has_leases()) {
    transaction.request_id = client::RequestId{options_.client_id, batch.number, batch.number};
  }
  bool is_in_doubt = false;
  for (int attempt = 0;; ++attempt) {
    const Result<client::TransactReply> reply = store_.Commit(transaction, batch.fences);
    if (reply && reply->succeeded) return {};
    if (reply) return Fail(ErrorCode::kConflict, "another client changed a new directory first");
    const ErrorCode code = reply.error().code;
    is_in_doubt = is_in_doubt || code == ErrorCode::kUnknownOutcome;
    if (MayCommitLater(code) && store_.has_leases() && AwaitRetry(attempt)) {
      LogDebug("writeback", "repeating batch {}: {}", batch.number, reply.error().message);
      continue;
    }
    if (is_in_doubt && store_.has_leases()) {
      // This also keeps an attempt that is still in flight from being applied.
      const auto outcome = store_.Commit(OutcomeQuery(transaction), {});
      if (outcome && outcome->succeeded) return {};
    }
    return Fail(reply.error());
  }
}

bool Buffer::AwaitRetry(int attempt) {
  fiber::SleepFor(kRetryDelayMin * (1 << std::min(attempt, kRetryDoublingsMax)));
  const MutexLock lock(mutex_);
  return Now() < give_up_ns_ && !fiber::Cancelled();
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
    }
  }
  LimitImages();
  Advance();
  changed_.NotifyAll();
}

// Later batches may depend on the one that failed, so all of them go.
void Buffer::Discard(const Error& cause) {
  Loss loss{LossError(cause)};
  {
    const MutexLock lock(mutex_);
    for (PendingBatch& batch : queue_.Clear()) {
      loss.transactions += batch.transactions;
      std::ranges::move(batch.writes, std::back_inserter(loss.writes));
    }
    blocks_.clear();
    shared_.clear();
    DropUsage();
    if (cause.code == ErrorCode::kNoSpace) full_until_ns_ = Now() + kFullForNanos;
    last_loss_ = loss.error;
    stats_.is_halted = true;
    is_recovering_ = true;
    ++stats_.failures;
    stats_.lost += loss.transactions;
    owned_.RetireUnusedSince(INT64_MAX);
    Advance();
  }
  LogError("writeback",
           "{} changes are lost: {}; further changes fail until you run `sync MOUNTPOINT`",
           loss.transactions, loss.error.message);
  events_.lost(loss);
  const MutexLock lock(mutex_);
  is_recovering_ = false;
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
