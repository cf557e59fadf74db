// SPDX-License-Identifier: Apache-2.0
//
// Driver serves the eventual keyspaces of one node. It coordinates requests, stores this node's
// replicas and repairs the others. It has no threads, sockets or timers, so the simulator runs it
// unchanged. The host works in turns:
//
//   for each queued event:  SetMap, Receive, Read, Scan, Write, ...
//   Poll()
//
// All writes of a turn share one transaction and one sync of the log, and all messages to a peer
// share one packet. Poll sends what is not full by then.
#ifndef METARING_KVNODE_EVENTUAL_DRIVER_H_
#define METARING_KVNODE_EVENTUAL_DRIVER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/eventual/host.h"
#include "kvnode/eventual/requests.h"
#include "kvnode/placement/cluster_map.h"
#include "kvnode/state/key_history.h"

namespace metaring::eventual {

// One caller, except for TryGet. Any node coordinates any request. Destroying the driver
// drops the callbacks of requests in flight.
class Driver {
 public:
  // Replays the log. Errors: kCorrupt, kFormatMismatch, kIo.
  static Result<std::unique_ptr<Driver>> Open(const Parts& parts, const Options& options);
  Driver(const Driver&) = delete;
  Driver& operator=(const Driver&) = delete;
  ~Driver();

  // Requests fail with kUnavailable before the first call. The map must be on this node's disk, so
  // that a restart never goes back to an older one. After a disk was replaced, it must be a map
  // that knows the new directory (ClusterNode::directory_since). Older maps are ignored.
  void SetMap(std::shared_ptr<const placement::ClusterMap> map);
  // `from` is authenticated. Packets of removed or unknown nodes are dropped. So are reads that
  // were queued for longer than a request's timeout: serving them would make the next ones late.
  void Receive(NodeId from, ByteView packet, int64_t queued_ms = 0);

  // A get or multi_get: one record for each key, each with Record::versions. A key without a value
  // has Versions::deleted.
  void Read(Target target, std::vector<Bytes> keys, Done<std::vector<state::Record>> done);
  // One page over these slots; none means all, or the one slot of ScanRequest::one_place. Deleted
  // keys are left out. Only the last page can be empty.
  void Scan(Target target, std::vector<SlotId> slots, state::ScanRequest request,
            Done<state::ScanPage> done);
  void Write(WriteRequest request, Done<state::Written> done);
  // The history of an lww keyspace; kUnsupported with siblings. An import answers with its count.
  void History(Target target, state::HistoryRequest request, Done<state::HistoryPage> done);
  void ExportVersions(Target target, state::ExportRequest request, Done<state::ExportPage> done);
  void ImportVersions(Target target, std::vector<state::KeyVersion> versions, Done<size_t> done);
  // Asks every replica for its copy. Replicas that are down are listed as not having answered.
  void Inspect(KeyspaceId keyspace, const Bytes& key, Done<std::vector<ReplicaVersion>> done);
  // Starts a pass, or restarts the running one. KeyspaceStatus::repair has its progress.
  Result<RepairProgress> StartRepair(KeyspaceId keyspace);

  // Ends the turn: commits, sends, completes what became durable and does background work. Returns
  // true if it should be called again without waiting. An error means that the log or the store
  // failed, and the driver must not be used any more.
  Result<bool> Poll();

  // Takes time in proportion to the slots; do not call it for each request.
  DriverStatus status();

  // Thread-safe. Serves a get at level one from the local store, on the caller's thread. Nothing if
  // the level is another, or if the request needs Read for any other reason.
  std::optional<state::Record> TryGet(Target target, ByteView key) const;

 private:
  struct Impl;
  explicit Driver(std::unique_ptr<Impl> impl);

  std::unique_ptr<Impl> impl_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_DRIVER_H_
