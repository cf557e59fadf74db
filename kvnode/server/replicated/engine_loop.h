// SPDX-License-Identifier: Apache-2.0
//
// EngineLoop: the threads on which a node runs a strong::Engine, and the world that it sees from
// there: "engine" runs it, "log" waits for the log's syncs, "segments" allocates and lets go of its
// files, "store" waits for flushes, "spool" copies snapshots.
//
// Everybody else gives the engine tasks. All that have come by then run before the engine's next
// round, so that they share its log write, its messages and its transaction of the store.
//
// Waking a thread costs more than most rounds. So whoever ends a batch (wake_batch.h) with tasks
// for the engine runs it right there, if nobody is at it: an IO thread after the requests or
// messages of a turn, "log" after a sync. What is more than a few batches, timers, and what others
// post, are for "engine". The engine has one caller at a time all the same.
#ifndef METARING_KVNODE_SERVER_REPLICATED_ENGINE_LOOP_H_
#define METARING_KVNODE_SERVER_REPLICATED_ENGINE_LOOP_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <thread>
#include <vector>

#include "kvnode/base/histogram.h"
#include "kvnode/base/mutex.h"
#include "kvnode/server/replicated/engine_queue.h"
#include "kvnode/server/replicated/timer_queue.h"

namespace metaring::server {

// Of the log's disk, since the start: each time that what was queued is written and synced.
struct LogSyncs {
  HistogramCounts micros{&kMicros};
  HistogramCounts records{&kSizes};
};

// Start and Stop are their owner's, who calls both, in this order, before the end; Post is
// thread-safe from the beginning to the end, which is behind that of every WakeBatch that has a
// Post.
class EngineLoop : public EngineQueue,
                   private strong::Timers,
                   private strong::LogWriter,
                   private strong::StoreFlusher,
                   private strong::SpoolWorker {
 public:
  // What the engine works with. All outlive the loop; world.h says what it asks of the log.
  struct Parts {
    const Clock& clock;
    log::Log& log;
    store::Store& store;
    Disk& spool;
    strong::Peers& peers;
    // The log or the store has failed for good: ends the process. Called on any of the threads.
    std::function<void(const Error&)> fatal;
  };
  explicit EngineLoop(Parts parts);
  ~EngineLoop() override;
  EngineLoop(const EngineLoop&) = delete;
  EngineLoop& operator=(const EngineLoop&) = delete;

  // Opens the engine, which reads the log and takes its time, and starts the threads. Errors are
  // Engine::Open's.
  Status Start(const strong::EngineOptions& options);
  // Takes no more tasks, runs those that it has, and ends the engine, which answers, on its thread,
  // all that still waits.
  void Stop();

  // False outside Start and Stop.
  bool Post(Task task) override EXCLUDES(mutex_);
  // Between Start and Stop.
  const strong::ReadTable& reads() const override { return *reads_; }
  strong::EngineCounters counters() const { return engine_->counters(); }
  LogSyncs syncs() const { return {sync_micros_.Get(), sync_records_.Get()}; }

 private:
  strong::TimerId RunAt(int64_t at_ns, std::function<void()> task) override;
  void Cancel(strong::TimerId timer) override;
  void Sync(log::Lsn end) override EXCLUDES(disk_mutex_);
  void TruncateBefore(log::Lsn keep_from) override EXCLUDES(disk_mutex_);
  void Flush() override EXCLUDES(disk_mutex_);
  void Work(std::function<void()> work, std::function<void()> done) override EXCLUDES(disk_mutex_);

  // So many batches one after the other, then a visitor has other things to do.
  static constexpr int kVisitBatchesMax = 4;

  void RunEngine();
  // Runs the tasks and what is due. Of who has set running_.
  void Run(const std::vector<Task>& tasks);
  // On any thread that may: runs what there is, if nobody does.
  void Visit() EXCLUDES(mutex_);
  // Waits for tasks or a timer. Absent: it is to end, and there are no more.
  std::optional<std::vector<Task>> AwaitTasks() EXCLUDES(mutex_);
  void WriteLog() EXCLUDES(disk_mutex_);
  void TendSegments() EXCLUDES(disk_mutex_);
  void FlushStore() EXCLUDES(disk_mutex_);
  void WorkOnSpool() EXCLUDES(disk_mutex_);

  const Parts parts_;
  const strong::World world_;

  // Of who has set running_, once the threads run.
  TimerQueue timers_;
  std::unique_ptr<strong::Engine> engine_;
  const strong::ReadTable* reads_ = nullptr;  // constant between Start and Stop

  Histogram<kMicros> sync_micros_;
  Histogram<kSizes> sync_records_;

  Mutex mutex_;
  CondVar posted_;
  std::vector<Task> tasks_ GUARDED_BY(mutex_);
  bool open_ GUARDED_BY(mutex_) = false;
  bool running_ GUARDED_BY(mutex_) = false;     // somebody runs the engine, and will look for more
  int64_t wakes_at_ns_ GUARDED_BY(mutex_) = 0;  // "engine" by itself, when it waits

  Mutex disk_mutex_;
  CondVar log_wanted_;
  CondVar segments_wanted_;
  CondVar store_wanted_;
  CondVar spool_wanted_;
  std::deque<std::function<void()>> spool_work_ GUARDED_BY(disk_mutex_);
  std::optional<log::Lsn> sync_ GUARDED_BY(disk_mutex_);
  std::optional<log::Lsn> truncate_ GUARDED_BY(disk_mutex_);
  bool replenish_ GUARDED_BY(disk_mutex_) = false;
  bool flush_ GUARDED_BY(disk_mutex_) = false;
  bool disks_end_ GUARDED_BY(disk_mutex_) = false;

  std::thread engine_thread_;
  std::thread log_thread_;
  std::thread segments_thread_;
  std::thread store_thread_;
  std::thread spool_thread_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_ENGINE_LOOP_H_
