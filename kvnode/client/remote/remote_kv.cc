// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_kv.h"

#include <fmt/format.h>

#include <Versions.tcc>
#include <algorithm>
#include <history_types.tcc>
#include <utility>

#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/eventual_kv.h"
#include "kvnode/client/remote/slot_multi_get.h"
#include "kvnode/client/remote/slot_scan.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/client/wire/wire_history.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::client {
namespace {

using MaybeRecord = RemoteKv::MaybeRecord;

Result<TransactReply> CheckedReply(wire::TransactReply&& reply, size_t compares, size_t reads) {
  ASSIGN_OR_RETURN(TransactReply checked, FromWire(std::move(reply)));
  if (checked.succeeded) return checked;
  if (checked.failed_compare >= compares)
    return Nonsense("the index of the failed compare is out of range");
  if (checked.reads.size() != reads)
    return Nonsense("the number of reads differs from the request");
  return checked;
}

// Of those that have keys of the transaction; nothing: there is none.
const Bytes* FirstKey(const Transaction& transaction) {
  if (!transaction.compares.empty()) return &transaction.compares.front().key;
  if (!transaction.then_ops.empty()) return &transaction.then_ops.front().key;
  if (!transaction.else_reads.empty()) return &transaction.else_reads.front();
  return nullptr;
}

}  // namespace

// Its reads give up soon, because a client with stale reads must not hang without a majority.
class RemoteKv::LeadersKv final : public RemoteKv {
 public:
  LeadersKv(RemoteCluster& cluster, const KeyspaceInfo& keyspace)
      : RemoteKv(cluster, keyspace, std::nullopt, ReadMode::kReadIndex) {}

  using RemoteKv::Get;
  using RemoteKv::MultiGet;
  using RemoteKv::Scan;

  // A multi_get bypasses the read cache.
  Result<MaybeRecord> Get(ByteView key) override {
    ASSIGN_OR_RETURN(auto records, MultiGet(std::vector{Bytes(key)}));
    return std::move(records.front());
  }
  Result<std::vector<MaybeRecord>> MultiGet(std::span<const Bytes> keys) override {
    return Await<std::vector<MaybeRecord>>(cluster_.nodes(), [&](auto done) {
      return MultiGet(std::vector<Bytes>(keys.begin(), keys.end()), Deadline(), std::move(done));
    });
  }
  Result<ScanPage> Scan(const ScanRequest& request) override {
    return Await<ScanPage>(cluster_.nodes(),
                           [&](auto done) { return Scan(request, Deadline(), std::move(done)); });
  }

 private:
  TimePoint Deadline() const {
    constexpr std::chrono::seconds kWaitMax{3};  // longer than a failover
    return std::min(cluster_.DefaultDeadline(), std::chrono::steady_clock::now() + kWaitMax);
  }
};

RemoteKv::RemoteKv(RemoteCluster& cluster, KeyspaceInfo keyspace, std::optional<CheckpointId> at)
    : RemoteKv(cluster, std::move(keyspace), at, cluster.options().read_mode) {
  if (cluster.options().read_mode != ReadMode::kStale || at || eventual_) return;
  leaders_ = std::make_unique<DecodingKv>(std::make_unique<LeadersKv>(cluster, keyspace_),
                                          keyspace_.options);
}

RemoteKv::RemoteKv(RemoteCluster& cluster, KeyspaceInfo keyspace, std::optional<CheckpointId> at,
                   std::optional<ReadMode> read_mode)
    : cluster_(cluster),
      keyspace_(std::move(keyspace)),
      at_(at),
      target_of_reads_(ToWire(
          RequestTarget{keyspace_.name, keyspace_.id, kRequestDeadlineDefault, read_mode, at_})),
      cache_(std::make_shared<ReadCache>(cluster.options().read_cache, clock_)),
      eventual_(keyspace_.options.IsEventual() ? std::make_shared<EventualKv>(cluster, keyspace_)
                                               : nullptr) {}

wire::Target RemoteKv::Target() const {
  return ToWire(RequestTarget{keyspace_.name, keyspace_.id, kRequestDeadlineDefault});
}

Route RemoteKv::RouteOf(ByteView key, bool reads) const {
  Router& router = cluster_.router();
  const bool stale = reads && cluster_.options().SpreadsReads() &&
                     target_of_reads_.read_mode == wire::ReadMode::STALE;
  return {.router = &router, .place = router.PlaceOf(keyspace_, key), .any_replica = stale};
}

