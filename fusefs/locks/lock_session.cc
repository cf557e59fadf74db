// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/lock_session.h"

#include <algorithm>

#include "kvnode/fiber/now.h"

namespace metaring::fusefs {

void LockSession::Set(SessionId id, int64_t valid_until) {
  const MutexLock lock(mutex_);
  id_ = id;
  valid_until_ = valid_until;
  changed_.NotifyAll();
}

void LockSession::Clear() {
  const MutexLock lock(mutex_);
  id_.reset();
}

void LockSession::EndWithin(std::chrono::nanoseconds time) {
  const MutexLock lock(mutex_);
  end_ = std::min(end_, fiber::Now() + time);
  changed_.NotifyAll();
}

std::optional<SessionId> LockSession::id() const {
  const MutexLock lock(mutex_);
  return id_;
}

bool LockSession::valid() const {
  const MutexLock lock(mutex_);
  return IsValid();
}

Result<SessionId> LockSession::Await() {
  const TimePoint deadline = fiber::Now() + wait_max_;
  const MutexLock lock(mutex_);
  if (!IsValid()) wanted_();
  while (!IsValid()) {
    if (fiber::Cancelled()) {
      return Fail(ErrorCode::kCancelled, "interrupted while waiting for the mount's session");
    }
    const auto left = std::min(deadline, end_) - fiber::Now();
    if (left <= left.zero()) {
      return Fail(ErrorCode::kDeadlineExceeded,
                  "the mount uses locks but cannot renew its session; check that the cluster is "
                  "reachable");
    }
    changed_.WaitFor(mutex_, left);
  }
  return *id_;
}

}  // namespace metaring::fusefs
