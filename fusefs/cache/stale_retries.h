// SPDX-License-Identifier: Apache-2.0
//
// StaleRetries: the threads that were just answered ESTALE. The kernel then resolves the path again
// and repeats the system call, but only once. The repeated call must not get ESTALE again.
//
// The kernel can end a retry without telling the mount, for example with EEXIST or EACCES. The
// record then stays. A later rename that is taken for a retry is only slower
// (Recalls::NoteRenamed). A later open is safe too, because the kernel uses no outdated name of a
// file (Coherence::MayCacheName). Only a mount with read_mode=stale can then read a replaced file.
#ifndef METARING_FUSEFS_CACHE_STALE_RETRIES_H_
#define METARING_FUSEFS_CACHE_STALE_RETRIES_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <unordered_map>
#include <utility>

#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Thread id 0 stands for all callers in other PID namespaces.
class StaleRetries {
 public:
  // At most this many lookups after an ESTALE are taken for those of the retry.
  static constexpr int kLookupsMax = 64;

  // True if the thread has its retry left. It is then recorded as retrying.
  bool BeginOpen(uint32_t thread) { return Begin(thread, {}); }
  bool BeginRename(uint32_t thread) { return Begin(thread, {.is_rename = true}); }
  // The kernel must not cache what this thread looks up.
  bool NeedsFreshNames(uint32_t thread) const {
    if (count_ == 0) return false;
    const MutexLock lock(mutex_);
    const auto retry = threads_.find(thread);
    return retry != threads_.end() && retry->second.lookups <= kLookupsMax;
  }
  // The thread's system call ends.
  void End(uint32_t thread) {
    if (count_ == 0) return;
    const MutexLock lock(mutex_);
    threads_.erase(thread);
    count_ = threads_.size();
  }
  // A failed lookup ends an open, but a rename's target may be missing.
  void NoteLookup(uint32_t thread, bool is_found) {
    if (count_ == 0) return;
    const MutexLock lock(mutex_);
    const auto retry = threads_.find(thread);
    if (retry == threads_.end()) return;
    ++retry->second.lookups;
    if (is_found || retry->second.is_rename) return;
    threads_.erase(retry);
    count_ = threads_.size();
  }

 private:
  static constexpr size_t kThreadsMax = 4096;

  struct Retry {
    bool is_rename = false;
    int64_t lookups = 0;
  };

  bool Begin(uint32_t thread, const Retry& call) {
    if (thread == 0) return false;
    const MutexLock lock(mutex_);
    // Only threads whose retry never reached the mount pile up.
    if (threads_.size() >= kThreadsMax) threads_.clear();
    const auto [retry, is_new] = threads_.try_emplace(thread, call);
    count_ = threads_.size();
    const Retry before = std::exchange(retry->second, call);
    return is_new || before.is_rename != call.is_rename;
  }

  std::atomic<size_t> count_{0};
  mutable Mutex mutex_;
  std::unordered_map<uint32_t, Retry> threads_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_STALE_RETRIES_H_
