// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/mount_locks.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "fusefs/meta/keys.h"
#include "kvnode/base/logging.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs {
namespace {

// How long a blocking request lets earlier waiters go first that are themselves blocked. For ever
// could deadlock programs that work on a local filesystem.
constexpr std::chrono::seconds kYieldMax{1};
constexpr std::chrono::milliseconds kLockPauseSlice{100};

// The head of the queue reads often at first and less often the longer it waits. The others have
// time, so a queue of a thousand mounts costs its slot about as many reads per second.
std::chrono::nanoseconds LockPollInterval(std::chrono::nanoseconds waited, size_t position) {
  using std::chrono::milliseconds;
  using std::chrono::nanoseconds;
  const auto head = std::clamp<nanoseconds>(waited / 8, milliseconds(2), milliseconds(50));
  return std::min<nanoseconds>(head * static_cast<int64_t>(position + 1), milliseconds(1000));
}

// Counts a request from its first pause until it ends.
class CountedWaiter {
 public:
  explicit CountedWaiter(std::atomic<size_t>& count) : count_(count) {}
  ~CountedWaiter() {
    if (counted_) --count_;
  }
  CountedWaiter(const CountedWaiter&) = delete;
  CountedWaiter& operator=(const CountedWaiter&) = delete;

  // False: kLockWaitersMax others wait.
  bool Enter() { return std::exchange(counted_, true) || ++count_ <= kLockWaitersMax; }

 private:
  std::atomic<size_t>& count_;
  bool counted_ = false;
};

}  // namespace

// Keeps a file in the table. The last one removes it if it is unused.
class MountLocks::Pin {
 public:
  // `wakes`: unfinished work is left to the background.
  Pin(MountLocks& locks, Ino ino, bool wakes = true) : locks_(locks), ino_(ino), wakes_(wakes) {
    const MutexLock lock(locks_.mutex_);
    Entry& entry = locks_.files_[ino];
    if (!entry.file) entry.file = std::make_shared<LockedFile>(locks_.ctx_, ino);
    ++entry.pins;
    file_ = entry.file.get();
    locks_.files_count_ = locks_.files_.size();
  }
  ~Pin() {
    const MutexLock lock(locks_.mutex_);
    const auto entry = locks_.files_.find(ino_);
    if (--entry->second.pins == 0 && file_->unused()) {
      locks_.files_.erase(entry);
      locks_.files_count_ = locks_.files_.size();
    } else if (wakes_ && !file_->settled()) {
      locks_.ctx_.host.Wake();
    }
  }
  Pin(const Pin&) = delete;
  Pin& operator=(const Pin&) = delete;

  LockedFile& operator*() const { return *file_; }
  LockedFile* operator->() const { return file_; }

 private:
  MountLocks& locks_;
  const Ino ino_;
  const bool wakes_;
  LockedFile* file_ = nullptr;
};

MountLocks::MountLocks(client::Kv& kv, const Clock& clock, LockHost& host,
                       std::chrono::nanoseconds wait_max, LockScope scope)
    : session_(clock, wait_max, [&host] { host.Wake(); }),
      holders_(kv, clock),
      ctx_{kv, clock, host, session_, holders_, wait_max, scope, [this](SessionId session) {
             const MutexLock lock(mutex_);
             Lose(session);
           }} {
  if (scope == LockScope::kMount) session_.Set(SessionId{}, INT64_MAX);
}

std::shared_ptr<LockedFile> MountLocks::Find(Ino ino) const {
  if (!in_use()) return nullptr;
  const MutexLock lock(mutex_);
  const auto entry = files_.find(ino);
  return entry == files_.end() ? nullptr : entry->second.file;
}

std::vector<Ino> MountLocks::ListFiles() const {
  const MutexLock lock(mutex_);
  std::vector<Ino> inos;
  inos.reserve(files_.size());
  for (const auto& [ino, entry] : files_) inos.push_back(ino);
  return inos;
}

// --- requests ------------------------------------------------------------------------------------

Result<LockOutcome> MountLocks::Lock(Ino ino, LockRequest request,
                                     const std::function<bool()>& keep_waiting,
                                     const std::function<Status()>& may_keep) {
  has_locked_ = true;
  const Pin file(*this, ino);
  if (request.wait)
    request.lock.ticket = file->TakeRestoredTicket(request.lock).value_or(++tickets_);
  Result<LockOutcome> outcome = Acquire(*file, request, keep_waiting);
  const bool keeps_waiters = keeps_waiters_;
  if (!keeps_waiters) file->Withdraw(request.lock.ticket);
  if (outcome == LockOutcome::kDone) {
    const bool revalidates = !keeps_waiters && ctx_.scope != LockScope::kMount;
    Status kept = revalidates ? ctx_.host.RevalidateFile(ino) : Status();
    if (kept && may_keep) kept = may_keep();
    if (kept) {
      file->Confirm(request.lock);
      return outcome;
    }
    // A caller that gets an error does not unlock.
    file->Undo(request.lock);
    outcome = Fail(kept.error());
  } else if (keeps_waiters || !outcome) {
    return outcome;
  }
  if (!file->settled()) (void)file->Settle();  // after an error the background repeats it
  return outcome;
}

