// SPDX-License-Identifier: Apache-2.0
//
// CallChain is one handle to cancel an operation that makes several calls, one after the other.
#ifndef METARING_KVNODE_CLIENT_EVENTUAL_CALL_CHAIN_H_
#define METARING_KVNODE_CLIENT_EVENTUAL_CALL_CHAIN_H_

#include <memory>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::client {

// Thread-safe.
class CallChain : public fiber::Cancellable {
 public:
  // `call` may be null, and may have ended.
  void Add(const std::shared_ptr<fiber::Cancellable>& call) {
    if (call == nullptr) return;
    {
      const MutexLock lock(mutex_);
      if (!cancelled_) return calls_.push_back(call);
    }
    call->Cancel();
  }

  void Cancel() override {
    std::vector<std::weak_ptr<fiber::Cancellable>> calls;
    {
      const MutexLock lock(mutex_);
      cancelled_ = true;
      calls.swap(calls_);
    }
    for (const auto& each : calls) {
      if (const auto call = each.lock(); call != nullptr) call->Cancel();
    }
  }

 private:
  Mutex mutex_;
  bool cancelled_ GUARDED_BY(mutex_) = false;
  std::vector<std::weak_ptr<fiber::Cancellable>> calls_ GUARDED_BY(mutex_);
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EVENTUAL_CALL_CHAIN_H_
