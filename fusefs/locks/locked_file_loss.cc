// SPDX-License-Identifier: Apache-2.0
//
// LockedFile: from the loss of the session until the owners have released their lost locks.
#include <algorithm>
#include <utility>

#include "fusefs/locks/locked_file.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {

void LockedFile::MarkLost() {
  fenced_ = false;
  lost_ = true;
  ++losses_;
  last_loss_.reset();
  abandoned_ = false;
  ++edits_;
}

std::optional<LockMode> LockedFile::Lose(SessionId session) {
  const MutexLock lock(mutex_);
  if ((!fenced_ && !was_exclusive_) || session_ != session) return std::nullopt;
  MarkLost();
  return std::exchange(was_exclusive_, false) ? LockMode::kExclusive : LockMode::kShared;
}

// A repeated release cannot tell from the record whether its first attempt removed the fence, or
// a client that broke the lock. The session tells.
Status LockedFile::EndExclusive(const View& stored, bool has_ended_fence) {
  bool holds_any = false;
  for (const FileLock& lock : stored.record.held) {
    if (lock.owner.session != stored.session) continue;
    if (lock.mode == LockMode::kExclusive) return {};
    holds_any = true;
  }
  {
    const MutexLock lock(mutex_);
    if (has_ended_fence || holds_any) was_exclusive_ = false;
    if (!was_exclusive_) return {};
  }
  ASSIGN_OR_RETURN(const auto session, ctx_.kv.Get(keys::Session(stored.session)));
  if (!session) ctx_.lose(stored.session);
  const MutexLock lock(mutex_);
  was_exclusive_ = false;
  return {};
}

// Changes are dropped after the loss, and again before the file can be written: a write that was
// already running may have added some.
Status LockedFile::Recover() {
  bool released = false;
  {
    const MutexLock lock(mutex_);
    released = held_.empty();
    if (!lost_ || (abandoned_ && !released)) return {};
  }
  RETURN_IF_ERROR(ctx_.host.AbandonFile(ino_, LostLockError()));
  const MutexLock lock(mutex_);
  abandoned_ = true;
  if (released) {
    lost_ = false;
    NoteChange();
  }
  return {};
}

bool LockedFile::lost() const {
  const MutexLock lock(mutex_);
  return lost_;
}

uint64_t LockedFile::losses() const {
  const MutexLock lock(mutex_);
  return losses_;
}

Status LockedFile::CheckLosses(uint64_t before) const {
  const MutexLock lock(mutex_);
  if (losses_ == before) return {};
  return Fail(last_loss_.value_or(LostLockError()));
}

bool LockedFile::IsLostHandle(uint64_t handle) const {
  const MutexLock lock(mutex_);
  return lost_ && std::any_of(uses_.begin(), uses_.end(),
                              [&](const auto& item) { return item.second.handle == handle; });
}

void LockedFile::AddLostWriters(std::vector<LockHolder>& writers) const {
  const MutexLock lock(mutex_);
  if (!lost_) return;
  for (const FileLock& own : held_) {
    if (own.mode == LockMode::kExclusive) writers.push_back({ino_, own.pid});
  }
}

Result<Bytes> LockedFile::FenceKey() const {
  const MutexLock lock(mutex_);
  if (lost_) return Fail(LostLockError());
  return fenced_ ? keys::LockFence(ino_, session_) : Bytes();
}

}  // namespace metaring::fusefs
