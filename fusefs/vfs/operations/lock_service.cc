// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/operations/lock_service.h"

#include <utility>
#include <vector>

#include "kvnode/base/logging.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

LockService::LockService(const Parts& parts)
    : parts_(parts),
      locks_(parts.raw_kv, parts.clock, *this, parts.options.wait_max),
      local_locks_(parts.raw_kv, parts.clock, *this, parts.options.wait_max, LockScope::kMount),
      served_(is_local() ? local_locks_ : locks_),
      tasks_(parts.scheduler) {}

void LockService::NoteRenewal(SessionId id, int64_t sent_at) {
  // Others wait a whole lease by their clocks, which may be faster.
  const int64_t valid_nanos =
      std::chrono::nanoseconds(parts_.options.session.lease).count() / 10 * 9;
  locks_.SetSession(id, sent_at + valid_nanos);
  verified_ns_ = sent_at;
}

void LockService::NoteNoSession(std::string_view why) {
  locks_.SetSession(SessionId{}, INT64_MAX);
  const MutexLock lock(wake_mutex_);
  no_session_ = why;
}

void LockService::Start(std::function<void()> renew_now) {
  if (parts_.options.shared) {
    const char* const otherwise = parts_.options.lock_keeper == LockKeeper::kNobody
                                      ? "disabled by -o locks=none"
                                      : "local, among the users of this mount only";
    LogInfo("mount", "locks (flock, fcntl): {}", is_shared() ? "across all mounts" : otherwise);
  }
  if (!is_enabled()) return;
  tasks_.SpawnCancellable([this, renew_now = std::move(renew_now)] { Run(renew_now); });
}

void LockService::Stop() {
  tasks_.Cancel();
  tasks_.Join();
}

LockService::Saved LockService::Save() {
  Saved saved{served_.Save(), {}};
  const MutexLock lock(mappings_mutex_);
  saved.suspect_mappings.assign(suspect_mappings_.begin(), suspect_mappings_.end());
  return saved;
}

void LockService::Restore(const Saved& saved) {
  served_.Restore(saved.locks);
  const MutexLock lock(mappings_mutex_);
  suspect_mappings_.insert(saved.suspect_mappings.begin(), saved.suspect_mappings.end());
}

void LockService::SetCrashedWriters(std::vector<LockHolder> writers) {
  const MutexLock lock(crashed_mutex_);
  crashed_writers_ = std::move(writers);
  has_crashed_writers_ = !crashed_writers_.empty();
}

// --- requests ------------------------------------------------------------------------------------

// An eviction also ends the leases, and the mount may notice that first.
Status LockService::VerifySession() {
  Unflushed& unflushed = parts_.unflushed;
  const uint64_t leases_lost = parts_.leases != nullptr ? parts_.leases->session().stats().lost : 0;
  return locks_.VerifySession(leases_lost + unflushed.files_lost() +
                              unflushed.leases().late_flushes());
}

bool LockService::IsLostWriter(const Request& request) const {
  if (!locks_.in_use() && !has_crashed_writers_) return false;
  std::vector<LockHolder> writers = locks_.LostWriters();
  if (has_crashed_writers_) {
    const MutexLock lock(crashed_mutex_);
    writers.insert(writers.end(), crashed_writers_.begin(), crashed_writers_.end());
  }
  return !writers.empty() && parts_.kernel.MayWorkUnderAny(request, writers);
}

void LockService::AwaitAbandoned() const {
  constexpr std::chrono::seconds kWaitMax{5};
  const auto deadline = fiber::Now() + kWaitMax;
  while (locks_.is_abandoning() && fiber::Now() < deadline && !fiber::Cancelled())
    fiber::SleepFor(Invalidator::kPollEvery);
}

// It counts first, so AbandonAll waits for every change that has not seen the loss here.
Result<LockService::Admission> LockService::Enter(Ino ino) {
  ++admissions_;
  Admission admission(&admissions_);
  if (locks_.is_abandoning() || locks_.IsLost(ino)) return Fail(LostLockError());
  return admission;
}

Result<LockService::Admission> LockService::AdmitChange(const Request& request, Ino ino) {
  if (locks_.in_use()) {
    RETURN_IF_ERROR(VerifySession());
    if (!locks_.IsLost(ino)) RETURN_IF_ERROR(locks_.AwaitSession());
    if (locks_.IsLost(ino) || IsLostWriter(request)) return Fail(LostLockError());
  }
  // A new change would be abandoned with the old ones.
  AwaitAbandoned();
  Result<Admission> admission = Enter(ino);
  // Another loss may have been handled during the wait.
  if (IsLostWriter(request)) return Fail(LostLockError());
  return admission;
}