Result<LockOutcome> MountLocks::Acquire(LockedFile& file, const LockRequest& request,
                                        const std::function<bool()>& keep_waiting) {
  const auto began = fiber::Now();
  CountedWaiter waiter(waiters_);
  int64_t fresh_since = ctx_.clock.MonotonicNanos();
  for (std::chrono::nanoseconds waited{0};; waited = fiber::Now() - began) {
    const uint64_t seen = file.changes();
    const bool yields = request.wait && waited < kYieldMax;
    Result<LockedFile::Verdict> verdict = file.TryLock({request, fresh_since, yields});
    // Too many mounts are changing the record. A blocking request must not fail with EAGAIN.
    if (!verdict && request.wait && verdict.error().code == ErrorCode::kConflict) {
      verdict = LockedFile::Verdict{LockOutcome::kBusy};
    }
    if (!verdict) return Fail(std::move(verdict).error());
    if (verdict->outcome != LockOutcome::kBusy) return verdict->outcome;
    if (!request.wait && waited >= verdict->grace) return LockOutcome::kBusy;
    fresh_since = ctx_.clock.MonotonicNanos();

    if (!waiter.Enter()) return request.wait ? LockOutcome::kTooMany : LockOutcome::kBusy;
    if (Pause(file, seen, LockPollInterval(waited, verdict->position), keep_waiting)) continue;
    if (!request.wait) return LockOutcome::kBusy;
    if (ending_) return Fail(ErrorCode::kIo, "the volume is being unmounted");
    return LockOutcome::kInterrupted;
  }
}

bool MountLocks::Pause(LockedFile& file, uint64_t seen, std::chrono::nanoseconds time,
                       const std::function<bool()>& keep_waiting) {
  const auto end = fiber::Now() + time;
  for (;;) {
    if (ending_ || fiber::Cancelled() || !keep_waiting()) return false;
    const auto left = end - fiber::Now();
    if (left <= left.zero() || file.changes() != seen) return true;
    file.AwaitChange(seen, std::min<std::chrono::nanoseconds>(left, kLockPauseSlice));
  }
}

Status MountLocks::StoreRelease(LockedFile& file, bool was_lost) {
  Status stored = file.Settle();
  if (was_lost) return Fail(LostLockError());
  if (stored || stored.error().code == ErrorCode::kNoSpace ||
      stored.error().code == ErrorCode::kIo || stored.error().code == ErrorCode::kStale) {
    return stored;
  }
  LogDebug("locks", "an unlock continues in the background: {}", stored.error().message);
  return {};
}

Result<LockOutcome> MountLocks::Unlock(Ino ino, const FileLock& range) {
  if (!Find(ino)) return LockOutcome::kDone;
  const Pin file(*this, ino);
  const uint64_t losses = file->losses();
  const bool was_lost = file->lost();
  if (!file->Unlock(range)) return LockOutcome::kTooMany;
  RETURN_IF_ERROR(StoreRelease(*file, was_lost));
  RETURN_IF_ERROR(file->CheckLosses(losses));
  return LockOutcome::kDone;
}

Result<std::optional<FileLock>> MountLocks::Test(Ino ino, const FileLock& wanted) {
  const Pin file(*this, ino);
  return file->Test(wanted);
}

Status MountLocks::Close(Ino ino, uint64_t handle, uint64_t process) {
  if (!Find(ino)) return {};
  const Pin file(*this, ino);
  const uint64_t losses = file->losses();
  const bool was_lost = file->IsLostHandle(handle);
  if (file->NoteClose(handle, process)) {
    RETURN_IF_ERROR(StoreRelease(*file, was_lost));
    return file->CheckLosses(losses);
  }
  if (was_lost) return Fail(LostLockError());
  return {};
}

void MountLocks::Release(Ino ino, uint64_t handle) {
  if (!Find(ino)) return;
  const Pin file(*this, ino);
  // Nobody is left to report an error to.
  if (file->NoteRelease(handle)) (void)StoreRelease(*file, /*was_lost=*/false);
}

// --- background ----------------------------------------------------------------------------------

bool MountLocks::Settle() {
  const uint64_t losses = losses_;
  if (losses != losses_handled_ && ctx_.host.AbandonAll(LostLockError())) losses_handled_ = losses;
  bool settled = losses == losses_handled_;
  for (const Ino ino : ListFiles()) {
    const Pin file(*this, ino, /*wakes=*/false);
    if (file->settled()) continue;
    if (const Status stored = file->Settle(); !stored) {
      LogDebug("locks", "cannot update the locks of inode {}: {}", ino.value(),
               stored.error().message);
    }
    settled = settled && file->settled();
  }
  const MutexLock lock(mutex_);
  for (auto lost = lost_files_.begin(); lost != lost_files_.end();) {
    lost = files_.contains(*lost) ? std::next(lost) : lost_files_.erase(lost);
  }
  return settled;
}

void MountLocks::EndWithin(std::chrono::nanoseconds time) {
  ending_ = true;
  session_.EndWithin(time);
}

