// SPDX-License-Identifier: Apache-2.0
//
// FrozenKv: a keyspace of a cluster as it was at one instant, for who reads all of it by Kv while
// others write. The checkpoint behind it (RemoteAdmin::CreateCheckpoint) lives and ends with it.
#ifndef METARING_KVNODE_CLIENT_REMOTE_FROZEN_KV_H_
#define METARING_KVNODE_CLIENT_REMOTE_FROZEN_KV_H_

#include <chrono>
#include <memory>
#include <string>

#include "kvnode/base/mutex.h"
#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/remote_admin.h"

namespace metaring::client {

// Thread-safe. Reads are kNotFound when nothing was scanned for longer than kFrozenIdleMax; writes
// are kReadOnly.
class FrozenKv : public DecodingKv {
 public:
  // What is done at the end cannot be told any more: what is left then ends by itself.
  static constexpr std::chrono::minutes kFrozenIdleMax{10};

  // The cluster outlives it. Errors of FindKeyspace and CreateCheckpoint.
  static Result<std::unique_ptr<FrozenKv>> Open(RemoteCluster& cluster, const std::string& name);
  ~FrozenKv() override;
  FrozenKv(const FrozenKv&) = delete;
  FrozenKv& operator=(const FrozenKv&) = delete;

  Result<ScanPage> Scan(const ScanRequest& request) override;

 private:
  using TimePoint = RemoteCluster::TimePoint;

  FrozenKv(RemoteCluster& cluster, const KeyspaceInfo& keyspace, CheckpointId id);
  bool IsDue();

  RemoteCluster& cluster_;
  const KeyspaceInfo keyspace_;
  const CheckpointId id_;
  Mutex mutex_;
  TimePoint renewed_at_ GUARDED_BY(mutex_);
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_FROZEN_KV_H_