// If the session's state is unknown, the pages are buffered like those that came earlier. Their
// flush waits for the session.
Result<LockService::Admission> LockService::AdmitPages(Ino ino) {
  if (locks_.in_use() && VerifySession() && !locks_.IsLost(ino))
    static_cast<void>(locks_.AwaitSession());
  Result<Admission> admission = Enter(ino);
  const MutexLock lock(mappings_mutex_);
  const auto suspect = suspect_mappings_.find(ino);
  // After a fence, new handles belong to another inode of the kernel, which has its own pages.
  if (suspect != suspect_mappings_.end() && parts_.losses.CheckHandle(ino, suspect->second))
    return Fail(LostLockError());
  return admission;
}

void LockService::NoteMappableOpen(const Request& request, Ino ino) {
  if (!IsLostWriter(request)) return;
  const MutexLock lock(mappings_mutex_);
  suspect_mappings_[ino] = parts_.losses.NewHandle();
}

void LockService::NoteUnmappable(Ino ino) {
  const MutexLock lock(mappings_mutex_);
  if (suspect_mappings_.contains(ino) && !parts_.pages.IsMappable(ino))
    suspect_mappings_.erase(ino);
}

Status LockService::AdmitRead(Ino ino, Handle handle) const {
  if (locks_.in_use() && locks_.IsLostHandle(ino, handle.id().value()))
    return Fail(LostLockError());
  return {};
}

Status LockService::VerifyLocks(Ino ino) {
  if (!locks_.IsUsed(ino) || locks_.IsLost(ino)) return {};
  const int64_t asked_ns = parts_.clock.MonotonicNanos();
  ASSIGN_OR_RETURN(const bool exists, locks_.SessionExists());
  if (exists) verified_ns_ = asked_ns;
  return {};
}

Status LockService::PrepareOpen(Ino ino) {
  if (AreAttributesVerified(ino)) return {};
  RETURN_IF_ERROR(VerifyLocks(ino));
  if (locks_.IsLost(ino)) AwaitRescue(ino);
  return {};
}

void LockService::AwaitRescue(Ino ino) {
  AwaitAbandoned();
  // The write-back buffer gives its changes up when it fails to commit them.
  static_cast<void>(FlushFile(ino));
}

// The admission keeps new changes out until the loss is handled, so only older ones are rescued.
void LockService::RescueIfLost(const Admission&, Ino ino) {
  if (locks_.is_abandoning() || locks_.IsLost(ino))
    static_cast<void>(AbandonChanges(ino, LostLockError()));
}

// Nobody else has changed the file during a lease that began while the session still existed.
bool LockService::AreAttributesVerified(Ino ino) const {
  if (!locks_.IsUsed(ino)) return true;
  return !locks_.IsLost(ino) && parts_.pages.IsLeasedSince(ino, verified_ns_);
}

Status LockService::AdmitSize(const Inode& inode) {
  if (!locks_.IsUsed(inode.ino) || !parts_.pages.HasShrunkSinceLock(inode)) return {};
  RETURN_IF_ERROR(VerifyLocks(inode.ino));
  if (locks_.IsLost(inode.ino)) return Fail(LostLockError());
  return {};
}

Result<LockOutcome> LockService::Lock(Ino ino, const LockRequest& wanted,
                                      const std::function<bool()>& keep_waiting) {
  if (is_local()) {
    RETURN_IF_ERROR(parts_.losses.CheckHandle(ino, HandleId{wanted.handle}));
    return local_locks_.Lock(ino, wanted, keep_waiting);
  }
  // A lock that the process holds already is granted again without a request.
  if (locks_.in_use()) static_cast<void>(VerifySession());
  // While the file's name is only buffered, another mount can create and lock a different file
  // under it, once this mount's leases have expired.
  if (!locks_.IsHeld(ino)) RETURN_IF_ERROR(parts_.unflushed.AwaitBuffer());
  RETURN_IF_ERROR(parts_.losses.CheckHandle(ino, HandleId{wanted.handle}));
  std::string no_session;
  {
    const MutexLock lock(wake_mutex_);
    no_session = std::exchange(no_session_, {});
  }
  if (!no_session.empty()) {
    LogWarn(
        "locks",
        "this mount cannot record locks: {}; exclusive locks fail with ENOLCK, and shared locks "
        "wait for other mounts but do not keep them out",
        no_session);
  }
  // The file can lose changes while the request waits, or when a downgrade flushes it.
  const auto check = [&] { return parts_.losses.CheckHandle(ino, HandleId{wanted.handle}); };
  ASSIGN_OR_RETURN(const LockOutcome outcome, locks_.Lock(ino, wanted, keep_waiting, check));
  if (outcome != LockOutcome::kDone) RETURN_IF_ERROR(check());
  return outcome;
}

