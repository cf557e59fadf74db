// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/write_gate.h"

namespace metaring::server {

// Enter counts itself before it reads held_, and Hold sets held_ before it reads the count. So at
// least one of them sees the other.
WriteGate::Pass WriteGate::Enter(KeyspaceId keyspace) {
  if (Pass pass(*this, keyspace); held_.load() == 0) return pass;
  const MutexLock lock(mutex_);
  const int64_t since_ns = clock_.MonotonicNanos();
  while (holds_.contains(keyspace) && !fiber::Cancelled()) {
    const int64_t left_ns = holds_.at(keyspace).EndFor(since_ns) - clock_.MonotonicNanos();
    if (left_ns <= 0) break;
    changed_.WaitFor(mutex_, std::chrono::nanoseconds(left_ns));
  }
  ForgetEndedHolds();
  return {*this, keyspace};
}

void WriteGate::ForgetEndedHolds() {
  const int64_t now_ns = clock_.MonotonicNanos();
  std::erase_if(holds_, [&](const auto& each) { return !each.second.IsPaused(now_ns); });
  held_ = holds_.size();
}

void WriteGate::Leave(KeyspaceId keyspace) {
  if (LaneOf(keyspace).fetch_sub(1) != 1 || held_.load() == 0) return;
  const MutexLock lock(mutex_);  // who looks before it waits has it
  changed_.NotifyAll();
}

void WriteGate::Hold(KeyspaceId keyspace, state::CheckpointId id, std::chrono::nanoseconds time) {
  const MutexLock lock(mutex_);
  const int64_t now_ns = clock_.MonotonicNanos();
  holds_[keyspace].Set(id, now_ns, time);
  ForgetEndedHolds();
  if (time.count() == 0) return changed_.NotifyAll();
  const int64_t wait_until_ns = now_ns + time.count() / 2;
  while (LaneOf(keyspace).load() != 0 && holds_.contains(keyspace)) {
    const int64_t left_ns = wait_until_ns - clock_.MonotonicNanos();
    if (left_ns <= 0 || fiber::Cancelled()) return;
    changed_.WaitFor(mutex_, std::chrono::nanoseconds(left_ns));
  }
}

}  // namespace metaring::server
