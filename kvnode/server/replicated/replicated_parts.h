// SPDX-License-Identifier: Apache-2.0
//
// ReplicatedParts: what the replicated keyspaces of a node share: the rules of reads, and
// transactions over several slots with all that goes on behind them. It is the same over a node's
// threads and in the simulator, whose World differs.
#ifndef METARING_KVNODE_SERVER_REPLICATED_REPLICATED_PARTS_H_
#define METARING_KVNODE_SERVER_REPLICATED_REPLICATED_PARTS_H_

#include <atomic>
#include <cstdint>

#include "kvnode/base/mutex.h"
#include "kvnode/server/replicated/change_lists.h"
#include "kvnode/server/replicated/checkpoints.h"
#include "kvnode/server/replicated/copy_budget.h"
#include "kvnode/server/replicated/expirer.h"
#include "kvnode/server/replicated/leftovers.h"
#include "kvnode/server/replicated/snapshot_jobs.h"
#include "kvnode/server/replicated/staging_gate.h"
#include "kvnode/server/replicated/swap_queue.h"

namespace metaring::server {

// Thread-safe.
class ReplicatedParts {
 public:
  // All outlive it.
  struct World {
    NodeId self;
    EngineQueue& loop;
    const store::Store& store;
    const cluster::CurrentMap& map;
    fiber::Pool& fibers;  // of what goes on behind an answer
    const Clock& clock;
    SlotSteps::Send send;
    uint64_t seed = 0;  // random, of this life of the node: names are made of it
    ChangeListLimits change_lists = {};
    HasGrant has_grant = {};
    FreeDiskBytes free_disk_bytes = {};
    std::function<bool(NodeId)> is_suspect = {};
  };
  explicit ReplicatedParts(const World& world);

  // To be called all the time: now and then it looks for what transactions have left behind.
  void Tend() EXCLUDES(tend_mutex_);
  // Transactions over several slots begin no more steps; others settle what is left of them.
  void CloseTransactions() EXCLUDES(tend_mutex_);
  const Clock& clock() const { return clock_; }

  EngineQueue& loop;
  const store::Store& store;
  const cluster::CurrentMap& map;
  const uint64_t seed;
  std::atomic<uint64_t> uploads{0};
  const GroupReads reads;
  WriteGate gate;  // through which clients' writes come
  StagingGate staging;
  SwapQueue swaps;
  CheckpointUses checkpoint_uses;
  CopyBudget copies;
  LeaseTables lease_tables;
  LeaseGate leases;
  SlotSteps steps;
  Transactions transactions;
  Checkpoints checkpoints;
  ChangeLists change_lists;
  LeftoverSweep leftovers;
  Expirer expirer;
  SnapshotJobs snapshot_jobs;

 private:
  const Clock& clock_;
  Mutex tend_mutex_;  // held while leftovers are looked for
  int64_t tend_at_ns_ GUARDED_BY(tend_mutex_) = 0;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_REPLICATED_PARTS_H_