// The mount does not know which directories have locked files below them.
Status LockService::StoreNewName(const Inode& inode, std::vector<Place> names) {
  const bool may_lead_to_lock = inode.IsDirectory() ? locks_.in_use() : locks_.IsUsed(inode.ino);
  if (!may_lead_to_lock || !parts_.unflushed.is_writeback()) return {};
  Status stored = parts_.unflushed.AwaitBuffer();
  if (stored) stored = parts_.unflushed.CheckComplete(inode.ino);
  // After an error the kernel keeps its old entries, although the change may still be stored.
  if (!stored) parts_.invalidator.QueueLoss({inode.ino}, std::move(names));
  return stored;
}

// The lock must be released even if the session cannot be read.
Result<LockOutcome> LockService::Unlock(Ino ino, const FileLock& range) {
  if (locks_.in_use()) static_cast<void>(VerifySession());
  Result<LockOutcome> outcome = served_.Unlock(ino, range);
  // The files that the process opens next are not suspect.
  if (!outcome) AwaitAbandoned();
  return outcome;
}

Status LockService::Close(Ino ino, Handle handle, uint64_t owner) {
  return served_.Close(ino, handle.id().value(), owner);
}

void LockService::Release(Ino ino, Handle handle) {
  served_.Release(ino, handle.id().value());
}

// --- background ----------------------------------------------------------------------------------

void LockService::Wake() {
  const MutexLock lock(wake_mutex_);
  woken_ = true;
  woke_.NotifyAll();
}

void LockService::Run(const std::function<void()>& renew_now) {
  while (!fiber::Cancelled()) {
    const bool needs_renewal = locks_.needs_renewal();
    if (needs_renewal) renew_now();
    const bool is_settled = served_.Settle() && !needs_renewal;
    const MutexLock lock(wake_mutex_);
    if (!woken_)
      woke_.WaitFor(wake_mutex_,
                    is_settled ? std::chrono::milliseconds(std::chrono::hours(1)) : kRetryEvery);
    woken_ = false;
  }
}

// --- the mount's caches --------------------------------------------------------------------------

Status LockService::FlushFile(Ino file) {
  return parts_.unflushed.Sync(file, kNoHandle);
}

// Also under leases: a lock holder that reads a stale page corrupts the file.
Status LockService::RevalidateFile(Ino file) {
  const Request request{.began = fiber::Now()};
  const Result<Inode> inode = parts_.attributes.Of(file);
  if (!inode && inode.error().code == ErrorCode::kStale) return {};
  if (!inode) return Fail(inode.error());
  if (parts_.pages.Revalidate(request, *inode, parts_.options.wait_max)) return {};
  return Fail(ErrorCode::kDeadlineExceeded, "the kernel did not drop a locked file's cached pages");
}

// False if there were none.
Result<bool> LockService::AbandonChanges(Ino file, const Error& why) {
  const auto open = parts_.unflushed.files().Find(file);
  if (!open || !open->HasPending()) return false;
  RETURN_IF_ERROR(open->Abandon(why));
  return true;
}

Status LockService::AbandonFile(Ino file, const Error& why) {
  // A page that is still dirty when the fence ends would be stored, so the caller must try again.
  const auto drop_pages = [&]() -> Status {
    if (parts_.invalidator.ContentChanged(file)) return {};
    return Fail(ErrorCode::kDeadlineExceeded, "the kernel is still writing a file's dirty pages");
  };
  // The kernel writes the dirty pages of a mapping before it drops them. They are the newer data.
  RETURN_IF_ERROR(AbandonChanges(file, why));
  RETURN_IF_ERROR(drop_pages());
  ASSIGN_OR_RETURN(const bool had_pages, AbandonChanges(file, why));
  return had_pages ? drop_pages() : Status{};
}

Status LockService::AbandonAll(const Error& why) {
  const bool is_idle = admissions_ == 0;
  const std::vector<Ino> mappable = parts_.pages.MappableFiles();
  {
    const MutexLock lock(mappings_mutex_);
    for (const Ino ino : mappable) {
      // It may be closed by now.
      if (parts_.pages.IsMappable(ino)) suspect_mappings_[ino] = parts_.losses.NewHandle();
    }
  }
  for (const auto& open : parts_.unflushed.files().Pending()) {
    RETURN_IF_ERROR(AbandonFile(open->ino(), why));
  }
  if (is_idle) return {};
  return Fail(ErrorCode::kDeadlineExceeded, "changes from before the loss are still running");
}

Place LockService::PlaceOfFile(Ino file) {
  return parts_.inodes.Find(file).value_or(InodeRef{}).place;
}

}  // namespace metaring::fusefs::vfs
