// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/kernel/request_gate.h"

#include <utility>

namespace metaring::fusefs::mount {

void RequestGate::Set(State state) {
  const MutexLock lock(mutex_);
  state_ = state;
  admits_one_ = false;
  workers_may_go_.NotifyAll();
  requests_may_go_.NotifyAll();
}

void RequestGate::AdmitOne() {
  const MutexLock lock(mutex_);
  admits_one_ = true;
  workers_may_go_.NotifyOne();
}

bool RequestGate::IsQuiet(size_t workers) const {
  const MutexLock lock(mutex_);
  return !admits_one_ && stopped_ == workers && parked_ == running_;
}

bool RequestGate::AwaitTurn() {
  if (state_ == State::kOpen) return true;
  const MutexLock lock(mutex_);
  ++stopped_;
  while (state_ == State::kClosed && !std::exchange(admits_one_, false))
    workers_may_go_.Wait(mutex_);
  --stopped_;
  return state_ != State::kHandedOver;
}

RequestGate::State RequestGate::Park() {
  if (state_ == State::kOpen) return State::kOpen;
  const MutexLock lock(mutex_);
  ++parked_;
  while (state_ == State::kClosed && !fiber::Cancelled())
    requests_may_go_.WaitFor(mutex_, std::chrono::seconds(1));
  --parked_;
  return state_;
}

}  // namespace metaring::fusefs::mount
