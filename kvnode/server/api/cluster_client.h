// SPDX-License-Identifier: Apache-2.0
//
// ClusterClient: the node as a client of its own cluster. It is the ordinary routing client
// (client/remote) with the node's certificate, and it connects to the client listeners of the
// nodes, this one included. Forwarding, the health probe and the file service use it.
//
// Every request names this node in `Caller` (kv.thrift), which only a member of the cluster may do.
// Nodes of the first release deny such requests. The client is opened on first use, so a node that
// never needs it has neither its threads nor its connections.
#ifndef METARING_KVNODE_SERVER_API_CLUSTER_CLIENT_H_
#define METARING_KVNODE_SERVER_API_CLUSTER_CLIENT_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>

#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/kv.h"
#include "kvnode/state/checkpoint.h"
#include "kvnode/strong/group/read_table.h"

namespace metaring::client {
class RemoteCluster;
}  // namespace metaring::client

namespace metaring::server {

struct Config;
class Membership;

// Thread-safe.
class ClusterClient {
 public:
  // kStale: any replica serves the reads, and this node if it is one.
  enum class Reads : uint8_t { kLinearizable, kStale };

  // Both outlive it.
  ClusterClient(const Config& config, const Membership& membership,
                Reads reads = Reads::kLinearizable);
  ~ClusterClient();  // after everything that was opened from it
  ClusterClient(const ClusterClient&) = delete;
  ClusterClient& operator=(const ClusterClient&) = delete;

  // One strong keyspace with all its slots. Calls have the rights of an admin, so check the grants
  // of whoever asked first. They wait as a fiber or a thread does, until the deadline of the
  // calling task and at most 30 s. A fiber resumes on one of this client's IO threads. Writes are
  // retried under a request id, so they are applied at most once.
  // kUnavailable while the node is in no cluster.
  Result<std::unique_ptr<client::Kv>> OpenKv(const client::KeyspaceInfo& keyspace,
                                             std::optional<state::CheckpointId> at = std::nullopt);

  // The routing client itself, with the node's current map. Errors as for OpenKv.
  Result<client::RemoteCluster*> Remote();

  // The mode in which an open Kv reads the slots that this node leads. Not with Reads::kStale.
  void set_read_mode(strong::ReadMode mode) { read_mode_ = mode; }
  // For new connections. On error nothing changes.
  Status ReloadCertificates();
  // Ends the calls in flight soon, and fails all later ones.
  void Close();

 private:
  Result<client::RemoteCluster*> Open();

  const Config& config_;
  const Membership& membership_;
  const Reads reads_;
  std::atomic<strong::ReadMode> read_mode_;
  std::atomic<client::RemoteCluster*> remote_{nullptr};  // owned_, once it is open
  std::atomic<int64_t> routed_epoch_{0};                 // of the map that the router was given

  Mutex mutex_;
  std::unique_ptr<client::RemoteCluster> owned_ GUARDED_BY(mutex_);
  bool closed_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_CLUSTER_CLIENT_H_