void MountLocks::ReleaseAll() {
  for (const Ino ino : ListFiles()) {
    const Pin file(*this, ino);
    file->NoteRelease(std::nullopt);
  }
  // What is not stored now ends with the session.
  Settle();
}

// --- handover ------------------------------------------------------------------------------------

void MountLocks::WakeWaiters() {
  const MutexLock lock(mutex_);
  for (const auto& [ino, entry] : files_) entry.file->WakeWaiters();
}

SavedLocks MountLocks::Save() const {
  SavedLocks saved{{}, tickets_, is_abandoning()};
  const MutexLock lock(mutex_);
  for (const auto& [ino, entry] : files_) saved.files.push_back(entry.file->Save());
  return saved;
}

void MountLocks::Restore(const SavedLocks& saved) {
  tickets_ = saved.tickets;
  if (saved.is_abandoning) ++losses_;
  for (const SavedFileLocks& each : saved.files) {
    has_locked_ = true;
    const Pin file(*this, each.ino);
    file->Restore(each);
    const MutexLock lock(mutex_);
    if (each.is_lost) lost_files_.insert(each.ino);
  }
}

// --- the session ---------------------------------------------------------------------------------

void MountLocks::SetSession(SessionId session, int64_t valid_until) {
  const MutexLock lock(mutex_);
  // The reply to a renewal may arrive after the news that the session has ended.
  if (session == ended_ && session != SessionId{}) return;
  if (const auto before = session_.id(); before && *before != session) Lose(*before);
  session_.Set(session, valid_until);
}

void MountLocks::Lose(SessionId session) {
  if (session_.id() == session) {
    session_.Clear();
    ended_ = session;
  }
  bool exclusive = false;
  for (const auto& [ino, entry] : files_) {
    const std::optional<LockMode> mode = entry.file->Lose(session);
    if (!mode) continue;
    LogWarn("locks",
            "the locks on inode {} are lost, because this mount's session expired or was evicted; "
            "the file fails with EIO until they are released",
            ino.value());
    lost_files_.insert(ino);
    exclusive = exclusive || *mode == LockMode::kExclusive;
  }
  // A lock file protects other files, and nothing says which.
  if (exclusive) {
    last_loss_ns_ = ctx_.clock.MonotonicNanos();
    ++losses_;
  }
  ctx_.host.Wake();
}

Status MountLocks::AwaitSession() {
  if (in_use()) RETURN_IF_ERROR(session_.Await());
  return {};
}

bool MountLocks::IsHeld(Ino ino) const {
  const auto file = Find(ino);
  return file && file->held();
}

bool MountLocks::HoldsExclusive(Ino ino, uint64_t handle) const {
  const auto file = Find(ino);
  return file && file->HoldsExclusive(handle);
}

bool MountLocks::IsLost(Ino ino) const {
  const auto file = Find(ino);
  return file && file->lost();
}

bool MountLocks::IsLostHandle(Ino ino, uint64_t handle) const {
  const auto file = Find(ino);
  return file && file->IsLostHandle(handle);
}

std::vector<LockHolder> MountLocks::LostWriters() const {
  std::vector<LockHolder> writers;
  const MutexLock lock(mutex_);
  for (const Ino ino : lost_files_) {
    const auto entry = files_.find(ino);
    if (entry != files_.end()) entry->second.file->AddLostWriters(writers);
  }
  return writers;
}

Result<Bytes> MountLocks::FenceKey(Ino ino) {
  const uint64_t handled = losses_handled_;
  if (losses_ == handled && !IsLost(ino)) RETURN_IF_ERROR(AwaitSession());
  if (losses_ != handled) return Fail(LostLockError());
  const auto file = Find(ino);
  return file ? file->FenceKey() : Bytes();
}

Result<Bytes> MountLocks::FenceKeySince(int64_t since_ns) {
  const std::optional<SessionId> session = session_.id();
  bool exists = false;
  if (in_use()) {
    ASSIGN_OR_RETURN(exists, SessionExists());
  }
  if (last_loss_ns_ >= since_ns) return Fail(LostLockError());
  return exists && session ? keys::Session(*session) : Bytes();
}

Result<bool> MountLocks::SessionExists() {
  const std::optional<SessionId> session = session_.id();
  if (!session || *session == SessionId{}) return false;
  ASSIGN_OR_RETURN(const auto record, ctx_.kv.Get(keys::Session(*session)));
  if (record) return true;
  const MutexLock lock(mutex_);
  Lose(*session);
  return false;
}

Status MountLocks::Confirm() {
  const uint64_t handled = losses_handled_;
  if (in_use()) RETURN_IF_ERROR(SessionExists());
  if (losses_ != handled) return Fail(LostLockError());
  return {};
}

Status MountLocks::VerifySession(uint64_t signs) {
  if (signs == signs_verified_) return {};
  RETURN_IF_ERROR(SessionExists());
  signs_verified_ = signs;
  return {};
}

Status MountLocks::CheckFence() {
  ASSIGN_OR_RETURN(const bool exists, SessionExists());
  // If it does, this mount has deleted the key itself, by an unlock.
  if (!exists) return Fail(LostLockError());
  return {};
}

}  // namespace metaring::fusefs
