// SPDX-License-Identifier: Apache-2.0
//
// Invalidator: the threads that send cache invalidations to the kernel.
//
// An invalidation can wait for a locked page or directory, and so for a request of this mount. A
// handler therefore never sends one itself. It queues it and waits for a limited time. A queued
// invalidation is always sent, even if nobody waits for it any more.
//
// Recalls of leases need invalidations (filesystem/coherence.h), and so do three changes of this
// mount that the kernel does not notice: a direct write leaves cached pages stale, a write can
// clear set-user-ID bits (FUSE_HANDLE_KILLPRIV_V2), and a moved directory gets another "..".
#ifndef METARING_FUSEFS_MOUNT_KERNEL_INVALIDATOR_H_
#define METARING_FUSEFS_MOUNT_KERNEL_INVALIDATOR_H_

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "fusefs/meta/inode.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::mount {

// What of an inode the kernel must ask for again.
enum class Stale { kAttributes, kListing, kContent };

// Thread-safe; Start and Stop are for one caller.
class Invalidator {
 public:
  static constexpr std::chrono::seconds kWaitMax{1};

  struct Job;
  using Ticket = std::shared_ptr<const Job>;  // null: nothing to wait for

  Invalidator() = default;
  ~Invalidator() { Stop(); }
  Invalidator(const Invalidator&) = delete;
  Invalidator& operator=(const Invalidator&) = delete;

  // Each thread calls `prepare_thread` first.
  void Start(std::function<void(Ino, Stale)> tell_kernel,
             std::function<void()> prepare_thread = nullptr);
  // Drops what is queued. Calls `unblock` repeatedly while a thread is still sending.
  void Stop(const std::function<void()>& unblock = nullptr);

  // Each returns true when the kernel has been told, and false after kWaitMax or when the calling
  // task is cancelled. They return at once when it is not running.
  bool AttributesChanged(Ino ino) { return Await(Queue(ino, Stale::kAttributes), kWaitMax); }
  bool ContentChanged(Ino file) { return Await(Queue(file, Stale::kContent), kWaitMax); }
  bool ListingChanged(Ino directory) { return Await(Queue(directory, Stale::kListing), kWaitMax); }

  // Equal invalidations that have not started share one job, which limits the queue.
  Ticket Queue(Ino ino, Stale what);
  // Runs `send` on one of the threads. The caller limits how many of these it queues.
  Ticket Queue(std::function<void()> send);
  bool Await(const Ticket& ticket, std::chrono::nanoseconds timeout);

 private:
  // Threads start on demand, so that one blocked invalidation does not delay the others.
  static constexpr size_t kThreadsMax = 16;

  void Push(const std::shared_ptr<Job>& job) REQUIRES(mutex_);
  std::shared_ptr<Job> Pop();
  void Run();

  // Set before the first thread starts.
  std::function<void(Ino, Stale)> tell_kernel_;
  std::function<void()> prepare_thread_;

  Mutex mutex_;
  CondVar queued_;
  fiber::CondVar sent_;
  std::vector<std::thread> threads_ GUARDED_BY(mutex_);
  std::deque<std::shared_ptr<Job>> queue_ GUARDED_BY(mutex_);
  std::map<std::pair<Ino, Stale>, std::shared_ptr<Job>> waiting_ GUARDED_BY(mutex_);  // in queue_
  size_t sending_ GUARDED_BY(mutex_) = 0;
  bool running_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_INVALIDATOR_H_
