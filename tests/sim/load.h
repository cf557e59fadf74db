// SPDX-License-Identifier: Apache-2.0
//
// Load: what clients do to a cluster in its simulated life, and how what they saw is judged.
#ifndef METARING_TESTS_SIM_LOAD_H_
#define METARING_TESTS_SIM_LOAD_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "kvnode/cluster/current_map.h"
#include "kvnode/placement/keyspace.h"
#include "tests/sim/invariants.h"
#include "tests/sim/sim_cluster.h"

namespace metaring::sim {

// What it is made for, which outlives it.
struct LoadParts {
  SimCluster& cluster;
  Invariants& invariants;  // hears of what is wrong, and of what was acknowledged
  std::vector<GroupId> groups;
  placement::KeyspaceOptions options;
  int64_t lease_ns = 0;
  std::function<void(SimNode&)> crash;       // the node comes back after some time
  const cluster::CurrentMap* map = nullptr;  // null: the nodes never change
};

// One caller.
class Load {
 public:
  virtual ~Load() = default;
  virtual void Start() = 0;
  // Everything is healed.
  virtual void Heal() {}
  // False: something of before is still in somebody's way.
  virtual bool GoesOn() const { return true; }
  // How long the longest call took that began later than Heal.
  virtual int64_t longest_call_ns() const { return 0; }
  // Begins nothing any more.
  virtual void Stop() = 0;
  // Asked again and again behind Stop: whether all have ended, and know what there is to judge by.
  virtual bool IsOver() = 0;
  virtual void Judge() = 0;
  // What is under way, a line for each.
  virtual std::string Picture() const { return {}; }
  virtual uint64_t operations() const = 0;
};

// Clients of one key at a time (sim_client.h), whose history is to be linearizable.
std::unique_ptr<Load> NewKeyLoad(LoadParts parts, Random& random);
// Clients whose transactions are over several slots (txn_client.h), and strictly serializable.
std::unique_ptr<Load> NewTxnLoad(LoadParts parts, Random& random);
// Clients of a keyspace with history and TTLs, whose history must be what they were told.
std::unique_ptr<Load> NewHistoryLoad(LoadParts parts, Random& random);
// Watchers (watch_replayer.h), each of which must rebuild the keyspace exactly.
std::unique_ptr<Load> NewWatchLoad(LoadParts parts, Random& random);
// Writers and snapshots, each of which must equal the model at one instant of its request.
std::unique_ptr<Load> NewSnapshotLoad(LoadParts parts, Random& random);
// Mounts of one volume (sim_mount.h), whose operations are to be those of one tree.
std::unique_ptr<Load> NewTreeLoad(LoadParts parts, Random& random);
// Lease sessions (lease_client.h), whose counters must never go back or lose an increment.
std::unique_ptr<Load> NewLeaseLoad(LoadParts parts, Random& random);
// Write-back mounts (writeback_mount.h), which must leave a prefix of each job behind.
std::unique_ptr<Load> NewWritebackLoad(LoadParts parts, Random& random);
// Whole mounts below a kernel (mount_process.h), which must store or rescue what they acknowledge.
std::unique_ptr<Load> NewMountLoad(LoadParts parts, Random& random);

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_LOAD_H_
