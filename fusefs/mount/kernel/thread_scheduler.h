// SPDX-License-Identifier: Apache-2.0
//
// ThreadScheduler: the daemon's threads for the core's background work, and its pool of fibers.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_THREAD_SCHEDULER_H_
#define METARING_FUSEFS_MOUNT_KERNEL_THREAD_SCHEDULER_H_

#include <pthread.h>

#include <thread>
#include <utility>
#include <vector>

#include "fusefs/vfs/base/scheduler.h"

namespace metaring::fusefs::mount {

// Thread-safe. All work has ended before it is destroyed.
class ThreadScheduler final : public vfs::Scheduler {
 public:
  ThreadScheduler() { fibers_.Start("timers"); }
  ~ThreadScheduler() override {
    for (std::thread& thread : threads_) thread.join();
    fibers_.Stop();
  }
  ThreadScheduler(const ThreadScheduler&) = delete;
  ThreadScheduler& operator=(const ThreadScheduler&) = delete;

  void StartThread(const std::string& name, std::function<void()> body) override {
    const MutexLock lock(mutex_);
    threads_.emplace_back([name, body = std::move(body)] {
      pthread_setname_np(pthread_self(), name.c_str());
      body();
    });
  }
  fiber::Pool& fibers() override { return fibers_; }

 private:
  fiber::Pool fibers_;
  Mutex mutex_;
  std::vector<std::thread> threads_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_THREAD_SCHEDULER_H_
