// SPDX-License-Identifier: Apache-2.0
//
// RemoteCluster: a cluster over the network, as one client sees it: its keyspaces (RemoteKv) and
// what its admins ask. What is in a keyspace is asked of the node that leads its slot (Router),
// everything else of any node; deadlines are the whole request's, retries included.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_CLUSTER_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_CLUSTER_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "kvnode/base/result.h"
#include "kvnode/client/eventual/write_clock.h"
#include "kvnode/client/remote/map_fetcher.h"
#include "kvnode/client/remote/node_set.h"
#include "kvnode/client/remote/read_cache.h"
#include "kvnode/client/remote/remote_call.h"
#include "kvnode/client/remote/request_ids.h"
#include "kvnode/client/remote/router.h"
#include "kvnode/client/wire/wire.h"

namespace metaring::client {

struct RemoteOptions {
  NodeSetOptions nodes;
  std::chrono::milliseconds deadline{30'000};  // of a call that names none
  ReadCacheOptions read_cache;                 // of each keyspace; off unless told otherwise
  // Of all reads; nothing: as the nodes are set. Stale reads are spread over the replicas.
  std::optional<ReadMode> read_mode = std::nullopt;
  // Stale reads of a slot stay with one replica while it answers, so that they do not go back in
  // time.
  bool sticky_stale_reads = false;
  // Of requests to eventual keyspaces that name no level; nothing: the keyspace's default.
  std::optional<placement::Consistency> consistency = std::nullopt;

  bool SpreadsReads() const { return read_mode == ReadMode::kStale && !sticky_stale_reads; }
};

// Thread-safe. Outlives what was opened of it.
class RemoteCluster {
 public:
  using TimePoint = RemoteCall::TimePoint;

  // Connects when something is asked. kInvalidArgument for options and certificates.
  static Result<std::unique_ptr<RemoteCluster>> Open(const RemoteOptions& options);

  // Connects now, to report wrong addresses or certificates early. kUnavailable: no node answers.
  // kFormatMismatch: it is not a node, is in another cluster, or the seeds disagree (seed_check.h).
  Result<NodeHello> Connect(std::chrono::milliseconds deadline);

  NodeSet& nodes() { return *nodes_; }
  Router& router() { return router_; }
  MapFetcher& maps() { return maps_; }
  RequestIds& request_ids() { return request_ids_; }
  WriteClock& write_clock() { return write_clock_; }
  const RemoteOptions& options() const { return options_; }
  // For a call that names none; not after the deadline of the task that it is made in.
  TimePoint DefaultDeadline() const;
  // How long such a call may take: at first as the options have it.
  std::chrono::milliseconds deadline() const { return std::chrono::milliseconds(deadline_ms_); }
  void SetDeadline(std::chrono::milliseconds deadline) { deadline_ms_ = deadline.count(); }
  // Calls that name no deadline have none from now on: they are tried until they are answered or
  // cancelled, or EndBy; deadline() is then of each attempt. A write that may be
  // done is given up after kRetryWritesMax all the same.
  void Persist() { nodes_->SetAttemptMax(deadline()); }
  // No call lasts longer than this, from now on, whatever its deadline: nobody waits any more.
  void EndBy(TimePoint latest) { nodes_->EndBy(latest); }

 private:
  RemoteCluster(const RemoteOptions& options, std::unique_ptr<NodeSet> nodes, uint64_t seed)
      : options_(options),
        deadline_ms_(options.deadline.count()),
        request_ids_(seed),
        router_(*nodes, [this] { maps_.Want(); }),
        nodes_(std::move(nodes)) {
    maps_.Serve(*nodes_, router_);
  }

  const RemoteOptions options_;
  std::atomic<int64_t> deadline_ms_;
  RequestIds request_ids_;
  WriteClock write_clock_;
  MapFetcher maps_;
  Router router_;
  const std::unique_ptr<NodeSet> nodes_;  // the last: its end calls back
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_CLUSTER_H_