bool RemoteKv::AreInOneSlot(const std::vector<Bytes>& keys) const {
  if (keys.size() <= 1 || keyspace_.options.placement == Placement::kWhole) return true;
  const auto routes = cluster_.router().routes();
  // A node that has all slots may get others beside it before it is asked.
  if (routes == nullptr || routes->IsOfOneNode()) return false;
  const SlotId slot = routes->ring.SlotOf(keyspace_, keys.front());
  return std::all_of(keys.begin(), keys.end(),
                     [&](const Bytes& key) { return routes->ring.SlotOf(keyspace_, key) == slot; });
}

// --- reads ---------------------------------------------------------------------------------------

RemoteKv::Handle RemoteKv::Get(Bytes key, TimePoint deadline, Callback<MaybeRecord> done) {
  if (eventual_) return eventual_->Get(std::move(key), {}, deadline, std::move(done));
  if (std::optional<MaybeRecord> known = cache_->Find(key)) {
    done(*std::move(known));
    return nullptr;
  }
  Route route = RouteOf(key, true);
  const ReadCache::Ticket ticket = cache_->Begin(key);
  Bytes kept = cache_->enabled() ? key : Bytes();
  wire::GetRequest request;
  request.__set_target(target_of_reads_);
  request.key = std::move(key);
  request.__isset.key = true;
  return BeginCall(
      cluster_.nodes(), kGet, std::move(request), Repeatable::kAlways, deadline,
      [](wire::GetReply&& reply) { return FromWire(std::move(reply)); },
      [cache = cache_, ticket, key = std::move(kept),
       done = std::move(done)](Result<MaybeRecord>&& outcome) {
        if (outcome && (!*outcome || (*outcome)->expires_at_ms == 0))
          cache->Keep(ticket, key, *outcome);
        done(std::move(outcome));
      },
      route);
}

RemoteKv::Handle RemoteKv::MultiGet(std::vector<Bytes> keys, TimePoint deadline,
                                    Callback<std::vector<MaybeRecord>> done) {
  if (eventual_) return eventual_->MultiGet(std::move(keys), {}, deadline, std::move(done));
  if (!AreInOneSlot(keys)) {
    // No node would see that there are so many.
    if (keys.size() > state::kMultiGetKeysMax) {
      done(Fail(ErrorCode::kInvalidArgument, fmt::format("keys has {} elements; the limit is {}",
                                                         keys.size(), state::kMultiGetKeysMax)));
      return nullptr;
    }
    const auto reads = std::make_shared<SlotMultiGet>(cluster_, keyspace_, target_of_reads_,
                                                      std::move(keys), deadline, std::move(done));
    reads->Start();
    return reads;
  }
  const size_t count = keys.size();
  Route route = RouteOf(keys.empty() ? ByteView() : ByteView(keys.front()), true);
  wire::MultiGetRequest request;
  request.__set_target(target_of_reads_);
  request.keys = std::move(keys);
  request.__isset.keys = true;
  return BeginCall(
      cluster_.nodes(), kMultiGet, std::move(request), Repeatable::kAlways, deadline,
      [count](wire::MultiGetReply&& reply) { return RecordsOf(count, std::move(reply)); },
      std::move(done), route);
}

RemoteKv::Handle RemoteKv::Scan(ScanRequest request, TimePoint deadline, Callback<ScanPage> done) {
  if (eventual_) return eventual_->Scan(std::move(request), {}, deadline, std::move(done));
  Route route = RouteOf(request.begin, true);
  Result<ScanStep> step = NextStep(request, route.place.has_value());
  if (!step) {
    done(Fail(std::move(step).error()));
    return nullptr;
  }
  // Also where one node has all by the map that is known: another map may come meanwhile, and then
  // no node has them.
  if (!IsInOneSlot(keyspace_)) {
    if (request.limit == 0 || request.limit > state::kScanLimitMax) {
      done(Fail(ErrorCode::kInvalidArgument,
                fmt::format("limit must be from 1 to {}", state::kScanLimitMax)));
      return nullptr;
    }
    const auto reads = std::make_shared<SlotScan>(cluster_, keyspace_, target_of_reads_,
                                                  std::move(request), deadline, std::move(done));
    reads->Start();
    return reads;
  }
  wire::ScanRequest asked = ToWire(step->request);
  asked.__set_target(target_of_reads_);
  return BeginCall(
      cluster_.nodes(), kScan, std::move(asked), Repeatable::kAlways, deadline,
      [step = *std::move(step)](wire::ScanReply&& reply) -> Result<ScanPage> {
        ASSIGN_OR_RETURN(ScanPage page, PageFor(step, std::move(reply)));
        return PageOfOne(step, std::move(page));
      },
      std::move(done), route);
}

