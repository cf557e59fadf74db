// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/staging_gate.h"

#include <algorithm>
#include <chrono>

namespace metaring::server {

int64_t StagingGate::DelayNanosLocked() const {
  const int64_t now_ns = clock_.MonotonicNanos();
  if (in_flight_ == 0 || now_ns >= yields_until_ns_) return 0;
  return std::max<int64_t>(0, entered_at_ns_ + kTurnNanosMax - now_ns);
}

int64_t StagingGate::DelayNanos() const {
  const MutexLock lock(mutex_);
  return DelayNanosLocked();
}

void StagingGate::Enter() {
  const MutexLock lock(mutex_);
  while (!fiber::Cancelled()) {
    const int64_t delay_ns = DelayNanosLocked();
    if (delay_ns == 0) break;
    left_.WaitFor(mutex_, std::chrono::nanoseconds(delay_ns));
  }
  ++in_flight_;
  entered_at_ns_ = clock_.MonotonicNanos();
}

void StagingGate::Leave() {
  const MutexLock lock(mutex_);
  --in_flight_;
  ++expected_entries_;
  left_.NotifyAll();
}

void StagingGate::NoteApplied(uint64_t entries) {
  // The transaction that publishes staged values takes up to four entries itself.
  constexpr int64_t kOtherEntriesMin = 12;
  const int64_t now_ns = clock_.MonotonicNanos();
  const MutexLock lock(mutex_);
  const int64_t periods = (now_ns - period_began_ns_) / kPeriodNanos;
  const int64_t others = static_cast<int64_t>(entries - expected_entries_ - in_flight_) + 1;
  if (others >= kOtherEntriesMin * std::max<int64_t>(periods, 1)) {
    yields_until_ns_ = now_ns + 2 * kPeriodNanos;
  }
  if (periods == 0) return;
  period_began_ns_ = now_ns;
  expected_entries_ = entries;
}

}  // namespace metaring::server
