// SPDX-License-Identifier: Apache-2.0
//
// The methods of thrift/snapshot.thrift, which describes their fields and errors.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_SNAPSHOTS_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_SNAPSHOTS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/kv.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/state/checkpoint.h"

namespace metaring::client {

struct SnapshotInfo {
  std::string name;
  state::CheckpointId id;  // for RemoteKv
  int64_t created_ms = 0;
  bool scheduled = false;
  int64_t bytes_held = 0;
  int32_t slots_lost = 0;
};

struct SnapshotListing {
  struct Schedule {
    int64_t every_ms = 0;
    int32_t keep = 0;
    std::string failure;
  };
  std::string keyspace;
  std::vector<SnapshotInfo> snapshots = {};
  std::optional<Schedule> schedule = std::nullopt;
  int32_t deleting = 0;

  Result<SnapshotInfo> Find(const std::string& name) const;  // kNotFound
};

// Thread-safe. Waits as a fiber or a thread does. `cluster` outlives it.
class RemoteSnapshots {
 public:
  RemoteSnapshots(RemoteCluster& cluster, KeyspaceInfo keyspace)
      : cluster_(cluster), keyspace_(std::move(keyspace)) {}
  // Errors of RemoteAdmin::FindKeyspace.
  static Result<RemoteSnapshots> Of(RemoteCluster& cluster, const std::string& keyspace);

  const KeyspaceInfo& keyspace() const { return keyspace_; }
  // A copy whose lists are never stale.
  RemoteSnapshots ForUpdates() const;
  // kUnknownOutcome: it may still appear.
  Result<SnapshotInfo> Create(const std::string& name) const;
  Status Delete(state::CheckpointId id) const;
  Result<SnapshotListing> List(bool with_usage) const;
  Result<SnapshotInfo> Find(const std::string& name) const;
  // To read one. `cluster` outlives the result.
  std::unique_ptr<Kv> Open(state::CheckpointId id) const;
  Status Schedule(int64_t every_ms, uint32_t keep) const;

 private:
  template <typename MethodOf>
  Result<typename MethodOf::Reply> Call(const MethodOf& method,
                                        typename MethodOf::Request request) const;

  RemoteCluster& cluster_;
  KeyspaceInfo keyspace_;
  std::optional<ReadMode> read_mode_ = cluster_.options().read_mode;
};

tl::unexpected<Error> EmbeddedHasNoSnapshots();

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_SNAPSHOTS_H_
