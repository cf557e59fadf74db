// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/locked_file.h"

#include <algorithm>
#include <set>
#include <utility>

#include "fusefs/locks/lock_rules.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/retry.h"
#include "kvnode/base/logging.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs {
namespace {

// Nodes close a silent connection after ten minutes, so no request arrives later.
constexpr int64_t kLockDoubtNanos = 600'000'000'000;
constexpr int64_t kLockDoubtReadNanos = 2'000'000'000;
// From close(2) to the RELEASE that the kernel sends for it: on this mount, where the close was
// seen, and on another mount, where it is only possible.
constexpr std::chrono::nanoseconds kLocalCloseGrace = std::chrono::milliseconds(500);
constexpr std::chrono::nanoseconds kRemoteCloseGrace = std::chrono::milliseconds(50);

FileLock InSession(FileLock lock, SessionId session) {
  lock.owner.session = session;
  return lock;
}

FileLock WholeFile(const LockOwner& owner) {
  return {.owner = owner};
}

bool HoldsAny(const std::vector<FileLock>& locks, const LockOwner& owner) {
  return std::any_of(locks.begin(), locks.end(),
                     [&](const FileLock& lock) { return lock.owner == owner; });
}

bool HasSession(const std::vector<FileLock>& locks, SessionId session) {
  return std::any_of(locks.begin(), locks.end(),
                     [&](const FileLock& lock) { return lock.owner.session == session; });
}

// The parts of `range` that its owner holds, each in the weaker of the two modes.
std::vector<FileLock> HeldParts(const std::vector<FileLock>& held, const FileLock& range) {
  std::vector<FileLock> parts;
  for (const FileLock& own : held) {
    if (own.owner != range.owner || own.last < range.first || own.first > range.last) continue;
    FileLock& part = parts.emplace_back(range);
    part.first = std::max(own.first, range.first);
    part.last = std::min(own.last, range.last);
    if (own.mode == LockMode::kShared) part.mode = own.mode;
  }
  return parts;
}

bool MayPassLater(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kDeadlineExceeded ||
         code == ErrorCode::kCancelled || code == ErrorCode::kUnknownOutcome ||
         code == ErrorCode::kBusy || code == ErrorCode::kConflict;
}

}  // namespace

Error LostLockError() {
  return {ErrorCode::kIo,
          "a lock was lost when the mount's session ended; unlock or close the locked file"};
}

