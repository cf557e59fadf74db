// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/frozen_kv.h"

#include "kvnode/base/logging.h"

namespace metaring::client {

Result<std::unique_ptr<FrozenKv>> FrozenKv::Open(RemoteCluster& cluster, const std::string& name) {
  RemoteAdmin admin(cluster);
  ASSIGN_OR_RETURN(const KeyspaceInfo keyspace,
                   admin.FindKeyspace(name, cluster.DefaultDeadline()));
  ASSIGN_OR_RETURN(const CheckpointId id,
                   admin.CreateCheckpoint(keyspace, kFrozenIdleMax, cluster.DefaultDeadline()));
  return std::unique_ptr<FrozenKv>(new FrozenKv(cluster, keyspace, id));
}

FrozenKv::FrozenKv(RemoteCluster& cluster, const KeyspaceInfo& keyspace, CheckpointId id)
    : DecodingKv(std::make_unique<RemoteKv>(cluster, keyspace, id), keyspace.options),
      cluster_(cluster),
      keyspace_(keyspace),
      id_(id),
      renewed_at_(std::chrono::steady_clock::now()) {}

FrozenKv::~FrozenKv() {
  const Status dropped =
      RemoteAdmin(cluster_).DropCheckpoint(keyspace_, id_, cluster_.DefaultDeadline());
  if (!dropped)
    LogInfo("client", "cannot release the checkpoint, so it is left to expire: {}",
            dropped.error().message);
}

Result<ScanPage> FrozenKv::Scan(const ScanRequest& request) {
  if (IsDue()) {
    RETURN_IF_ERROR(
        RemoteAdmin(cluster_).RenewCheckpoint(keyspace_, id_, cluster_.DefaultDeadline()));
  }
  return DecodingKv::Scan(request);
}

// For one caller in a quarter of the idle time.
bool FrozenKv::IsDue() {
  const TimePoint now = std::chrono::steady_clock::now();
  const MutexLock lock(mutex_);
  if (now - renewed_at_ < kFrozenIdleMax / 4) return false;
  renewed_at_ = now;
  return true;
}

}  // namespace metaring::client
