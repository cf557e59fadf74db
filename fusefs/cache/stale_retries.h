// SPDX-License-Identifier: Apache-2.0
//
// StaleRetries: the threads that were just answered ESTALE. The kernel then resolves the path again
// and repeats the system call, but only once. The repeated call must not get ESTALE again.
#ifndef METARING_FUSEFS_CACHE_STALE_RETRIES_H_
#define METARING_FUSEFS_CACHE_STALE_RETRIES_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <unordered_map>
#include <utility>

#include "fusefs/meta/inode.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Thread id 0 stands for all callers in other PID namespaces.
class StaleRetries {
 public:
  // True if the thread has its retry left. It is then recorded as retrying.
  bool BeginOpen(uint32_t thread) { return Begin(thread, {}); }
  bool BeginRename(uint32_t thread, const Place& source, const Place& target) {
    return Begin(thread, {.is_rename = true, .source = source, .target = target});
  }
  // The kernel may repeat the thread's rename for a reason of its own, which uses up the retry.
  void NoteKernelRetriesRename(uint32_t thread) {
    if (!IsRetrying(thread)) BeginRename(thread, {}, {});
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
  // The kernel can end a retry without sending its OPEN or RENAME. Only the lookups show that.
  void NoteLookup(uint32_t thread, const Place& name, bool is_found) {
    if (count_ == 0) return;
    const MutexLock lock(mutex_);
    const auto retry = threads_.find(thread);
    if (retry != threads_.end() && !retry->second.Continues(name, is_found)) threads_.erase(retry);
    count_ = threads_.size();
  }

 private:
  static constexpr size_t kThreadsMax = 4096;

  struct Retry {
    bool is_rename = false;
    Place source{};
    Place target{};
    bool has_source = false;
    std::optional<Place> last{};  // the call can look up this name again, but no other

    // A rename looks up the paths to its two directories, then its source, and then its target.
    bool Continues(const Place& name, bool is_found) {
      if (!is_rename) return is_found;
      if (last && *last != name) return false;
      last.reset();
      if (!is_found || (has_source && name == target)) last = name;
      has_source = has_source || name == source;
      return true;
    }
  };

  bool Begin(uint32_t thread, Retry retry) {
    if (thread == 0) return false;
    const MutexLock lock(mutex_);
    // Only threads whose retry never reached the mount pile up.
    if (threads_.size() >= kThreadsMax) threads_.clear();
    const bool is_first = threads_.insert_or_assign(thread, std::move(retry)).second;
    count_ = threads_.size();
    return is_first;
  }

  std::atomic<size_t> count_{0};
  mutable Mutex mutex_;
  std::unordered_map<uint32_t, Retry> threads_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_STALE_RETRIES_H_
