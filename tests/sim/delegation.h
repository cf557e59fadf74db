// SPDX-License-Identifier: Apache-2.0
//
// Delegation: coverage of a whole volume, as a mount of release 0.1.0 has it while it is the only
// writer (released_writer.h). Tests of the caches also use it as a lease that they control.
#ifndef METARING_TESTS_SIM_DELEGATION_H_
#define METARING_TESTS_SIM_DELEGATION_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>

#include "fusefs/meta/coverage.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Times are monotonic nanoseconds. `clock` outlives it.
class Delegation final : public Coverage {
 public:
  explicit Delegation(const Clock& clock) : clock_(clock) {}

  std::optional<Covered> Of(ByteView /*key*/) const override {
    used_ = true;
    const int64_t now = clock_.MonotonicNanos();
    const MutexLock lock(mutex_);
    const int64_t since = std::max(held_.since_ns, doubtful_until_);
    if (now >= held_.until_ns || now < since) return std::nullopt;
    return Covered{since, held_.until_ns};
  }
  std::optional<int64_t> Since() const {
    const auto covered = Of({});
    return covered ? std::optional(covered->since_ns) : std::nullopt;
  }
  // A change with an unknown outcome may still be applied before `until`.
  void Doubt(int64_t until) {
    const MutexLock lock(mutex_);
    doubtful_until_ = std::max(doubtful_until_, until);
  }
  void Hold(int64_t since, int64_t until) {
    const MutexLock lock(mutex_);
    held_ = {since, until};
  }
  void End() { Hold(0, 0); }
  // Whether it was consulted since the last call.
  bool TakeUsed() { return used_.exchange(false); }

 private:
  const Clock& clock_;
  mutable std::atomic<bool> used_{false};
  mutable Mutex mutex_;
  Covered held_ GUARDED_BY(mutex_);
  int64_t doubtful_until_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_TESTS_SIM_DELEGATION_H_
