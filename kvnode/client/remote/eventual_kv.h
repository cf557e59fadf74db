// SPDX-License-Identifier: Apache-2.0
//
// EventualKv is one eventual keyspace of a cluster. A request goes to the first reachable replica
// of its slot, which coordinates it. RemoteKv passes its calls here with default options; callers
// that need a level, a session or a context use this class directly.
//
// Callbacks and handles work as in RemoteKv.
#ifndef METARING_KVNODE_CLIENT_REMOTE_EVENTUAL_KV_H_
#define METARING_KVNODE_CLIENT_REMOTE_EVENTUAL_KV_H_

#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/client/eventual/read_session.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/kv.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/state/codec.h"
#include "kvnode/state/versions.h"

namespace metaring::client {

class HedgedReads;

struct EventualOptions {
  // Nothing: that of RemoteOptions, or else the keyspace's default.
  std::optional<Consistency> level = std::nullopt;
  std::shared_ptr<ReadSession> session = nullptr;
};

// Thread-safe. Its cluster outlives it.
class EventualKv : public std::enable_shared_from_this<EventualKv> {
 public:
  template <typename T>
  using Callback = std::function<void(Result<T>)>;
  using MaybeRecord = std::optional<Record>;
  using TimePoint = RemoteCall::TimePoint;
  using Handle = std::shared_ptr<fiber::Cancellable>;

  EventualKv(RemoteCluster& cluster, KeyspaceInfo keyspace);

  // A key without a value gives nothing.
  Handle Get(Bytes key, const EventualOptions& options, TimePoint deadline,
             Callback<MaybeRecord> done);
  Handle MultiGet(std::vector<Bytes> keys, const EventualOptions& options, TimePoint deadline,
                  Callback<std::vector<MaybeRecord>> done);
  // In a session that has seen anything, it reads all replicas. If some are down and the session
  // has not written at level one, it reads a quorum.
  Handle Scan(ScanRequest request, const EventualOptions& options, TimePoint deadline,
              Callback<ScanPage> done);

  // With siblings, the value replaces those that `context` was read with and joins the others.
  Handle Put(Bytes key, state::Encoded value, Bytes context, const EventualOptions& options,
             TimePoint deadline, Callback<state::Written> done);
  // With siblings and an empty context, it deletes the values that a read at its level finds.
  Handle Delete(Bytes key, Bytes context, const EventualOptions& options, TimePoint deadline,
                Callback<state::Written> done);

  const KeyspaceInfo& keyspace() const { return keyspace_; }
  bool has_siblings() const { return keyspace_.options.conflict == placement::Conflict::kSiblings; }

 private:
  Consistency LevelOf(const EventualOptions& options) const;
  wire::Target TargetAt(Consistency level) const;
  Route RouteOf(ByteView key) const;

  // These return tombstones too, and ignore sessions.
  Handle GetAt(Bytes key, Consistency level, TimePoint deadline, Callback<MaybeRecord> done);
  Handle MultiGetAt(std::vector<Bytes> keys, Consistency level, TimePoint deadline,
                    Callback<std::vector<MaybeRecord>> done);
  Handle ScanAt(ScanRequest request, Consistency level, TimePoint deadline,
                Callback<ScanPage> done);
  // GetAt, in the session if there is one.
  Handle Read(Bytes key, const EventualOptions& options, TimePoint deadline,
              Callback<MaybeRecord> done);

  Handle SendDelete(Bytes key, Bytes context, const EventualOptions& options, TimePoint deadline,
                    Callback<state::Written> done);
  template <typename MethodOf>
  Handle Write(const MethodOf& method, typename MethodOf::Request request, Bytes&& context,
               const EventualOptions& options, TimePoint deadline, Callback<state::Written> done);
  Handle ReadClock(const Route& route, TimePoint deadline, Callback<bool> done);

  RemoteCluster& cluster_;
  const KeyspaceInfo keyspace_;
  const SystemClock clock_;
  ReadCache cache_;  // by level and key: a read at one must not answer a later read at quorum
  const std::shared_ptr<HedgedReads> gets_;
  const std::shared_ptr<HedgedReads> multi_gets_;
  const std::shared_ptr<HedgedReads> scans_;
};

// For callers that want only what a write to a strong keyspace returns.
EventualKv::Callback<state::Written> StampTo(EventualKv::Callback<uint64_t> done);
EventualKv::Callback<state::Written> ExistedTo(EventualKv::Callback<bool> done);

// kInvalidArgument unless it is "one", "quorum" or "all".
Result<Consistency> ParseConsistency(std::string_view text);
// kInvalidArgument for `what` ("a session") on a strong keyspace.
Error NeedsEventual(std::string_view keyspace, std::string_view what);

// The values of a record, decoded, newest first. Equal values appear once, because a retried write
// can leave two copies.
Result<std::vector<Bytes>> DistinctValues(const Record& record);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_EVENTUAL_KV_H_
