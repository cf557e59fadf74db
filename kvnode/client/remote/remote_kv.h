// SPDX-License-Identifier: Apache-2.0
//
// RemoteKv: one keyspace of a cluster over the network; with a callback, or waiting for it as a
// fiber or a thread. Each operation is one request to the node that leads its slot (Router), but
// for those that read several slots: they ask all their leaders (SlotReads). A transaction goes to
// the leader of its first key, which asks those of its other slots.
//
// How an operation ends: retry.h. A write without a request id of its caller's gets one of the
// client's, so that it is retried when its reply was lost, and applied once; kUnknownOutcome is
// what then could not be found out.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_KV_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_KV_H_

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/client/encoded_kv.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/remote/remote_call.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/client/wire/wire.h"

namespace metaring::client {

using state::CheckpointId;

class EventualKv;

// Thread-safe. Its cluster outlives it.
class RemoteKv : public EncodedKv {
 public:
  template <typename T>
  using Callback = std::function<void(Result<T>)>;
  using MaybeRecord = std::optional<Record>;
  using TimePoint = RemoteCall::TimePoint;
  // To cancel with; may be null when the operation ended at once.
  using Handle = std::shared_ptr<fiber::Cancellable>;

  // Requests end as kStale once the name of `keyspace` means one of another id. `at`: as it was at
  // that checkpoint (RemoteAdmin): reads are kNotFound when that is over, writes kReadOnly.
  RemoteKv(RemoteCluster& cluster, KeyspaceInfo keyspace,
           std::optional<CheckpointId> at = std::nullopt);

  // These call back once: on an IO thread, where nothing may block; or before they return, when
  // nothing had to be sent.
  Handle Get(Bytes key, TimePoint deadline, Callback<MaybeRecord> done);
  Handle MultiGet(std::vector<Bytes> keys, TimePoint deadline,
                  Callback<std::vector<MaybeRecord>> done);
  Handle Scan(ScanRequest request, TimePoint deadline, Callback<ScanPage> done);
  Handle Put(Bytes key, state::Encoded value, const std::optional<RequestId>& request_id,
             TimePoint deadline, Callback<uint64_t> done);
  Handle Delete(Bytes key, const std::optional<RequestId>& request_id, TimePoint deadline,
                Callback<bool> done);
  Handle Transact(Transaction transaction, TimePoint deadline, Callback<TransactReply> done);
  Handle PutExpiring(Bytes key, state::Encoded value, int64_t ttl_ms, TimePoint deadline,
                     Callback<uint64_t> done);
  // `level` applies to an eventual keyspace; nothing: the client's, or else the keyspace's.
  Handle History(HistoryRequest request, std::optional<Consistency> level, TimePoint deadline,
                 Callback<HistoryPage> done);

  // The same, waiting, until the deadline that the cluster's options have.
  Result<MaybeRecord> Get(ByteView key) override;
  Result<std::vector<MaybeRecord>> MultiGet(std::span<const Bytes> keys) override;
  Result<ScanPage> Scan(const ScanRequest& request) override;
  Result<uint64_t> Put(ByteView key, state::Encoded value,
                       const std::optional<RequestId>& request_id) override;
  Result<bool> Delete(ByteView key, const std::optional<RequestId>& request_id) override;
  Result<TransactReply> Transact(const Transaction& transaction) override;
  Result<uint64_t> PutExpiring(ByteView key, state::Encoded&& value, int64_t ttl_ms) override;
  Result<HistoryPage> History(const HistoryRequest& request) override;
  // In an eventual keyspace, the default level is all for an export and quorum for an import.
  Result<state::ExportPage> ExportVersions(const state::ExportRequest& request) override;
  Status ImportVersions(std::vector<KeyVersion>&& versions) override;
  // Waits for the cluster map, at most as long as one fetch of it takes, while there is none.
  KeySlots slots() override;

  // The same as Scan, of what lies in one slot alone: for who reads everything and need not have it
  // in the order of keys. A cursor is good for the same slot, and behind any key K it is K '\0'.
  Result<ScanPage> ScanSlot(SlotId slot, const ScanRequest& request,
                            std::optional<Consistency> level = std::nullopt);

  // Call it before any other method.
  void DisableReadCache() { cache_ = std::make_shared<ReadCache>(ReadCacheOptions(), clock_); }

  std::optional<CheckpointId> checkpoint() const { return at_; }
  RemoteCluster& cluster() { return cluster_; }
  // What serves the calls above if the keyspace is eventual; else null.
  const std::shared_ptr<EventualKv>& eventual() const { return eventual_; }

 private:
  class LeadersKv;

  RemoteKv(RemoteCluster& cluster, KeyspaceInfo keyspace, std::optional<CheckpointId> at,
           std::optional<ReadMode> read_mode);

  wire::Target Target() const;
  wire::Target AtLevel(wire::Target target, std::optional<Consistency> level,
                       Consistency fallback) const;
  // kUnsupported if the cluster is known to be too old for `feature`.
  Status CheckVersion2(const char* feature) const;
  Route RouteOf(ByteView key, bool reads) const;
  bool AreInOneSlot(const std::vector<Bytes>& keys) const;
  template <typename T, typename MethodOf, typename Convert>
  Handle Write(const MethodOf& method, typename MethodOf::Request request, Route route,
               const std::optional<RequestId>& given, TimePoint deadline, Convert convert,
               std::vector<Bytes> changed, Callback<T> done);

  RemoteCluster& cluster_;
  const KeyspaceInfo keyspace_;
  const std::optional<CheckpointId> at_;
  const wire::Target target_of_reads_;
  const SystemClock clock_;
  // Shared with the calls in flight.
  std::shared_ptr<ReadCache> cache_;
  const std::shared_ptr<EventualKv> eventual_;
  std::unique_ptr<Kv> leaders_;  // KeySlots::leaders; set by the constructor
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_KV_H_
