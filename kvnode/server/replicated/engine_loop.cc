// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/engine_loop.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/wake_batch.h"

namespace metaring::server {
namespace {

constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

}  // namespace

EngineLoop::EngineLoop(Parts parts)
    : parts_(std::move(parts)), world_{parts_.clock, *this,        parts_.peers, parts_.log,
                                       *this,        parts_.store, *this,        parts_.spool,
                                       *this,        parts_.fatal} {}

EngineLoop::~EngineLoop() {
  CHECK(!engine_thread_.joinable());
}

Status EngineLoop::Start(const strong::EngineOptions& options) {
  ASSIGN_OR_RETURN(engine_, strong::Engine::Open(options, world_));
  reads_ = &engine_->reads();
  {
    const MutexLock lock(mutex_);
    open_ = true;
    running_ = true;  // until "engine" waits
  }
  const auto start = [](std::thread& thread, const char* name, std::function<void()> body) {
    thread = std::thread(std::move(body));
    ::pthread_setname_np(thread.native_handle(), name);
  };
  start(log_thread_, "log", [this] { WriteLog(); });
  start(segments_thread_, "segments", [this] { TendSegments(); });
  start(store_thread_, "store", [this] { FlushStore(); });
  start(spool_thread_, "spool", [this] { WorkOnSpool(); });
  start(engine_thread_, "engine", [this] { RunEngine(); });
  return {};
}

void EngineLoop::Stop() {
  {
    const MutexLock lock(mutex_);
    open_ = false;
    posted_.NotifyOne();
  }
  engine_thread_.join();
  {
    const MutexLock lock(disk_mutex_);
    disks_end_ = true;
    log_wanted_.NotifyOne();
    segments_wanted_.NotifyOne();
    store_wanted_.NotifyOne();
    spool_wanted_.NotifyOne();
  }
  log_thread_.join();
  segments_thread_.join();
  store_thread_.join();
  spool_thread_.join();
}

bool EngineLoop::Post(Task task) {
  {
    const MutexLock lock(mutex_);
    if (!open_) return false;
    tasks_.push_back(std::move(task));
    // Who runs the engine sees it; else who has posted the first sees to all.
    if (running_ || tasks_.size() > 1) return true;
    if (!WakeBatch::IsOpen()) {
      posted_.NotifyOne();
      return true;
    }
  }
  WakeBatch::Wake([this] { Visit(); });
  return true;
}

// --- who runs the engine -------------------------------------------------------------------------

void EngineLoop::Run(const std::vector<Task>& tasks) {
  const WakeBatch together;  // what a round sends goes out when it is over
  for (const Task& task : tasks) task(*engine_);
  timers_.RunDue(parts_.clock.MonotonicNanos());
}

void EngineLoop::Visit() {
  std::vector<Task> tasks;
  {
    const MutexLock lock(mutex_);
    if (running_ || !open_) return;
    running_ = true;
    tasks.swap(tasks_);
  }
  for (int batches = 1;; ++batches) {
    Run(std::exchange(tasks, {}));
    const MutexLock lock(mutex_);
    const int64_t next_ns = timers_.next_ns().value_or(kNever);
    const bool more = !tasks_.empty() || next_ns <= parts_.clock.MonotonicNanos();
    if (more && batches < kVisitBatchesMax) {
      tasks.swap(tasks_);
      continue;
    }
    running_ = false;
    if (more || next_ns < wakes_at_ns_ || !open_) posted_.NotifyOne();
    return;
  }
}

void EngineLoop::RunEngine() {
  while (const std::optional<std::vector<Task>> tasks = AwaitTasks()) Run(*tasks);
  engine_.reset();
  timers_.Clear();
}

std::optional<std::vector<EngineLoop::Task>> EngineLoop::AwaitTasks() {
  const MutexLock lock(mutex_);
  running_ = false;
  while (running_ || (tasks_.empty() && open_)) {
    const std::optional<int64_t> next_ns = running_ ? std::nullopt : timers_.next_ns();
    wakes_at_ns_ = next_ns.value_or(kNever);
    if (!next_ns) {
      posted_.Wait(mutex_);
      continue;
    }
    const int64_t wait_ns = *next_ns - parts_.clock.MonotonicNanos();
    if (wait_ns <= 0) break;
    posted_.WaitFor(mutex_, std::chrono::nanoseconds(wait_ns));
  }
  running_ = true;
  if (tasks_.empty() && !open_) return std::nullopt;
  return std::exchange(tasks_, {});
}

strong::TimerId EngineLoop::RunAt(int64_t at_ns, std::function<void()> task) {
  return strong::TimerId(timers_.Add(at_ns, std::move(task)));
}

void EngineLoop::Cancel(strong::TimerId timer) {
  timers_.Cancel(timer.value());
}

void EngineLoop::Sync(log::Lsn end) {
  {
    const MutexLock lock(disk_mutex_);
    sync_ = std::max(end, sync_.value_or(end));
  }
  log_wanted_.NotifyOne();  // who wakes needs the mutex: each put waits for this thread
}

void EngineLoop::TruncateBefore(log::Lsn keep_from) {
  const MutexLock lock(disk_mutex_);
  truncate_ = std::max(keep_from, truncate_.value_or(keep_from));
  segments_wanted_.NotifyOne();
}

void EngineLoop::Flush() {
  const MutexLock lock(disk_mutex_);
  flush_ = true;
  store_wanted_.NotifyOne();
}

void EngineLoop::Work(std::function<void()> work, std::function<void()> done) {
  const MutexLock lock(disk_mutex_);
  spool_work_.emplace_back([this, work = std::move(work), done = std::move(done)] {
    work();
    Post([done](strong::Engine&) { done(); });
  });
  spool_wanted_.NotifyOne();
}

// --- the disks' threads --------------------------------------------------------------------------

void EngineLoop::WriteLog() {
  log::LogStats before = parts_.log.stats();
  for (;;) {
    log::Lsn end;
    {
      const MutexLock lock(disk_mutex_);
      while (!sync_ && !disks_end_) log_wanted_.Wait(disk_mutex_);
      if (!sync_) return;
      end = *std::exchange(sync_, std::nullopt);
    }
    const int64_t began_ns = parts_.clock.MonotonicNanos();
    if (const Status synced = parts_.log.Sync(end); !synced) return parts_.fatal(synced.error());
    sync_micros_.Add(static_cast<uint64_t>(parts_.clock.MonotonicNanos() - began_ns) / 1000);
    const log::LogStats stats = parts_.log.stats();
    if (stats.records > before.records) sync_records_.Add(stats.records - before.records);
    // Once for a new segment: on a full disk the engine asks for space, when it needs some.
    if (stats.lacks_spares && (!before.lacks_spares || stats.segments > before.segments)) {
      const MutexLock lock(disk_mutex_);
      replenish_ = true;
      segments_wanted_.NotifyOne();
    }
    before = stats;
    const WakeBatch together;
    Post([durable = parts_.log.durable()](strong::Engine& engine) { engine.LogDurable(durable); });
  }
}

// File work that no sync is to wait for.
void EngineLoop::TendSegments() {
  for (;;) {
    std::optional<log::Lsn> truncate;
    {
      const MutexLock lock(disk_mutex_);
      while (!truncate_ && !replenish_ && !disks_end_) segments_wanted_.Wait(disk_mutex_);
      if (!truncate_ && disks_end_) return;
      truncate = std::exchange(truncate_, std::nullopt);
      replenish_ = false;
    }
    if (truncate) {
      if (const Status done = parts_.log.TruncateBefore(*truncate); !done) {
        LogWarn("server", "cannot truncate the log, will retry: {}", done.error().message);
      }
    }
    parts_.log.Replenish();
  }
}

void EngineLoop::FlushStore() {
  for (;;) {
    {
      const MutexLock lock(disk_mutex_);
      while (!flush_ && !disks_end_) store_wanted_.Wait(disk_mutex_);
      if (!std::exchange(flush_, false)) return;
    }
    if (const Status flushed = parts_.store.Flush(); !flushed) {
      LogWarn("server", "cannot flush the store, will retry: {}", flushed.error().message);
    }
    Post([](strong::Engine& engine) { engine.StoreFlushed(); });
  }
}

void EngineLoop::WorkOnSpool() {
  for (;;) {
    std::function<void()> work;
    {
      const MutexLock lock(disk_mutex_);
      while (spool_work_.empty() && !disks_end_) spool_wanted_.Wait(disk_mutex_);
      if (spool_work_.empty()) return;
      work = std::move(spool_work_.front());
      spool_work_.pop_front();
    }
    work();
  }
}

}  // namespace metaring::server