// --- writes --------------------------------------------------------------------------------------

template <typename T, typename MethodOf, typename Convert>
RemoteKv::Handle RemoteKv::Write(const MethodOf& method, typename MethodOf::Request request,
                                 Route route, const std::optional<RequestId>& given,
                                 TimePoint deadline, Convert convert, std::vector<Bytes> changed,
                                 Callback<T> done) {
  if (at_) {
    done(Fail(ErrorCode::kReadOnly,
              state::IsSnapshot(*at_) ? "a snapshot is read-only" : "a checkpoint is read-only"));
    return nullptr;
  }
  RequestIds& ids = cluster_.request_ids();
  RequestId id;
  if (given) {
    id = *given;
  } else if (Result<RequestId> made = ids.Begin()) {
    id = *made;
  } else {
    done(Fail(std::move(made).error()));
    return nullptr;
  }
  request.__set_target(Target());
  request.__set_request_id(ToWire(id));
  return BeginCall(
      cluster_.nodes(), method, std::move(request), Repeatable::kUnderOneId, deadline,
      std::move(convert),
      [&ids, own_id = !given, id, cache = cache_, changed = std::move(changed),
       done = std::move(done)](Result<T> outcome) {
        if (own_id) ids.End(id);
        for (const Bytes& key : changed) cache->Drop(key);
        done(std::move(outcome));
      },
      route);
}

RemoteKv::Handle RemoteKv::Put(Bytes key, state::Encoded value,
                               const std::optional<RequestId>& request_id, TimePoint deadline,
                               Callback<uint64_t> done) {
  if (eventual_) {
    return eventual_->Put(std::move(key), std::move(value), {}, {}, deadline,
                          StampTo(std::move(done)));
  }
  std::vector<Bytes> changed;
  if (cache_->enabled()) changed.push_back(key);
  Route route = RouteOf(key, false);
  wire::PutRequest request;
  request.key = std::move(key);
  request.__isset.key = true;
  SetValue(request, std::move(value));
  return Write<uint64_t>(
      kPut, std::move(request), route, request_id, deadline,
      [](const wire::PutReply& reply) -> Result<uint64_t> {
        if (reply.version <= 0) return Nonsense("the version is missing");
        return static_cast<uint64_t>(reply.version);
      },
      std::move(changed), std::move(done));
}

RemoteKv::Handle RemoteKv::Delete(Bytes key, const std::optional<RequestId>& request_id,
                                  TimePoint deadline, Callback<bool> done) {
  if (eventual_)
    return eventual_->Delete(std::move(key), {}, {}, deadline, ExistedTo(std::move(done)));
  std::vector<Bytes> changed;
  if (cache_->enabled()) changed.push_back(key);
  Route route = RouteOf(key, false);
  wire::DeleteRequest request;
  request.key = std::move(key);
  request.__isset.key = true;
  return Write<bool>(
      kDelete, std::move(request), route, request_id, deadline,
      [](const wire::DeleteReply& reply) -> Result<bool> { return reply.existed; },
      std::move(changed), std::move(done));
}

RemoteKv::Handle RemoteKv::Transact(Transaction transaction, TimePoint deadline,
                                    Callback<TransactReply> done) {
  if (eventual_) {
    done(Fail(NeedsStrong(keyspace_.name, "transactions")));
    return nullptr;
  }
  if (std::ranges::any_of(transaction.then_ops, [](const Op& op) { return op.ttl_ms != 0; })) {
    if (Status known = CheckVersion2("a TTL"); !known) {
      done(Fail(std::move(known).error()));
      return nullptr;
    }
  }
  std::vector<Bytes> changed;
  if (cache_->enabled()) {
    for (const Op& op : transaction.then_ops) changed.push_back(op.key);
  }
  const Bytes* const first = FirstKey(transaction);
  Route route = RouteOf(first != nullptr ? ByteView(*first) : ByteView(), false);
  const std::optional<RequestId> given = transaction.request_id;
  const size_t compares = transaction.compares.size();
  const size_t reads = transaction.else_reads.size();
  return Write<TransactReply>(
      kTransact, ToWire(std::move(transaction)), route, given, deadline,
      [compares, reads](wire::TransactReply&& reply) {
        return CheckedReply(std::move(reply), compares, reads);
      },
      std::move(changed), std::move(done));
}

