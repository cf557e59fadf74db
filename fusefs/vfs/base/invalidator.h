// SPDX-License-Identifier: Apache-2.0
//
// Invalidator: the threads that send notifications to the kernel.
//
// A notification can wait for a locked page or directory, and so for a request of this mount. A
// request therefore never sends one itself. It queues it and waits for a limited time. A queued
// notification is always sent, even if nobody waits for it any more.
#ifndef METARING_FUSEFS_VFS_BASE_INVALIDATOR_H_
#define METARING_FUSEFS_VFS_BASE_INVALIDATOR_H_

#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "fusefs/vfs/base/kernel.h"
#include "fusefs/vfs/base/scheduler.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs::vfs {

// What of an inode the kernel must ask for again. The content of a directory is its listing.
enum class Stale : uint8_t { kAttributes, kContent };

// Thread-safe; Start and Stop are for one caller. `kernel` and `scheduler` outlive it.
class Invalidator {
 public:
  static constexpr std::chrono::seconds kWaitMax{1};
  static constexpr std::chrono::microseconds kPollEvery{500};
  struct Job;
  using Ticket = std::shared_ptr<const Job>;  // null: nothing to wait for

  Invalidator(Kernel& kernel, Scheduler& scheduler,
              std::chrono::nanoseconds attributes_wait_max = kWaitMax)
      : kernel_(kernel), attributes_wait_max_(attributes_wait_max), threads_(scheduler) {}
  ~Invalidator() { Stop(); }
  Invalidator(const Invalidator&) = delete;
  Invalidator& operator=(const Invalidator&) = delete;

  void Start();
  // Drops what is queued. Calls `unblock` repeatedly while a thread is still sending.
  void Stop(const std::function<void()>& unblock = nullptr);
  bool is_idle();
  // If nothing is queued or being sent, it takes no more. Stop must still be called.
  bool CloseIfIdle();

  // Each returns true when the kernel has been told, and false after a timeout or when the calling
  // task is cancelled. They return at once when it is not running. Dropping attributes waits for no
  // request, so its timeout can be long.
  bool AttributesChanged(Ino ino) {
    return Await(Queue(ino, Stale::kAttributes), attributes_wait_max_);
  }
  bool ContentChanged(Ino ino) { return Await(Queue(ino, Stale::kContent), kWaitMax); }

  // Equal invalidations that have not started share one job, which limits the queue.
  Ticket Queue(Ino ino, Stale what);
  // Runs `send` on one of the threads. The caller limits how many of these it queues.
  Ticket Queue(std::function<void()> send);
  // The same, but after the previous such job of that inode has ended. If one has not started yet,
  // it stands for this one too.
  Ticket QueueInOrder(Ino ino, std::function<void()> send);
  // Invalidates what the kernel caches of changes that are lost.
  void QueueLoss(std::vector<Ino> inodes, std::vector<Place> names);
  bool Await(const Ticket& ticket, std::chrono::nanoseconds timeout);

  // For jobs. A thread that waits for a directory's lock cannot be killed, so this waits for the
  // requests in that directory first. False if they have not ended within `timeout`.
  bool AwaitIdleDirectory(Ino directory, std::chrono::nanoseconds timeout) const;

 private:
  // Threads start on demand, so that one blocked notification does not delay the others. One more
  // drops only attributes: requests wait for that while the other threads wait for those requests.
  static constexpr size_t kBlockingMax = 16;

  // True if a thread must be started.
  bool Push(const std::shared_ptr<Job>& job) REQUIRES(mutex_);
  bool IsIdle() const REQUIRES(mutex_) {
    return sending_ == 0 && attributes_.empty() && queue_.empty();
  }
  void StartThread();
  std::shared_ptr<Job> Pop();
  void Run();
  void NoteSent(Job& job);

  Kernel& kernel_;
  const std::chrono::nanoseconds attributes_wait_max_;
  TaskGroup threads_;

  Mutex mutex_;
  fiber::CondVar queued_;
  fiber::CondVar sent_;
  std::deque<std::shared_ptr<Job>> attributes_ GUARDED_BY(mutex_);  // these jobs never block
  std::deque<std::shared_ptr<Job>> queue_ GUARDED_BY(mutex_);       // all other jobs
  std::map<std::pair<Ino, Stale>, std::shared_ptr<Job>> waiting_ GUARDED_BY(mutex_);  // queued
  // Of QueueInOrder. An inode is listed while it has a job; the value is one that has not started.
  std::map<Ino, std::shared_ptr<Job>> ordered_ GUARDED_BY(mutex_);
  size_t started_ GUARDED_BY(mutex_) = 0;  // threads that have not ended
  size_t sending_ GUARDED_BY(mutex_) = 0;
  size_t blocking_ GUARDED_BY(mutex_) = 0;  // of those, the jobs from queue_
  bool running_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_BASE_INVALIDATOR_H_