class LockedFile::Turn {
 public:
  explicit Turn(LockedFile& file) : file_(file) {}
  ~Turn() {
    if (!taken_) return;
    const MutexLock lock(file_.mutex_);
    file_.turn_taken_ = false;
    file_.turn_ended_.NotifyAll();
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  Status Take() {
    const auto deadline = fiber::Now() + file_.ctx_.turn_wait_max;
    const MutexLock lock(file_.mutex_);
    while (file_.turn_taken_) {
      const auto left = deadline - fiber::Now();
      if (fiber::Cancelled() || left <= left.zero()) {
        return Fail(fiber::Cancelled() ? ErrorCode::kCancelled : ErrorCode::kDeadlineExceeded,
                    "gave up waiting for another lock request on the file");
      }
      file_.turn_ended_.WaitFor(file_.mutex_, left);
    }
    file_.turn_taken_ = taken_ = true;
    return {};
  }

 private:
  LockedFile& file_;
  bool taken_ = false;
};

// --- the record ----------------------------------------------------------------------------------

Status LockedFile::Read() {
  const int64_t sent_at = ctx_.clock.MonotonicNanos();
  if (ctx_.scope == LockScope::kCluster) {
    ASSIGN_OR_RETURN(stored_, LoadLocks(ctx_.kv, ino_));
  }
  seen_at_ = sent_at;
  return {};
}

LockedFile::View LockedFile::MakeView() {
  std::optional<SessionId> broken;
  {
    const MutexLock lock(mutex_);
    if (fenced_ && !stored_.fences.contains(session_)) broken = session_;
  }
  if (broken) ctx_.lose(*broken);

  const MutexLock lock(mutex_);
  View view{stored_.record, session_, edits_, releases_};
  const auto has_ended = [&](const FileLock& entry) {
    return ctx_.holders.IsKnownEnded(entry.owner.session, view.session != SessionId{});
  };
  std::erase_if(view.record.held, [&](const FileLock& entry) {
    return entry.owner.session == view.session || has_ended(entry);
  });
  std::set<uint64_t> unlisted;
  for (const FileLock& waiter : waiting_) unlisted.insert(waiter.ticket);
  std::erase_if(view.record.waiting, [&](const FileLock& entry) {
    if (entry.owner.session == view.session) return unlisted.erase(entry.ticket) == 0;
    return has_ended(entry);
  });
  foreign_ = view.record.size() - (waiting_.size() - unlisted.size());
  for (const FileLock& waiter : waiting_) {
    if (unlisted.contains(waiter.ticket))
      view.record.waiting.push_back(InSession(waiter, session_));
  }
  if (!lost_) {
    for (const FileLock& own : held_) view.record.held.push_back(InSession(own, session_));
  }
  SortLocks(view.record.held);
  return view;
}

// The next holder must see what was written under a lock, and nothing of it may land afterwards.
Status LockedFile::FlushBeforeRelease() {
  Status flushed = ctx_.host.FlushFile(ino_);
  if (flushed || MayPassLater(flushed.error().code)) return flushed;
  LogError("locks", "inode {}: dropping changes that cannot be flushed before an unlock: {}",
           ino_.value(), flushed.error().message);
  flush_error_ = flushed.error();
  {
    const MutexLock lock(mutex_);
    ++losses_;
    last_loss_ = flush_error_;
  }
  return ctx_.host.AbandonFile(ino_, flushed.error());
}

Result<bool> LockedFile::Publish(const View& view, bool downgrades) {
  if (view.session != SessionId{}) {
    if (downgrades || view.releases != flushed_) RETURN_IF_ERROR(FlushBeforeRelease());
    flushed_ = view.releases;
    bool ends_fence = false;
    if (!HasSession(view.record.held, view.session)) {
      const MutexLock lock(mutex_);
      ends_fence = std::exchange(fenced_, false);
    }
    const int64_t sent_at = ctx_.clock.MonotonicNanos();
    Result<LocksSwap> swap = StoreLocks(ctx_.kv, ino_, stored_, view.record);
    if (!swap && swap.error().code == ErrorCode::kUnknownOutcome) {
      const MutexLock lock(mutex_);
      ++edits_;
      doubt_until_ = ctx_.clock.MonotonicNanos() + kLockDoubtNanos;
    }
    if (!swap) return Fail(std::move(swap).error());
    stored_ = std::move(swap->now);
    seen_at_ = sent_at;
    if (!swap->succeeded && ends_fence && !stored_.fences.contains(view.session)) {
      // Another client has broken the lock before its release.
      flush_error_ = LostLockError();
      {
        // The kernel may still have dirty pages from under that lock.
        const MutexLock lock(mutex_);
        MarkLost();
      }
      ctx_.lose(view.session);
    }
    if (!swap->succeeded) return false;
    RETURN_IF_ERROR(EndExclusive(view, ends_fence));
  }
  const MutexLock lock(mutex_);
  published_ = view.edits;
  return true;
}

Status LockedFile::Settle() {
  WithdrawUnclaimed();
  Turn turn(*this);
  RETURN_IF_ERROR(turn.Take());
  RETURN_IF_ERROR(Recover());
  bool behind = false;
  bool in_doubt = false;
  {
    const MutexLock lock(mutex_);
    behind = published_ != edits_;
    if (ctx_.clock.MonotonicNanos() >= doubt_until_) doubt_until_ = 0;
    in_doubt = doubt_until_ != 0;
  }
  if (!behind) {
    if (!in_doubt || ctx_.clock.MonotonicNanos() - seen_at_ < kLockDoubtReadNanos) return {};
    RETURN_IF_ERROR(Read());
    if (MakeView().record == stored_.record) return {};
  }
  flush_error_.reset();
  const auto publish = [this]() -> Result<std::optional<bool>> {
    ASSIGN_OR_RETURN(const bool is_stored, Publish(MakeView(), /*downgrades=*/false));
    if (!is_stored) return kLost;
    return true;
  };
  const Result<bool> published = Retry<bool>("unlock", publish);
  // Lost changes are reported even if the release itself must be repeated.
  if (!flush_error_) return published ? Status{} : Fail(published.error());
  static_cast<void>(Recover());  // the background tries again
  return Fail(*flush_error_);
}

// --- locking -------------------------------------------------------------------------------------

Result<LockedFile::Verdict> LockedFile::TryLock(const Attempt& attempt) {
  Turn turn(*this);
  RETURN_IF_ERROR(turn.Take());
  return Retry<Verdict>("lock", [&] { return Step(attempt); });
}

Result<std::optional<LockedFile::Verdict>> LockedFile::Step(const Attempt& attempt) {
  ASSIGN_OR_RETURN(const SessionId session, ctx_.session.Await());
  const LockRequest& request = attempt.request;
  const bool may_write = session != SessionId{};
  if (!may_write && ctx_.scope == LockScope::kCluster &&
      request.lock.mode == LockMode::kExclusive) {
    return Verdict{LockOutcome::kNotAllowed};
  }
  RETURN_IF_ERROR(Recover());
  {
    const MutexLock lock(mutex_);
    // Lost locks keep the mount's other processes out until their owners release them.
    // Those owners must not wait, because they could be waiting for each other.
    if (lost_ && !HoldsAny(held_, request.lock.owner) &&
        FindConflict(held_, request.lock) != nullptr) {
      return Verdict{LockOutcome::kBusy};
    }
    if (lost_) return Fail(LostLockError());
    if (!fenced_) session_ = session;
    if (IsHeld(held_, request.lock)) {
      NoteGrant(request);
      return Verdict{};
    }
  }
  // A mount that writes finds out from the failed compare that its record was out of date.
  if (!may_write) RETURN_IF_ERROR(Read());
  for (;;) {
    View view = MakeView();
    if (lost() || view.session != session) return kLost;
    const FileLock wanted = InSession(request.lock, session);
    const bool yields = attempt.yields && !HoldsAny(view.record.held, wanted.owner);
    const FileLock* const found =
        FindBlocker(view.record, wanted, yields ? Yield::kToAll : Yield::kToReady);
    if (found == nullptr) return Grant(request, std::move(view));
    const FileLock blocker = *found;
    const bool is_local = blocker.owner.session == session;
    const bool is_certain = is_local && blocker.ticket == 0 && !request.wait;
    if (!is_certain && seen_at_ < attempt.fresh_since) {
      RETURN_IF_ERROR(Read());
      continue;
    }
    if (!is_local) {
      ASSIGN_OR_RETURN(const bool ended, ctx_.holders.HasEnded(blocker.owner.session, may_write));
      if (ended) continue;
    }
    return Refuse(request, std::move(view), blocker);
  }
}

// The record accepts a lock of an ended session too, but that lock would keep nobody out.
Status LockedFile::ConfirmFirstLock(SessionId session) {
  {
    const MutexLock lock(mutex_);
    if (fenced_ || session == SessionId{}) return {};
  }
  const auto record = ctx_.kv.Get(keys::Session(session));
  if (record && !*record) ctx_.lose(session);
  if (record) return {};
  const MutexLock lock(mutex_);
  ++edits_;
  return Fail(record.error());
}

Result<std::optional<LockedFile::Verdict>> LockedFile::Grant(const LockRequest& request,
                                                             View view) {
  const FileLock wanted = InSession(request.lock, view.session);
  const std::vector<FileLock> downgraded = DowngradedParts(view.record.held, wanted);
  const size_t before = view.record.size();
  AddLock(view.record.held, wanted);
  std::erase(view.record.waiting, wanted);
  if (view.record.size() > std::max(before, kLocksPerFileMax)) {
    return Verdict{LockOutcome::kTooMany};
  }
  view.record.place = ctx_.host.PlaceOfFile(ino_);
  const Result<bool> published = Publish(view, !downgraded.empty());
  if (published && !*published) return kLost;
  if (published) RETURN_IF_ERROR(ConfirmFirstLock(view.session));

  const MutexLock lock(mutex_);
  if (!published) {
    // The record may have the downgrade already, and it must cover what is held here.
    for (const FileLock& part : downgraded) Downgrade(InSession(part, {}));
    return Fail(published.error());
  }
  if (ctx_.session.id() != view.session) {
    ++edits_;
    return kLost;
  }
  NoteGrant(request);
  AddLock(held_, request.lock);
  std::erase(waiting_, request.lock);
  fenced_ = view.session != SessionId{};
  was_exclusive_ = was_exclusive_ || request.lock.mode == LockMode::kExclusive;
  NoteChange();
  return Verdict{};
}

Result<std::optional<LockedFile::Verdict>> LockedFile::Refuse(const LockRequest& request, View view,
                                                              const FileLock& blocker) {
  const FileLock wanted = InSession(request.lock, view.session);
  if (wanted.owner.family == LockFamily::kFlock) {
    // flock(2): a conversion gives up the old lock first, so two upgrades cannot deadlock.
    const MutexLock lock(mutex_);
    if (Release(request.lock)) return kLost;
  }
  if (!request.wait) {
    return Verdict{LockOutcome::kBusy, 0, GraceFor(blocker, blocker.owner.session == view.session)};
  }
  std::vector<FileLock>& queue = view.record.waiting;
  const auto position =
      static_cast<size_t>(std::find(queue.begin(), queue.end(), wanted) - queue.begin());
  const bool is_new = position == queue.size();
  if (is_new) {
    if (WouldDeadlock(view.record, wanted)) return Verdict{LockOutcome::kDeadlock};
    if (view.record.size() >= kLocksPerFileMax) return Verdict{LockOutcome::kTooMany};
    queue.push_back(wanted);
  }
  if (view.record != stored_.record) {
    ASSIGN_OR_RETURN(const bool published, Publish(view, /*downgrades=*/false));
    if (!published) return kLost;
  }
  const MutexLock lock(mutex_);
  if (is_new) waiting_.push_back(request.lock);
  return Verdict{LockOutcome::kBusy, position};
}

std::chrono::nanoseconds LockedFile::GraceFor(FileLock blocker, bool is_local) const {
  if (blocker.ticket != 0) return {};
  if (!is_local) {
    return blocker.owner.family == LockFamily::kFlock ? kRemoteCloseGrace
                                                      : std::chrono::nanoseconds();
  }
  blocker.owner.session = {};
  const MutexLock lock(mutex_);
  const auto use = uses_.find(blocker.owner);
  if (use == uses_.end()) return kLocalCloseGrace;  // released just now
  const int64_t closed_at = use->second.closed_at;
  const bool closing =
      closed_at != 0 && ctx_.clock.MonotonicNanos() - closed_at < kLocalCloseGrace.count();
  return closing ? kLocalCloseGrace : std::chrono::nanoseconds();
}

Result<std::optional<FileLock>> LockedFile::Test(FileLock wanted) {
  Turn turn(*this);
  RETURN_IF_ERROR(turn.Take());
  {
    const MutexLock lock(mutex_);
    if (const FileLock* const own = FindConflict(held_, wanted)) return *own;
  }
  RETURN_IF_ERROR(Read());
  for (;;) {
    const View view = MakeView();
    const bool may_write = view.session != SessionId{};
    wanted.owner.session = view.session;
    const FileLock* const found = FindConflict(view.record.held, wanted);
    if (found == nullptr) return std::nullopt;
    FileLock holder = *found;
    holder.pid = 0;
    ASSIGN_OR_RETURN(const bool ended, ctx_.holders.HasEnded(holder.owner.session, may_write));
    if (!ended) return holder;
  }
}

// --- unlocking -----------------------------------------------------------------------------------

void LockedFile::NoteChange() {
  ++changes_;
  changed_.NotifyAll();
}

bool LockedFile::Release(const FileLock& range) {
  if (!RemoveLock(held_, range)) return false;
  RemoveLock(confirmed_, range);
  if (!HoldsAny(held_, range.owner)) uses_.erase(range.owner);
  ++edits_;
  ++releases_;
  NoteChange();
  return true;
}

bool LockedFile::Unlock(const FileLock& range) {
  const MutexLock lock(mutex_);
  const bool splits = std::any_of(held_.begin(), held_.end(), [&](const FileLock& own) {
    return own.owner == range.owner && own.first < range.first && own.last > range.last;
  });
  if (splits && foreign_ + held_.size() + waiting_.size() >= kLocksPerFileMax) return false;
  Release(range);
  return true;
}

void LockedFile::Downgrade(FileLock range) {
  range.mode = LockMode::kShared;
  for (const FileLock& part : DowngradedParts(held_, range)) {
    AddLock(held_, part);
    ++edits_;
    ++releases_;
    NoteChange();
  }
  for (const FileLock& part : DowngradedParts(confirmed_, range)) AddLock(confirmed_, part);
}

// Before the lock is added to held_.
void LockedFile::NoteGrant(const LockRequest& request) {
  uses_[request.lock.owner] = {request.handle};
  if (unconfirmed_.empty()) confirmed_ = held_;
  for (const FileLock& part : DowngradedParts(confirmed_, request.lock)) AddLock(confirmed_, part);
  unconfirmed_.push_back(request.lock);
}

void LockedFile::Confirm(const FileLock& granted) {
  const MutexLock lock(mutex_);
  unconfirmed_.erase(std::ranges::find(unconfirmed_, granted));
  // Other threads of the owner may have unlocked, downgraded or upgraded parts since the grant.
  std::vector<FileLock> parts = HeldParts(held_, granted);
  for (const FileLock& earlier : confirmed_) {
    if (earlier.mode == LockMode::kExclusive) RemoveLock(parts, earlier);
  }
  for (const FileLock& part : parts) AddLock(confirmed_, part);
}

// It only takes away, so the stored record still covers what is held.
void LockedFile::Undo(const FileLock& granted) {
  const MutexLock lock(mutex_);
  unconfirmed_.erase(std::ranges::find(unconfirmed_, granted));
  std::vector<FileLock> released = {granted};
  std::vector<FileLock> downgraded = {granted};
  for (const std::vector<FileLock>* others : {&confirmed_, &unconfirmed_}) {
    for (const FileLock& kept : *others) {
      RemoveLock(released, kept);
      if (kept.mode == LockMode::kExclusive) RemoveLock(downgraded, kept);
    }
  }
  for (const FileLock& part : released) Release(part);
  for (const FileLock& part : downgraded) Downgrade(part);
}

bool LockedFile::NoteClose(uint64_t handle, uint64_t process) {
  const MutexLock lock(mutex_);
  for (auto& [owner, use] : uses_) {
    if (use.handle == handle) use.closed_at = ctx_.clock.MonotonicNanos();
  }
  return Release(WholeFile({.id = process, .family = LockFamily::kFcntl}));
}

bool LockedFile::NoteRelease(std::optional<uint64_t> handle) {
  const MutexLock lock(mutex_);
  std::vector<LockOwner> owners;
  for (const auto& [owner, use] : uses_) {
    if (!handle || use.handle == *handle) owners.push_back(owner);
  }
  for (const LockOwner& owner : owners) Release(WholeFile(owner));
  return !owners.empty();
}

void LockedFile::Withdraw(uint64_t ticket) {
  const MutexLock lock(mutex_);
  if (std::erase_if(waiting_, [&](const FileLock& own) { return own.ticket == ticket; }) == 0) {
    return;
  }
  ++edits_;
  NoteChange();
}

// --- state ---------------------------------------------------------------------------------------

bool LockedFile::settled() const {
  const MutexLock lock(mutex_);
  const bool must_recover = lost_ && (!abandoned_ || held_.empty());
  return published_ == edits_ && doubt_until_ == 0 && !must_recover && unclaimed_.empty();
}

bool LockedFile::held() const {
  const MutexLock lock(mutex_);
  return !held_.empty();
}

bool LockedFile::HoldsExclusive(uint64_t handle) const {
  const MutexLock lock(mutex_);
  for (const FileLock& own : held_) {
    const auto use = uses_.find(own.owner);
    if (own.mode == LockMode::kExclusive && use != uses_.end() && use->second.handle == handle)
      return true;
  }
  return false;
}

bool LockedFile::unused() const {
  if (!settled()) return false;
  const MutexLock lock(mutex_);
  return held_.empty() && waiting_.empty();
}

uint64_t LockedFile::changes() const {
  const MutexLock lock(mutex_);
  return changes_;
}

void LockedFile::AwaitChange(uint64_t seen, std::chrono::nanoseconds time) {
  const MutexLock lock(mutex_);
  if (changes_ == seen) changed_.WaitFor(mutex_, time);
}

}  // namespace metaring::fusefs