// --- TTLs and history ----------------------------------------------------------------------------

// A node that knows the method checks the cluster version itself. An older one would only say that
// the method is unknown.
Status RemoteKv::CheckVersion2(const char* feature) const {
  const std::optional<NodeHello> hello = cluster_.nodes().hello();
  if (!hello || hello->cluster_version_max >= placement::kClusterVersion2) return {};
  const auto routes = cluster_.router().routes();
  if (routes != nullptr && routes->map.version >= placement::kClusterVersion2) return {};
  return Fail(ErrorCode::kUnsupported,
              fmt::format("{} needs cluster version 2, which this node does not support; upgrade "
                          "all nodes, then run `kvctl cluster upgrade`",
                          feature));
}

wire::Target RemoteKv::AtLevel(wire::Target target, std::optional<Consistency> level,
                               Consistency fallback) const {
  const Consistency chosen = level.value_or(cluster_.options().consistency.value_or(fallback));
  if (eventual_) target.__set_consistency(static_cast<wire::Consistency::type>(chosen));
  return target;
}

RemoteKv::Handle RemoteKv::PutExpiring(Bytes key, state::Encoded value, int64_t ttl_ms,
                                       TimePoint deadline, Callback<uint64_t> done) {
  Status usable =
      eventual_ ? Status(Fail(NeedsStrong(keyspace_.name, "TTLs"))) : state::ValidateTtl(ttl_ms);
  if (usable) usable = CheckVersion2("a TTL");
  if (!usable) {
    done(Fail(std::move(usable).error()));
    return nullptr;
  }
  std::vector<Bytes> changed;
  if (cache_->enabled()) changed.push_back(key);
  const Route route = RouteOf(key, false);
  wire::PutExpiringRequest request;
  request.key = std::move(key);
  request.value = std::move(value.value);
  request.__isset.key = true;
  request.__isset.value = true;
  request.__set_codec(static_cast<wire::Codec::type>(value.codec));
  request.__set_ttl_ms(ttl_ms);
  return Write<uint64_t>(
      kPutExpiring, std::move(request), route, std::nullopt, deadline,
      [](const wire::PutExpiringReply& reply) -> Result<uint64_t> {
        if (reply.version <= 0) return Nonsense("the version is missing");
        return static_cast<uint64_t>(reply.version);
      },
      std::move(changed), std::move(done));
}

RemoteKv::Handle RemoteKv::History(HistoryRequest request, std::optional<Consistency> level,
                                   TimePoint deadline, Callback<HistoryPage> done) {
  if (Status known = CheckVersion2("reading history"); !known) {
    done(Fail(std::move(known).error()));
    return nullptr;
  }
  const Route route = RouteOf(request.key, true);
  wire::HistoryRequest asked = ToWire(std::move(request));
  asked.__set_target(AtLevel(target_of_reads_, level, keyspace_.options.consistency));
  return BeginCall(
      cluster_.nodes(), kHistory, std::move(asked), Repeatable::kAlways, deadline,
      [](wire::HistoryReply&& reply) { return FromWire(std::move(reply)); }, std::move(done),
      route);
}

Result<uint64_t> RemoteKv::PutExpiring(ByteView key, state::Encoded&& value, int64_t ttl_ms) {
  return Await<uint64_t>(cluster_.nodes(), [&](auto done) {
    return PutExpiring(Bytes(key), std::move(value), ttl_ms, cluster_.DefaultDeadline(),
                       std::move(done));
  });
}

Result<HistoryPage> RemoteKv::History(const HistoryRequest& request) {
  return Await<HistoryPage>(cluster_.nodes(), [&](auto done) {
    return History(request, std::nullopt, cluster_.DefaultDeadline(), std::move(done));
  });
}

Result<state::ExportPage> RemoteKv::ExportVersions(const state::ExportRequest& request) {
  RETURN_IF_ERROR(CheckVersion2("reading history"));
  Route route;
  route.router = &cluster_.router();
  if (cluster_.router().routes() != nullptr) route.place = PlaceIn(keyspace_, SlotId(request.slot));
  wire::HistoryExportRequest asked = ToWire(request);
  asked.__set_target(AtLevel(target_of_reads_, std::nullopt, Consistency::kAll));
  return Await<state::ExportPage>(cluster_.nodes(), [&](auto done) {
    return BeginCall(
        cluster_.nodes(), kHistoryExport, std::move(asked), Repeatable::kAlways,
        cluster_.DefaultDeadline(),
        [](wire::HistoryExportReply&& reply) { return FromWire(std::move(reply)); },
        std::move(done), route);
  });
}

