// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/write_gate.h"

namespace metaring::server {

// Each side says first what it does and looks then what the other one does (all in one order), so
// that not both overlook each other.
WriteGate::Pass WriteGate::Enter(KeyspaceId keyspace) {
  for (;;) {
    {
      Pass pass(*this, keyspace);
      if (held_.load() == 0 || !IsHeld(keyspace) || fiber::Cancelled()) return pass;
    }
    AwaitOpen(keyspace);  // who waits is not under way
  }
}

bool WriteGate::IsHeld(KeyspaceId keyspace) {
  const MutexLock lock(mutex_);
  return held_until_ns_.contains(keyspace);
}

void WriteGate::AwaitOpen(KeyspaceId keyspace) {
  const MutexLock lock(mutex_);
  while (!fiber::Cancelled()) {
    const auto held = held_until_ns_.find(keyspace);
    if (held == held_until_ns_.end()) return;
    const int64_t left_ns = held->second - clock_.MonotonicNanos();
    if (left_ns <= 0) {
      held_until_ns_.erase(held);
      held_ = held_until_ns_.size();
      return;
    }
    changed_.WaitFor(mutex_, std::chrono::nanoseconds(left_ns));
  }
}

void WriteGate::Leave(KeyspaceId keyspace) {
  if (LaneOf(keyspace).fetch_sub(1) != 1 || held_.load() == 0) return;
  const MutexLock lock(mutex_);  // who looks before it waits has it
  changed_.NotifyAll();
}

void WriteGate::Hold(KeyspaceId keyspace, std::chrono::nanoseconds time) {
  const MutexLock lock(mutex_);
  if (time.count() == 0) {
    held_until_ns_.erase(keyspace);
    held_ = held_until_ns_.size();
    changed_.NotifyAll();
    return;
  }
  const int64_t now_ns = clock_.MonotonicNanos();
  held_until_ns_[keyspace] = now_ns + time.count();
  held_ = held_until_ns_.size();
  const int64_t wait_until_ns = now_ns + time.count() / 2;
  while (LaneOf(keyspace).load() != 0 && held_until_ns_.contains(keyspace)) {
    const int64_t left_ns = wait_until_ns - clock_.MonotonicNanos();
    if (left_ns <= 0 || fiber::Cancelled()) return;
    changed_.WaitFor(mutex_, std::chrono::nanoseconds(left_ns));
  }
}

}  // namespace metaring::server
