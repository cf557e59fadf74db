// SPDX-License-Identifier: Apache-2.0
//
// Preemption: lets a simulation switch fibers where real threads can be overtaken.
//
// A simulated fiber runs from one wait to the next, so it never meets a race between two critical
// sections. Code that takes its mutexes through PreemptibleLock offers a switch before each one.
#ifndef METARING_KVNODE_FIBER_PREEMPTION_H_
#define METARING_KVNODE_FIBER_PREEMPTION_H_

#include <chrono>

#include "kvnode/base/mutex.h"

namespace metaring::fiber {

// A PoolTime may implement this too.
class Preemption {
 public:
  virtual ~Preemption() = default;
  // How long the calling fiber is held up now; 0: it goes on.
  virtual std::chrono::nanoseconds DrawDelay() = 0;
};

// As MutexLock. The caller holds no other mutex.
class SCOPED_CAPABILITY PreemptibleLock {
 public:
  explicit PreemptibleLock(Mutex& mutex) ACQUIRE(mutex) : mutex_(mutex) {
    OfferSwitch();
    mutex_.Lock();
  }
  ~PreemptibleLock() RELEASE() { mutex_.Unlock(); }
  PreemptibleLock(const PreemptibleLock&) = delete;
  PreemptibleLock& operator=(const PreemptibleLock&) = delete;

 private:
  // Does nothing outside a simulation.
  static void OfferSwitch();

  Mutex& mutex_;
};

}  // namespace metaring::fiber

#endif  // METARING_KVNODE_FIBER_PREEMPTION_H_
