// SPDX-License-Identifier: Apache-2.0
//
// StaleRetries: the threads that were just answered ESTALE. The kernel then resolves the path again
// and repeats the system call, but only once. The repeated call must not get ESTALE again.
#ifndef METARING_FUSEFS_CACHE_STALE_RETRIES_H_
#define METARING_FUSEFS_CACHE_STALE_RETRIES_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <unordered_map>

#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Thread id 0 stands for all callers in other PID namespaces.
class StaleRetries {
 public:
  enum class Call : uint8_t { kOpen, kRename };

  // True if the thread has its retry left. It is then recorded as retrying.
  bool Begin(uint32_t thread, Call call) {
    if (thread == 0) return false;
    const MutexLock lock(mutex_);
    // Only threads whose retry never reached the mount pile up.
    if (threads_.size() >= kThreadsMax) threads_.clear();
    const bool is_first = threads_.insert_or_assign(thread, call).second;
    count_ = threads_.size();
    return is_first;
  }
  bool IsRetrying(uint32_t thread) const {
    if (count_ == 0) return false;
    const MutexLock lock(mutex_);
    return threads_.contains(thread);
  }
  // The thread's system call ends.
  void End(uint32_t thread) {
    if (count_ == 0) return;
    const MutexLock lock(mutex_);
    threads_.erase(thread);
    count_ = threads_.size();
  }
  // A lookup of the thread has failed. That ends an open, but a rename's target may be missing.
  void NoteFailedLookup(uint32_t thread) {
    if (count_ == 0) return;
    const MutexLock lock(mutex_);
    const auto found = threads_.find(thread);
    if (found != threads_.end() && found->second == Call::kOpen) threads_.erase(found);
    count_ = threads_.size();
  }

 private:
  static constexpr size_t kThreadsMax = 4096;

  std::atomic<size_t> count_{0};
  mutable Mutex mutex_;
  std::unordered_map<uint32_t, Call> threads_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_STALE_RETRIES_H_