Status RemoteKv::ImportVersions(std::vector<KeyVersion>&& versions) {
  RETURN_IF_ERROR(CheckVersion2("restoring history or TTLs"));
  if (versions.empty()) return {};
  const Route route = RouteOf(versions.front().key, false);
  wire::HistoryImportRequest asked;
  asked.__set_target(AtLevel(Target(), std::nullopt, Consistency::kQuorum));
  asked.versions = ToWire(std::move(versions));
  asked.__isset.versions = true;
  const Result<bool> imported = Await<bool>(cluster_.nodes(), [&](auto done) {
    return BeginCall(
        cluster_.nodes(), kHistoryImport, std::move(asked), Repeatable::kAlways,
        cluster_.DefaultDeadline(),
        [](const wire::HistoryImportReply& /*reply*/) { return Result<bool>(true); },
        std::move(done), route);
  });
  if (!imported) return Fail(imported.error());
  return {};
}

// --- waiting -------------------------------------------------------------------------------------

Result<MaybeRecord> RemoteKv::Get(ByteView key) {
  return Await<MaybeRecord>(cluster_.nodes(), [&](auto done) {
    return Get(Bytes(key), cluster_.DefaultDeadline(), std::move(done));
  });
}

Result<std::vector<MaybeRecord>> RemoteKv::MultiGet(std::span<const Bytes> keys) {
  return Await<std::vector<MaybeRecord>>(cluster_.nodes(), [&](auto done) {
    return MultiGet(std::vector<Bytes>(keys.begin(), keys.end()), cluster_.DefaultDeadline(),
                    std::move(done));
  });
}

Result<ScanPage> RemoteKv::Scan(const ScanRequest& request) {
  return Await<ScanPage>(cluster_.nodes(), [&](auto done) {
    return Scan(request, cluster_.DefaultDeadline(), std::move(done));
  });
}

Result<ScanPage> RemoteKv::ScanSlot(SlotId slot, const ScanRequest& request,
                                    std::optional<Consistency> level) {
  Route route;
  route.router = &cluster_.router();
  if (cluster_.router().routes() != nullptr) {
    route.place = PlaceIn(keyspace_, slot);
  }
  wire::ScanRequest asked = ToWire(request);
  asked.__set_target(target_of_reads_);
  if (level) asked.target.__set_consistency(static_cast<wire::Consistency::type>(*level));
  asked.__set_slots({slot.value()});
  return Await<ScanPage>(cluster_.nodes(), [&](auto done) {
    return BeginCall(
        cluster_.nodes(), kScan, std::move(asked), Repeatable::kAlways, cluster_.DefaultDeadline(),
        [step = ScanStep{request, false, std::nullopt, std::nullopt}](wire::ScanReply&& reply) {
          return PageFor(step, std::move(reply));
        },
        std::move(done), route);
  });
}

Result<uint64_t> RemoteKv::Put(ByteView key, state::Encoded value,
                               const std::optional<RequestId>& request_id) {
  return Await<uint64_t>(cluster_.nodes(), [&](auto done) {
    return Put(Bytes(key), std::move(value), request_id, cluster_.DefaultDeadline(),
               std::move(done));
  });
}

Result<bool> RemoteKv::Delete(ByteView key, const std::optional<RequestId>& request_id) {
  return Await<bool>(cluster_.nodes(), [&](auto done) {
    return Delete(Bytes(key), request_id, cluster_.DefaultDeadline(), std::move(done));
  });
}

Result<TransactReply> RemoteKv::Transact(const Transaction& transaction) {
  return Await<TransactReply>(cluster_.nodes(), [&](auto done) {
    return Transact(transaction, cluster_.DefaultDeadline(), std::move(done));
  });
}

KeySlots RemoteKv::slots() {
  if (keyspace_.options.placement == Placement::kWhole) return {.leaders = leaders_.get()};
  if (!cluster_.router().epoch()) {
    (void)Await<bool>(cluster_.nodes(), [this](const auto& done) {
      cluster_.maps().WhenKnown([done] { done(true); });
    });
  }
  const auto routes = cluster_.router().routes();
  if (routes == nullptr) return {.count = 0, .leaders = leaders_.get()};
  return {.count = routes->ring.ring_size(),
          .keyspace = keyspace_,
          .few_nodes = routes->ring.node_count() <= 2 * keyspace_.options.replicas,
          .leaders = leaders_.get()};
}

}  // namespace metaring::client
