// SPDX-License-Identifier: Apache-2.0
//
// MoveGate over an ordered set of the moves under way.
#include "fusefs/cache/move_gate.h"

#include "kvnode/fiber/now.h"

namespace metaring::fusefs {

uint64_t MoveGate::Begin() {
  MutexLock lock(mutex_);
  under_way_.insert(++last_id_);
  return last_id_;
}

void MoveGate::End(uint64_t id) {
  MutexLock lock(mutex_);
  under_way_.erase(id);
  ++ended_count_;
  ended_.NotifyAll();
}

Status MoveGate::AwaitMoves(std::chrono::nanoseconds timeout) {
  const auto deadline = fiber::Now() + timeout;
  MutexLock lock(mutex_);
  const uint64_t newest = last_id_;
  while (!under_way_.empty() && *under_way_.begin() <= newest) {
    const auto left = deadline - fiber::Now();
    if (fiber::Cancelled())
      return Fail(ErrorCode::kCancelled,
                  "interrupted while waiting for a rename or unlink of the file");
    if (left <= left.zero()) {
      return Fail(ErrorCode::kDeadlineExceeded,
                  "timed out waiting for a rename or unlink of the file");
    }
    ended_.WaitFor(mutex_, left);
  }
  return {};
}

}  // namespace metaring::fusefs
