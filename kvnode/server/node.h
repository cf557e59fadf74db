// SPDX-License-Identifier: Apache-2.0
//
// Node: all of a kvnode in one object: the fibers of requests, the threads of long reads and of
// admins, the clients' listener, the nodes' listener, and what it is as a member of a cluster
// (membership.h). What it does with signals and systemd is the daemon's (daemon.h).
#ifndef METARING_KVNODE_SERVER_NODE_H_
#define METARING_KVNODE_SERVER_NODE_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/rpc/server.h"
#include "kvnode/server/api/cluster_client.h"
#include "kvnode/server/api/data_check.h"
#include "kvnode/server/api/expiry.h"
#include "kvnode/server/api/front.h"
#include "kvnode/server/api/node_service.h"
#include "kvnode/server/api/watch_service.h"
#include "kvnode/server/config/config.h"
#include "kvnode/server/node_files.h"
#include "kvnode/server/node_search.h"
#include "kvnode/server/status/operators.h"

namespace metaring::server {

inline constexpr char kSoftware[] = "kvnode " METARING_VERSION;

// How far the commit path has come, to tell whether it still moves.
struct CommitProgress {
  bool waits = false;  // a write is in progress, and no full disk holds it up
  uint64_t steps = 0;  // grows with each commit and each request that ended
};

// Start and Stop: one caller, who also calls the rest, but for `port`s and `progress`.
class Node {
 public:
  // `clock` outlives it. Nothing is opened yet.
  Node(const Config& config, const Clock& clock);
  ~Node();  // after Stop, or a Start that failed
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // What Start would refuse before it opens anything: certificates, a name that is not theirs,
  // another one's directory.
  Status Check();
  // Listens, then opens the directory if it is a member's, or waits for a cluster. kFormatMismatch,
  // kBusy: the directory is another one's, or in use; kInvalidArgument: certificates; kUnavailable:
  // an address is taken.
  Status Start();
  // Takes no more requests, waits for those in flight, flushes and closes everything.
  void Stop(std::chrono::milliseconds drain);

  // The files of TLS, read again for connections to come. On error nothing changes.
  Status ReloadCertificates();
  // What of a configuration can change in a running node; the daemon sees to the rest.
  void Apply(const Config& config);

  uint16_t client_port() const { return clients_->port(); }
  uint16_t node_port() const { return nodes_->port(); }
  // Of listen.http; 0: it is off, or could not be had.
  uint16_t http_port() const { return operators_->pages().port(); }
  const std::string& name() const { return facts_.name; }
  NodeId id() const { return facts_.node; }
  // Nothing: it waits to be taken into one.
  std::optional<std::string> cluster_id() const;
  Membership& membership() { return membership_; }
  // What of TLS has expired or soon will, as of now. Thread-safe.
  std::vector<ExpiryWarning> expiry_warnings() const;
  CommitProgress progress() const;

 private:
  Status TakeName();
  Status CheckCertificate() const;
  void StartVolumeCache();
  void AddMethods();
  Status Listen();
  std::string ClientAddress() const;
  std::string NodeAddress() const;

  const Config config_;
  const Clock& clock_;
  NodeFacts facts_;
  // Of the data directory, as the start found it: known while the node still opens what it has.
  std::optional<std::string> found_cluster_id_;
  cluster::OwnSettings settings_;      // that other nodes should share
  cluster::OwnSettings all_settings_;  // for admins
  Counters counters_;
  std::atomic<int64_t> expiry_warning_days_{0};
  fiber::Pool fibers_;       // of clients' requests
  fiber::Pool node_fibers_;  // of other nodes' requests, and of what goes on behind an answer
  ReadPool reads_;
  ReadPool admins_;
  KeyspaceTable keyspaces_;
  Grants grants_;
  Membership membership_;
  Readiness readiness_{membership_, clock_};
  ClusterClient cluster_client_{config_, membership_};
  Forwarder forwarder_{cluster_client_, membership_};
  DataCheck data_check_{cluster_client_, membership_, clock_};
  ClusterClient stale_client_{config_, membership_, ClusterClient::Reads::kStale};
  WatchService watches_{config_, membership_, grants_};
  NodeFiles files_{clock_, [this](const client::KeyspaceInfo& keyspace, bool stale,
                                  std::optional<state::CheckpointId> at) {
                     return (stale ? stale_client_ : cluster_client_).OpenKv(keyspace, at);
                   }};
  NodeSearch search_{clock_, cluster_client_, stale_client_};
  std::unique_ptr<VolumeCache> volumes_;
  std::unique_ptr<Front> front_;
  rpc::Dispatcher client_methods_{EncodeRefusal};
  rpc::Dispatcher node_methods_{EncodeRefusal};
  std::unique_ptr<rpc::Server> clients_;
  std::unique_ptr<rpc::Server> nodes_;
  std::unique_ptr<Operators> operators_;
  bool started_ = false;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_NODE_H_
