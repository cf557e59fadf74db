// SPDX-License-Identifier: Apache-2.0
//
// LockedFile: from one daemon to its successor.
#include <algorithm>

#include "fusefs/locks/locked_file.h"

namespace metaring::fusefs {

SavedFileLocks LockedFile::Save() const {
  const MutexLock lock(mutex_);
  SavedFileLocks saved{ino_,           session_, held_,
                       waiting_,       {},       fenced_,
                       was_exclusive_, lost_,    published_ != edits_,
                       doubt_until_};
  for (const auto& [owner, use] : uses_) saved.handles.emplace_back(owner, use.handle);
  return saved;
}

void LockedFile::Restore(const SavedFileLocks& saved) {
  constexpr int64_t kClaimedWithinNanos = 2'000'000'000;
  // No record has this version, so the first write fails and returns the real one.
  stored_.version = INT64_MAX;
  stored_.fences = {saved.session};
  const MutexLock lock(mutex_);
  session_ = saved.session;
  held_ = saved.held;
  waiting_ = unclaimed_ = saved.waiting;
  unclaimed_until_ = ctx_.clock.MonotonicNanos() + kClaimedWithinNanos;
  for (const auto& [owner, handle] : saved.handles) uses_[owner] = {handle};
  fenced_ = saved.is_fenced;
  was_exclusive_ = saved.was_exclusive;
  doubt_until_ = saved.doubt_until_ns;
  if (saved.is_unpublished) ++edits_;
  if (saved.is_lost) MarkLost();
}

std::optional<uint64_t> LockedFile::TakeRestoredTicket(FileLock wanted) {
  const MutexLock lock(mutex_);
  for (const FileLock& each : unclaimed_) {
    wanted.ticket = each.ticket;
    if (wanted != each) continue;
    std::erase(unclaimed_, wanted);
    return wanted.ticket;
  }
  return std::nullopt;
}

void LockedFile::WithdrawUnclaimed() {
  std::vector<FileLock> expired;
  {
    const MutexLock lock(mutex_);
    if (!unclaimed_.empty() && ctx_.clock.MonotonicNanos() >= unclaimed_until_)
      expired.swap(unclaimed_);
  }
  for (const FileLock& each : expired) Withdraw(each.ticket);
}

void LockedFile::WakeWaiters() {
  const MutexLock lock(mutex_);
  changed_.NotifyAll();
}

}  // namespace metaring::fusefs
