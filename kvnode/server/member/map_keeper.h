// SPDX-License-Identifier: Apache-2.0
//
// MapKeeper: how a node follows the cluster's state, and how it is changed.
//
// The state is one record of keyspace 0 (cluster/map_record.h), replicated by the map's group. It
// is changed where that group is led: read, edited, its epoch counted, and written back if it is
// still what was read. Nodes with a replica of the group see it applied, all others fetch it from
// whoever names a newer epoch. What is taken is saved first and in force then. On a full
// disk keyspaces and grants do not wait for that: to drop one is how room is made, and a node that
// starts without them is like one that was away.
#ifndef METARING_KVNODE_SERVER_MEMBER_MAP_KEEPER_H_
#define METARING_KVNODE_SERVER_MEMBER_MAP_KEEPER_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>

#include "kvnode/base/mutex.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/server/access/grants.h"
#include "kvnode/server/member/leader_map.h"
#include "kvnode/server/replicated/keyspace_table.h"
#include "kvnode/server/replicated/replicated_kv.h"

namespace metaring::server {

class MapKeeper {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;
  // False: there is nothing to change.
  using Edit = std::function<Result<bool>(cluster::ClusterState&)>;
  struct Parts {
    NodeId self;
    Disk& disk;
    cluster::CurrentMap& map;
    KeyspaceTable& keyspaces;
    Grants& grants;
    ReplicatedParts& replicated;
    std::function<void()> on_change;  // durable, and not in force here yet: Follow is due
    std::function<void(cluster::ClusterState&&)> on_fetched;  // for Take
  };
  explicit MapKeeper(const Parts& parts);

  // --- one caller, on a thread that may wait for the disk ---

  // What the directory had.
  void Begin(cluster::ClusterState&& state);
  // Takes what this node's replica of the map has, if that is newer. True: it was.
  bool Follow();
  // Takes a valid state from elsewhere, if it is newer.
  bool Take(cluster::ClusterState&& state);

  // --- thread-safe, on threads that may wait ---

  // Durable when it returns; in force here soon. kUnavailable, with who can (Error::ask), where the
  // map's group is not led; kConflict, kTooBig, kUnknownOutcome; the edit's own.
  Status Write(const Edit& edit);
  // Write on any node, from cluster version 3 on. `edit` must be safe to apply twice. Waits as a
  // fiber or a thread does.
  Status WriteThroughLeader(const Edit& edit);
  // Write, and the change is in force here when it returns in time.
  Status Change(const Edit& edit, TimePoint deadline);
  // Until `holds` does of the state in force. kDeadlineExceeded.
  Status Await(const std::function<bool(const cluster::ClusterState&)>& holds, TimePoint deadline);
  // Until every change that was committed before this call is in force here. Waits as a fiber or a
  // thread does. kUnavailable.
  Status CatchUp(TimePoint deadline);
  // The keyspaces and grants of this epoch are published. The map itself is published before them.
  int64_t published_epoch() const { return published_epoch_; }

 private:
  struct Read {
    cluster::ClusterState state;
    uint64_t version = 0;  // 0: nobody has written it yet
  };
  using StateReader = Result<Read> (MapKeeper::*)() const;
  using Commit = std::function<Result<state::TransactReply>(const state::Transaction&)>;
  Result<Read> ReadState() const;
  Result<Read> ReadStateFromLeader() const;
  Status WriteWith(const Edit& edit, StateReader reader, const Commit& commit);
  Error Elsewhere() const;
  void PublishGrants(const cluster::ClusterState& state);
  void Publish(cluster::ClusterState&& state);

  const Parts parts_;
  const std::unique_ptr<ReplicatedKv> system_;
  const LeaderMap leader_map_;
  std::atomic<int64_t> published_epoch_{0};
  std::atomic<uint64_t> caught_up_version_{0};  // of a record whose epoch is published

  // Of one caller.
  raft::LogIndex followed_;
  int64_t granted_epoch_ = -1;  // whose grants are in force
  bool unsaved_ = false;        // what is in force

  Mutex mutex_;
  CondVar published_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_MAP_KEEPER_H_
