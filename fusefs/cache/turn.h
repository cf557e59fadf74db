// SPDX-License-Identifier: Apache-2.0
//
// Turn: a lock that can be held across requests to the store. Waiting for it has a deadline, and
// can be interrupted.
#ifndef METARING_FUSEFS_CACHE_TURN_H_
#define METARING_FUSEFS_CACHE_TURN_H_

#include <chrono>
#include <string>

#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/fiber/now.h"

namespace metaring::fusefs {

// The owner guards it with a mutex, which Take releases while it waits.
class Turn {
 public:
  // kCancelled or kDeadlineExceeded, with a message that ends in `holder`.
  Status Take(Mutex& mutex, std::chrono::steady_clock::time_point deadline, const char* holder)
      REQUIRES(mutex) {
    while (is_taken_) {
      if (fiber::Cancelled())
        return Fail(ErrorCode::kCancelled, std::string("interrupted while waiting for ") + holder);
      const auto left = deadline - fiber::Now();
      if (left <= left.zero())
        return Fail(ErrorCode::kDeadlineExceeded, std::string("timed out waiting for ") + holder);
      ended_.WaitFor(mutex, left);
    }
    is_taken_ = true;
    return {};
  }

  void End() {
    is_taken_ = false;
    ended_.NotifyAll();
  }

  bool is_taken() const { return is_taken_; }

 private:
  fiber::CondVar ended_;
  bool is_taken_ = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_TURN_H_
