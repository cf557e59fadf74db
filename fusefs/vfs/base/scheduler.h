// SPDX-License-Identifier: Apache-2.0
//
// Scheduler: where the core's background work runs. The daemon has threads and a pool of fibers;
// the simulator runs everything on fibers. The core therefore waits only as kvnode/fiber allows.
#ifndef METARING_FUSEFS_VFS_BASE_SCHEDULER_H_
#define METARING_FUSEFS_VFS_BASE_SCHEDULER_H_

#include <chrono>
#include <functional>
#include <list>
#include <optional>
#include <string>

#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::vfs {

// Thread-safe.
class Scheduler {
 public:
  virtual ~Scheduler() = default;
  // For work that may block its thread.
  virtual void StartThread(const std::string& name, std::function<void()> body) = 0;
  virtual fiber::Pool& fibers() = 0;
};

// Work that is waited for together. Thread-safe. Join it before it is destroyed.
class TaskGroup {
 public:
  explicit TaskGroup(Scheduler& scheduler) : scheduler_(scheduler) {}

  void StartThread(const std::string& name, std::function<void()> body);
  void Spawn(std::function<void()> body);
  // A fiber that Cancel reaches. The group keeps a few bytes for it until the end.
  void SpawnCancellable(std::function<void()> body);
  // On such a fiber: each request to the cluster may take this long from now on; nothing: no limit.
  static void LimitRequests(std::optional<std::chrono::nanoseconds> time);

  void Cancel();
  // Returns when all work has ended.
  void Join();

 private:
  class Job final : public fiber::Task {
   public:
    Job(TaskGroup& group, std::function<void()> body) : group_(group), body_(std::move(body)) {}
    void Run() override;
    std::chrono::steady_clock::time_point deadline() const override;
    void LimitRequests(std::optional<std::chrono::nanoseconds> time) { request_time_max_ = time; }

   private:
    TaskGroup& group_;
    const std::function<void()> body_;
    std::optional<std::chrono::nanoseconds> request_time_max_;  // used only by its own fiber
  };

  std::function<void()> Counted(std::function<void()> body);
  void NoteEnd();

  Scheduler& scheduler_;
  Mutex mutex_;
  fiber::CondVar ended_;
  size_t running_ GUARDED_BY(mutex_) = 0;
  std::list<Job> jobs_ GUARDED_BY(mutex_);
};

// Runs `body` on a fiber that is cancelled after `time`, and returns when it has ended.
void RunWithin(Scheduler& scheduler, std::chrono::nanoseconds time,
               const std::function<void()>& body);

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_BASE_SCHEDULER_H_
