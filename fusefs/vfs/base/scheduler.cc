// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/base/scheduler.h"

#include <utility>
#include <vector>

#include "kvnode/fiber/now.h"

namespace metaring::fusefs::vfs {

void TaskGroup::Job::Run() {
  body_();
  group_.NoteEnd();
}

std::chrono::steady_clock::time_point TaskGroup::Job::deadline() const {
  return request_time_max_ ? fiber::Now() + *request_time_max_
                           : std::chrono::steady_clock::time_point::max();
}

void TaskGroup::LimitRequests(std::optional<std::chrono::nanoseconds> time) {
  if (auto* const job = dynamic_cast<Job*>(fiber::CurrentTask())) job->LimitRequests(time);
}

std::function<void()> TaskGroup::Counted(std::function<void()> body) {
  const MutexLock lock(mutex_);
  ++running_;
  return [this, body = std::move(body)] {
    body();
    NoteEnd();
  };
}

void TaskGroup::NoteEnd() {
  const MutexLock lock(mutex_);
  if (--running_ == 0) ended_.NotifyAll();
}

void TaskGroup::StartThread(const std::string& name, std::function<void()> body) {
  scheduler_.StartThread(name, Counted(std::move(body)));
}

void TaskGroup::Spawn(std::function<void()> body) {
  scheduler_.fibers().Spawn(Counted(std::move(body)));
}

void TaskGroup::SpawnCancellable(std::function<void()> body) {
  Job* job = nullptr;
  {
    const MutexLock lock(mutex_);
    ++running_;
    job = &jobs_.emplace_back(*this, std::move(body));
  }
  scheduler_.fibers().Run(*job);
}

void TaskGroup::Cancel() {
  std::vector<Job*> all;
  {
    const MutexLock lock(mutex_);
    for (Job& job : jobs_) all.push_back(&job);
  }
  for (Job* const job : all) job->Cancel();
}

void TaskGroup::Join() {
  const MutexLock lock(mutex_);
  while (running_ > 0) ended_.Wait(mutex_);
}

void RunWithin(Scheduler& scheduler, std::chrono::nanoseconds time,
               const std::function<void()>& body) {
  Mutex mutex;
  fiber::CondVar ended;
  bool has_ended = false;
  TaskGroup task(scheduler);
  const auto deadline = fiber::Now() + time;
  task.SpawnCancellable([&] {
    body();
    const MutexLock lock(mutex);
    has_ended = true;
    ended.NotifyAll();
  });
  {
    const MutexLock lock(mutex);
    while (!has_ended && ended.WaitFor(mutex, deadline - fiber::Now())) {
    }
  }
  task.Cancel();
  task.Join();
}

}  // namespace metaring::fusefs::vfs
