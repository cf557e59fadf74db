// SPDX-License-Identifier: Apache-2.0
//
// Background: the one thread of a mount that does what no request should wait for. It flushes old
// changes and access times, reclaims orphans, erases the content of unlinked files, and publishes
// the mount's usage (meta/usage.h). With nothing to do it sleeps until it is woken.
#ifndef METARING_FUSEFS_VFS_STATE_BACKGROUND_H_
#define METARING_FUSEFS_VFS_STATE_BACKGROUND_H_

#include <atomic>
#include <vector>

#include "fusefs/vfs/base/scheduler.h"
#include "fusefs/vfs/state/attributes.h"
#include "fusefs/vfs/state/unflushed.h"
#include "kvnode/base/spare_memory.h"

namespace metaring::fusefs::vfs {

inline constexpr int64_t kPendingAgeMaxNanos = 5'000'000'000;

// Thread-safe; Start, Stop and Finish are for one caller. All that it refers to outlives it.
class Background {
 public:
  struct Parts {
    const Context& context;  // its changes take no write leases
    const Options& options;
    writeback::Buffer* buffer;  // may be null
    InodeTable& inodes;
    OpenCounts& opens;
    PendingAtimes& atimes;
    Attributes& attributes;
    Unflushed& unflushed;
    Scheduler& scheduler;
  };
  explicit Background(const Parts& parts) : parts_(parts), thread_(parts.scheduler) {}

  // Before any change of the volume: makes the usage counters and the quota wake it.
  void Listen();
  void Start();
  // Returns when the thread has ended.
  void Stop();
  // After Stop: does what is left, except for flushing files.
  void Finish();

  // An orphan that nobody has open any more.
  void Reclaim(Ino ino);
  // Content was unlinked, and waits to be erased.
  void Sweep();
  // Something is pending now.
  void Wake();

 private:
  struct Work {
    std::vector<Ino> orphans;
    bool sweep = false;
    bool publish = false;
    bool stop = false;
    bool empty() const { return orphans.empty() && !sweep && !publish && !stop; }
  };

  static constexpr size_t kOrphansPerStep = 64;
  static constexpr size_t kAtimesPerStep = 2048;
  static constexpr int64_t kUsageAgeMaxNanos = 1'000'000'000;

  void Ask(bool Work::*what);
  bool HasPending() const;
  Work AwaitWork();
  void Do(const Work& work);
  void StorePending(int64_t before_monotonic_nanos);
  void StoreAtimes(size_t count);
  void PublishUsage();
  void ReclaimAll(const std::vector<Ino>& orphans);

  const Parts parts_;
  TaskGroup thread_;
  int64_t atimes_stored_at_ = 0;  // the thread's own; monotonic
  int64_t usage_published_at_ = 0;
  int quiet_ticks_ = 0;  // since the last work
  SpareMemory spare_memory_;
  std::atomic<bool> idle_{false};  // the thread found nothing pending and sleeps until it is woken

  Mutex mutex_;
  fiber::CondVar changed_;
  Work work_ GUARDED_BY(mutex_);
  bool woken_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_BACKGROUND_H_
