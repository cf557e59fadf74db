// SPDX-License-Identifier: Apache-2.0
//
// SimNode: one node of a simulated cluster: the production engine over the production log, on
// disks, a store, a network and clocks that are simulated. It is the engine's whole world
// (strong/world.h). As it is made nothing in it is random; what a test changes is its own business.
#ifndef METARING_TESTS_SIM_SIM_NODE_H_
#define METARING_TESTS_SIM_SIM_NODE_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/strong/engine.h"
#include "tests/sim/sim_disk.h"
#include "tests/sim/sim_network.h"
#include "tests/sim/sim_store.h"
#include "tests/sim/virtual_time.h"

namespace metaring::sim {

struct NodeOptions {
  strong::EngineOptions engine;  // but `self` and `seed`, which are the node's number
  log::LogOptions log;
  int64_t clock_rate_ppm = 0;
  int64_t wall_error_ns = 0;
  uint64_t seed = 0;  // of what its lags and its disks do
  bool lmdb = false;  // its store is the one of a node, not the one in memory
};

// Small segments, and bounds that an engine can live with (strong/world.h).
log::LogOptions SmallLogOptions();

// One caller.
class SimNode : public strong::Timers,
                public strong::Peers,
                public strong::LogWriter,
                public strong::StoreFlusher,
                public strong::SpoolWorker {
 public:
  using Task = VirtualTime::Task;
  using TimerId = strong::TimerId;

  // Down. It outlives neither.
  SimNode(NodeId id, NodeOptions options, VirtualTime& time, SimNetwork& network);
  ~SimNode() override;
  SimNode(const SimNode&) = delete;
  SimNode& operator=(const SimNode&) = delete;

  // Recovers from the disks. What goes wrong is in fatal(), and the node stays down.
  void Start();
  // Ends the engine in an orderly way, and nothing else.
  void StopEngine();
  // The machine loses power: what was not on its disks is gone.
  void Crash();
  // The same, and its disks are replaced by empty ones.
  void ReplaceDisks();
  bool disks_replaced() const { return numbers_from_ != 0; }
  // As SIGSTOP and SIGCONT: what comes meanwhile waits, and its clocks go on. Afterwards threads
  // that read may be on their way before the engine's loop has looked at what has come.
  void Pause() { paused_ = loop_waits_ = true; }
  void Resume();

  bool up() const { return engine_ != nullptr; }
  bool paused() const { return paused_; }
  NodeId id() const { return id_; }
  // Why the engine ended the process; empty: it did not. Crash and Start forget it.
  const std::string& fatal() const { return fatal_; }

  strong::Engine& engine() { return *engine_; }
  log::Log& log() { return *log_; }
  SimStore& store() { return store_; }
  SimDisk& disk() { return disk_; }
  SimDisk& spool() { return spool_; }
  SimClock& clock() { return clock_; }

  // On the engine's loop, in this life of the process, and not while it is paused.
  void In(int64_t nanos, Task task);
  // The same on one of the threads that read.
  void InReader(int64_t nanos, Task task);

  TimerId RunAt(int64_t at_ns, Task task) override;
  void Cancel(TimerId timer) override;
  void Send(NodeId to, strong::PeerMessage&& message) override;
  uint64_t Room(NodeId to) const override;
  void Sync(log::Lsn end) override;
  void TruncateBefore(log::Lsn keep_from) override;
  void Flush() override;
  void Work(Task work, Task done) override;

  Lag sync_lag{200'000, 200'000};       // of the log's disk, and the spool's
  Lag flush_lag{1'000'000, 1'000'000};  // of the store's
  Lag wake_lag;                         // that the loop is behind with what is due
  Lag resume_lag;                       // that it is behind the threads that read, after a pause
  // A flush begins by itself behind one commit in so many; zero: never.
  uint32_t flush_one_in = 0;
  bool syncs_held = false;          // no sync ends while it is set
  bool flushes_held = false;        // likewise
  bool spool_held = false;          // likewise
  std::set<NodeId> full;            // ways that take nothing
  std::function<void()> on_step;    // called behind each task that the process has done
  std::function<void()> on_start;   // called when the engine is there
  std::function<void()> on_crash;   // called before the engine is gone
  std::function<bool()> on_commit;  // called behind commits of the store, until it says true
  // Called before the engine gets a message. False drops the message.
  std::function<bool(NodeId from, const strong::PeerMessage&)> on_receive;

 private:
  std::unique_ptr<StoreMedium> NewMedium() const;
  void Do(Task task);
  void LoopGoesOn();
  void End(const std::string& why);
  void EndFlushLater();
  void WorkLater();

  const NodeId id_;
  const NodeOptions options_;
  VirtualTime& time_;
  SimNetwork& network_;
  SimClock clock_;
  Random random_;
  uint64_t life_ = 0;
  uint64_t numbers_from_ = 0;  // strong::EngineOptions has it
  bool paused_ = false;
  bool loop_waits_ = false;  // also for a moment after a pause
  std::vector<Task> held_;   // for the loop, in their order
  std::vector<Task> held_reads_;
  uint64_t timer_ = 0;  // the last
  std::map<uint64_t, Task> timers_;
  std::deque<std::pair<Task, Task>> spool_work_;
  std::string fatal_;
  SimDisk disk_;
  SimDisk spool_;
  SimStore store_;
  std::unique_ptr<log::Log> log_;
  std::unique_ptr<strong::World> world_;
  std::unique_ptr<strong::Engine> engine_;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_NODE_H_
