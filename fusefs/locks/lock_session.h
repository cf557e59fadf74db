// SPDX-License-Identifier: Apache-2.0
//
// LockSession: what the locks of a mount know of its session: the id, and until when no other mount
// can have ended it for lack of renewals.
#ifndef METARING_FUSEFS_LOCKS_LOCK_SESSION_H_
#define METARING_FUSEFS_LOCKS_LOCK_SESSION_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "fusefs/meta/records.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs {

// Thread-safe.
class LockSession {
 public:
  // `clock` outlives it. Await calls `wanted` before it waits; that must not call back.
  LockSession(const Clock& clock, std::chrono::nanoseconds wait_max, std::function<void()> wanted)
      : clock_(clock), wait_max_(wait_max), wanted_(std::move(wanted)) {}

  // `valid_until` is of the monotonic clock. A zero id: the mount may not write a session.
  void Set(SessionId id, int64_t valid_until);
  // The session has ended, and Await waits for the next one.
  void Clear();
  // Await waits at most this long from now on.
  void EndWithin(std::chrono::nanoseconds time);

  // Nothing before the first Set and after Clear. The session may have expired.
  std::optional<SessionId> id() const;
  bool valid() const;
  // The id once the session is valid. kDeadlineExceeded, kCancelled.
  Result<SessionId> Await();

 private:
  using TimePoint = std::chrono::steady_clock::time_point;

  bool IsValid() const REQUIRES(mutex_) { return id_ && clock_.MonotonicNanos() < valid_until_; }

  const Clock& clock_;
  const std::chrono::nanoseconds wait_max_;
  const std::function<void()> wanted_;
  mutable Mutex mutex_;
  fiber::CondVar changed_;
  std::optional<SessionId> id_ GUARDED_BY(mutex_);
  int64_t valid_until_ GUARDED_BY(mutex_) = 0;
  TimePoint end_ GUARDED_BY(mutex_) = TimePoint::max();
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_LOCK_SESSION_H_
