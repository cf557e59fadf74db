// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/write_gate.h"

#include <algorithm>

#include "kvnode/cluster/slot_step.h"

namespace metaring::server {

// Enter counts itself before it reads held_, and Hold sets held_ before it reads the count. So at
// least one of them sees the other.
WriteGate::Pass WriteGate::Enter(KeyspaceId keyspace) {
  if (Pass pass(*this, keyspace); held_.load() == 0) return pass;
  const MutexLock lock(mutex_);
  AwaitOpen(keyspace);
  return {*this, keyspace};
}

void WriteGate::AwaitTurn(KeyspaceId keyspace) {
  int64_t left_ns = 0;
  {
    const MutexLock lock(mutex_);
    AwaitOpen(keyspace);
    const auto turn = next_turn_ns_.find(keyspace);
    if (turn != next_turn_ns_.end()) left_ns = turn->second - clock_.MonotonicNanos();
  }
  if (left_ns > 0) fiber::SleepFor(std::chrono::nanoseconds(left_ns));
}

void WriteGate::AwaitOpen(KeyspaceId keyspace) {
  const int64_t since_ns = clock_.MonotonicNanos();
  while (holds_.contains(keyspace) && !fiber::Cancelled()) {
    const int64_t left_ns = holds_.at(keyspace).pauses.EndFor(since_ns) - clock_.MonotonicNanos();
    if (left_ns <= 0) break;
    changed_.WaitFor(mutex_, std::chrono::nanoseconds(left_ns));
  }
  ForgetEndedHolds();
}

void WriteGate::ForgetEndedHolds() {
  const int64_t now_ns = clock_.MonotonicNanos();
  for (auto each = holds_.begin(); each != holds_.end();) {
    const auto& [keyspace, holds] = *each;
    if (holds.pauses.IsPaused(now_ns)) {
      ++each;
      continue;
    }
    const int64_t end_ns = std::min(now_ns, holds.expiry_ns);
    int64_t& turn_ns = next_turn_ns_.try_emplace(keyspace, end_ns).first->second;
    turn_ns = std::max(turn_ns, end_ns) + (end_ns - holds.from_ns);
    turn_ns = std::min(turn_ns, end_ns + std::chrono::nanoseconds(cluster::kHoldMax).count());
    each = holds_.erase(each);
  }
  std::erase_if(next_turn_ns_, [&](const auto& turn) { return turn.second <= now_ns; });
  held_ = holds_.size();
}

void WriteGate::Leave(KeyspaceId keyspace) {
  if (LaneOf(keyspace).fetch_sub(1) != 1 || held_.load() == 0) return;
  const MutexLock lock(mutex_);  // who looks before it waits has it
  changed_.NotifyAll();
}

void WriteGate::Hold(KeyspaceId keyspace, state::CheckpointId id, std::chrono::nanoseconds time) {
  const MutexLock lock(mutex_);
  ForgetEndedHolds();
  const int64_t now_ns = clock_.MonotonicNanos();
  Holds& holds = holds_[keyspace];
  holds.pauses.Set(id, now_ns, time);
  holds.from_ns = std::min(holds.from_ns, now_ns);
  holds.expiry_ns = std::max(holds.expiry_ns, now_ns + time.count());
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
