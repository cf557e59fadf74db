// SPDX-License-Identifier: Apache-2.0
//
// ReplicaStore: what of a node is on disk, open: the directory with its lock, the log, the store,
// and the engine that runs on them.
//
//   DIRECTORY/FORMAT LOCK            store/directory.h
//   DIRECTORY/data.mdb values/       store
//   DIRECTORY/log/                   the engine's log
//   DIRECTORY/spool/                 snapshots on their way; emptied at the start
//   DIRECTORY/MAP                    cluster/map_file.h
//   DIRECTORY/NODE                   node_identity.h; the last that is made: with it all is there
#ifndef METARING_KVNODE_SERVER_MEMBER_REPLICA_STORE_H_
#define METARING_KVNODE_SERVER_MEMBER_REPLICA_STORE_H_

#include <memory>
#include <optional>
#include <string>

#include "kvnode/cluster/cluster_state.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/server/config/config.h"
#include "kvnode/server/member/node_identity.h"
#include "kvnode/server/replicated/engine_loop.h"
#include "kvnode/store/directory.h"

namespace metaring::server {

store::StoreOptions StoreOptionsOf(const Config& config);

// How long a promise to a leader holds; the same on every node.
int64_t LeaseMs();

// kFormatMismatch: the node was removed, or the map has another data directory for it than
// `identity`'s, at `path`.
Status CheckDirectory(const placement::ClusterMap& map, const NodeIdentity& identity,
                      const std::string& path);

// Open, StartEngine, Stop and the end: one caller. The rest as it says.
class ReplicaStore {
 public:
  // Takes the directory and reads its map; with `first`, which is of `identity`'s cluster, it
  // becomes this node's. kFormatMismatch, also for a directory that the cluster has replaced;
  // kBusy, kCorrupt, kIo, kNoSpace. `clock` outlives it.
  static Result<std::unique_ptr<ReplicaStore>> Open(
      const Config& config, const Clock& clock, const NodeIdentity& identity,
      const std::optional<cluster::ClusterState>& first);
  ~ReplicaStore();
  ReplicaStore(const ReplicaStore&) = delete;
  ReplicaStore& operator=(const ReplicaStore&) = delete;

  // `peers` and `map` outlive StopEngine. As EngineLoop::Start.
  Status StartEngine(strong::Peers& peers, const cluster::CurrentMap& map, uint64_t seed);
  void StopEngine();

  const NodeIdentity& identity() const { return identity_; }
  // Makes later starts fail until the operator acts, and returns their error message.
  std::string MarkOldCopy();
  // As it was on disk.
  const cluster::ClusterState& state() const { return state_; }
  Disk& disk() { return *disk_; }        // of the directory itself
  EngineLoop& loop() { return *loop_; }  // after StartEngine
  const store::Store& store() const { return *store_; }
  // For compaction: only the engine writes to them.
  store::Store& writable_store() { return *store_; }
  log::Log& log() { return *log_; }
  log::LogStats log_stats() const { return log_->stats(); }  // thread-safe

 private:
  ReplicaStore(const Config& config, const Clock& clock) : config_(config), clock_(clock) {}
  Status OpenParts(const NodeIdentity& identity, const std::optional<cluster::ClusterState>& first);

  const Config& config_;
  const Clock& clock_;
  NodeIdentity identity_;
  cluster::ClusterState state_;
  // Members end in the reverse of this order: the lock is given up when all is written.
  std::unique_ptr<store::Directory> directory_;
  std::unique_ptr<Disk> disk_;
  std::unique_ptr<Disk> log_disk_;
  std::unique_ptr<Disk> spool_;
  std::unique_ptr<store::Store> store_;
  std::unique_ptr<log::Log> log_;
  std::unique_ptr<EngineLoop> loop_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_REPLICA_STORE_H_
