// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/lease_session.h"

#include <fmt/format.h>

#include <Leases.tcc>
#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
#include <iterator>
#include <lease_types.tcc>
#include <random>
#include <type_traits>
#include <utility>
#include <vector>

#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/claimed_kv.h"
#include "kvnode/client/remote/lease_link.h"
#include "kvnode/client/remote/remote_kv.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/scan_pages.h"
#include "kvnode/client/staging.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::client {
namespace {

constexpr uint32_t kEvictionsAtATime = 64;

class LeaseSession final : public LeaseKv {
 public:
  LeaseSession(RemoteCluster& cluster, const KeyspaceInfo& keyspace, uint32_t ring_size,
               std::shared_ptr<LeaseLink> link)
      : cluster_(cluster),
        keyspace_(keyspace),
        ring_size_(ring_size),
        plain_(cluster, keyspace),
        link_(std::move(link)) {}
  ~LeaseSession() override { link_->Close(); }
  LeaseSession(const LeaseSession&) = delete;
  LeaseSession& operator=(const LeaseSession&) = delete;
  LeaseSession(LeaseSession&&) = delete;
  LeaseSession& operator=(LeaseSession&&) = delete;

  Result<std::optional<Record>> Get(ByteView key) override {
    LeaseUse none;
    return Get(key, none);
  }
  Result<std::vector<std::optional<Record>>> MultiGet(std::span<const Bytes> keys) override {
    LeaseUse none;
    return MultiGet(keys, none);
  }
  Result<ScanPage> Scan(const ScanRequest& request) override {
    LeaseUse none;
    return Scan(request, none);
  }
  Result<TransactReply> Transact(const Transaction& transaction) override {
    LeaseUse none;
    return Transact(transaction, none);
  }
  Result<uint64_t> Put(ByteView key, ByteView value) override {
    return WriteOne<uint64_t>(key, [&](Kv& kv) { return kv.Put(key, value); });
  }
  Result<bool> Delete(ByteView key) override {
    return WriteOne<bool>(key, [&](Kv& kv) { return kv.Delete(key); });
  }
  KeySlots slots() override {
    KeySlots known = plain_.slots();
    const auto routes = cluster_.router().routes();
    if (routes != nullptr && routes->map.version >= placement::kClusterVersion3) {
      known.staging = pace_.LimitsAt(std::chrono::steady_clock::now());
    }
    return known;
  }

  Result<std::optional<Record>> Get(ByteView key, LeaseUse& use) override {
    return Run<std::optional<Record>>(key, use, [&](Kv& kv) { return kv.Get(key); });
  }
  Result<std::vector<std::optional<Record>>> MultiGet(std::span<const Bytes> keys,
                                                      LeaseUse& use) override;
  Result<ScanPage> Scan(const ScanRequest& request, LeaseUse& use) override {
    const bool in_one_slot = request.one_place || keyspace_.options.placement == Placement::kWhole;
    return Run<ScanPage>(in_one_slot ? std::optional<ByteView>(request.begin) : std::nullopt, use,
                         [&](Kv& kv) { return kv.Scan(request); });
  }
  Result<TransactReply> Transact(const Transaction& transaction, LeaseUse& use) override;

  lease::LeasePtr Find(ByteView key, lease::Mode mode) override {
    const ByteView place = placement::HashedPart(keyspace_.options.placement, key);
    return link_->FindHeld(SlotOf(key), key, place.size(), mode);
  }
  void Release(const lease::LeasePtr& lease) override {
    if (lease != nullptr) link_->Release(lease->id());
  }
  void Close() override { link_->Close(); }
  uint64_t session_id() const override { return link_->session(); }
  LeaseStats stats() const override { return link_->stats(); }

 private:
  SlotId SlotOf(ByteView key) const { return placement::SlotOf(keyspace_, key, ring_size_); }
  Result<lease::Holder::Ticket> Begin(std::optional<ByteView> first_key, const LeaseUse& use,
                                      lease::Holder::Request request);
  // `first_key`: nothing if the request goes to several leaders.
  template <typename T, typename Request>
  Result<T> Run(std::optional<ByteView> first_key, LeaseUse& use, const Request& request);
  template <typename T, typename Request>
  Result<T> WriteOne(ByteView key, const Request& request);
  RemoteKv::Handle Stage(state::StageRequest request, const StageDone& done);
  Result<TransactReply> Commit(const Transaction& transaction, LeaseUse& use);

  RemoteCluster& cluster_;
  const KeyspaceInfo keyspace_;
  const uint32_t ring_size_;
  RemoteKv plain_;
  StagingPace pace_;
  const std::shared_ptr<LeaseLink> link_;
};

Result<lease::Holder::Ticket> LeaseSession::Begin(std::optional<ByteView> first_key,
                                                  const LeaseUse& use,
                                                  lease::Holder::Request request) {
  if (use.wants.size() > lease::kWantsMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("wants has {} elements; the limit is {}",
                                                         use.wants.size(), lease::kWantsMax));
  }
  if (!first_key || use.wants.empty()) return lease::Holder::Ticket();
  const SlotId slot = SlotOf(*first_key);
  const auto is_possible = [&](const lease::Want& want) {
    return want.prefix.size() <= lease::kPrefixBytesMax && SlotOf(want.prefix) == slot;
  };
  if (std::ranges::all_of(use.wants, is_possible)) return link_->Begin(slot, use.wants, request);
  std::vector<lease::Want> possible;
  std::ranges::copy_if(use.wants, std::back_inserter(possible), is_possible);
  return possible.empty() ? lease::Holder::Ticket() : link_->Begin(slot, possible, request);
}

template <typename T, typename Request>
Result<T> LeaseSession::Run(std::optional<ByteView> first_key, LeaseUse& use,
                            const Request& request) {
  use.lease = nullptr;
  constexpr auto kKind = std::is_same_v<T, TransactReply> ? lease::Holder::Request::kTransaction
                                                          : lease::Holder::Request::kRead;
  ASSIGN_OR_RETURN(const lease::Holder::Ticket ticket, Begin(first_key, use, kKind));
  lease::Claim claim{.caller = {link_->session(), 0},
                     .epoch = link_->epoch(),
                     .raft_term = ticket.raft_term,
                     .asks = ticket.asks};
  for (const lease::LeasePtr& fence : use.fences) {
    if (fence != nullptr) claim.fences.push_back({fence->slot(), fence->id()});
  }
  DecodingKv kv(std::make_unique<ClaimedKv>(cluster_, keyspace_, claim), keyspace_.options);
  Result<T> result = request(kv);
  bool succeeded = result.has_value();
  if constexpr (std::is_same_v<T, TransactReply>) succeeded = succeeded && result->succeeded;
  use.lease = link_->End(ticket, succeeded ? std::optional(claim.granted) : std::nullopt);
  return result;
}

template <typename T, typename Request>
Result<T> LeaseSession::WriteOne(ByteView key, const Request& request) {
  LeaseUse none;
  Result<T> result = Run<T>(key, none, request);
  if (!result && result.error().code == ErrorCode::kUnknownOutcome) link_->Doubt(SlotOf(key), key);
  return result;
}

Result<std::vector<std::optional<Record>>> LeaseSession::MultiGet(std::span<const Bytes> keys,
                                                                  LeaseUse& use) {
  std::optional<ByteView> first_key;
  if (!keys.empty() && !use.wants.empty()) {
    const SlotId slot = SlotOf(keys.front());
    if (std::ranges::all_of(keys, [&](const Bytes& key) { return SlotOf(key) == slot; })) {
      first_key = keys.front();
    }
  }
  return Run<std::vector<std::optional<Record>>>(first_key, use,
                                                 [&](Kv& kv) { return kv.MultiGet(keys); });
}

RemoteKv::Handle LeaseSession::Stage(state::StageRequest request, const StageDone& done) {
  Router& router = cluster_.router();
  const Route route{.router = &router, .place = router.PlaceOf(keyspace_, request.key)};
  wire::StageRequest asked = ToWire(std::move(request));
  asked.__set_target(ToWire(RequestTarget{keyspace_.name, keyspace_.id}));
  const auto first_of = [](const wire::StageReply& reply) -> Result<uint64_t> {
    if (reply.first <= 0) return Nonsense("the id of the staged values is missing");
    return static_cast<uint64_t>(reply.first);
  };
  return BeginCall(cluster_.nodes(), kStage, std::move(asked), Repeatable::kAlways,
                   cluster_.DefaultDeadline(), first_of, done, route);
}

Result<TransactReply> LeaseSession::Transact(const Transaction& transaction, LeaseUse& use) {
  use.lease = nullptr;
  const auto stage = std::bind_front(&LeaseSession::Stage, this);
  const auto commit = [&](const Transaction& ready) { return Commit(ready, use); };
  const auto began = std::chrono::steady_clock::now();
  Result<TransactReply> reply = WantsStaging(transaction)
                                    ? TransactStaged(transaction, keyspace_.options, stage, commit)
                                    : commit(transaction);
  pace_.Note(transaction, reply, began, std::chrono::steady_clock::now());
  return reply;
}

Result<TransactReply> LeaseSession::Commit(const Transaction& transaction, LeaseUse& use) {
  // The leader may not have heard of a release yet.
  const bool has_ended = std::ranges::any_of(use.fences, [](const lease::LeasePtr& fence) {
    return fence != nullptr && fence->state() >= lease::Lease::State::kReleased;
  });
  if (has_ended) {
    use.lease = nullptr;
    return Fail(ErrorCode::kStale, "the write was not sent because its lease has ended");
  }
  Result<TransactReply> reply = Run<TransactReply>(
      FirstKeyOf(transaction), use, [&](Kv& kv) { return kv.Transact(transaction); });
  if (!reply && reply.error().code == ErrorCode::kUnknownOutcome) {
    for (const Op& op : transaction.then_ops) link_->Doubt(SlotOf(op.key), op.key);
  }
  return reply;
}

// Returns the ring's size.
Result<uint32_t> CheckLeasesAreServed(RemoteCluster& cluster, const KeyspaceInfo& keyspace) {
  if (keyspace.options.IsEventual() || keyspace.options.placement == Placement::kKey) {
    return Fail(ErrorCode::kUnsupported,
                "leases need a strong keyspace with placement parent or whole");
  }
  if (cluster.router().routes() == nullptr) {
    RETURN_IF_ERROR(Await<bool>(cluster.nodes(), [&](const auto& done) {
      cluster.maps().WhenKnown([done] { done(true); });
    }));
  }
  const auto routes = cluster.router().routes();
  if (routes == nullptr) {
    return Fail(ErrorCode::kUnavailable, "no node has sent the cluster map; try again");
  }
  RETURN_IF_ERROR(
      placement::RequireClusterVersion(routes->map, placement::kClusterVersion2, "a lease"));
  return routes->ring.ring_size();
}

// Evicts the session from slots [first, end) at once, and returns in how many it was registered.
Result<size_t> EvictFromSlots(RemoteCluster& cluster, const KeyspaceInfo& keyspace,
                              uint64_t session_id, uint32_t first, uint32_t end) {
  std::vector<Result<bool>> results(end - first);
  RETURN_IF_ERROR(Await<bool>(cluster.nodes(), [&](const auto& done) {
    const auto left = std::make_shared<std::atomic<uint32_t>>(end - first);
    for (uint32_t slot = first; slot < end; ++slot) {
      wire::LeaseEvictRequest request;
      request.__set_target(ToWire(RequestTarget{keyspace.name, keyspace.id}));
      request.__set_session(static_cast<int64_t>(session_id));
      request.__set_slot(static_cast<int32_t>(slot));
      const Place place{keyspace.options.replicas, keyspace.options.write_ack,
                        SlotId(static_cast<uint16_t>(slot))};
      BeginCall(
          cluster.nodes(), kLeaseEvict, std::move(request), Repeatable::kAlways,
          cluster.DefaultDeadline(),
          [](const wire::LeaseEvictReply& reply) -> Result<bool> { return reply.existed; },
          [result = &results[slot - first], left, done](Result<bool> existed) {
            *result = std::move(existed);
            if (--*left == 0) done(true);
          },
          Route{.router = &cluster.router(), .place = place});
    }
  }));
  size_t count = 0;
  for (const Result<bool>& existed : results) {
    if (!existed) return Fail(existed.error());
    count += *existed ? 1 : 0;
  }
  return count;
}

}  // namespace

Result<std::unique_ptr<LeaseKv>> OpenLeaseSession(RemoteCluster& cluster,
                                                  const KeyspaceInfo& keyspace,
                                                  LeaseOptions options) {
  if (cluster.options().read_mode == ReadMode::kStale) {
    return Fail(ErrorCode::kUnsupported, "leases cannot be used with read_mode stale");
  }
  ASSIGN_OR_RETURN(const uint32_t ring_size, CheckLeasesAreServed(cluster, keyspace));
  std::random_device device;
  const uint64_t session = std::uniform_int_distribution<uint64_t>(1, INT64_MAX)(device);
  auto link = std::make_shared<LeaseLink>(cluster, keyspace, std::move(options), session);
  return std::make_unique<LeaseSession>(cluster, keyspace, ring_size, std::move(link));
}

Result<size_t> EvictLeaseSession(RemoteCluster& cluster, const KeyspaceInfo& keyspace,
                                 uint64_t session_id) {
  ASSIGN_OR_RETURN(const uint32_t ring_size, CheckLeasesAreServed(cluster, keyspace));
  if (keyspace.options.placement == Placement::kWhole) {
    const uint32_t slot = placement::SlotOf(keyspace, {}, ring_size).value();
    return EvictFromSlots(cluster, keyspace, session_id, slot, slot + 1);
  }
  size_t count = 0;
  for (uint32_t first = 0; first < ring_size; first += kEvictionsAtATime) {
    const uint32_t end = std::min(first + kEvictionsAtATime, ring_size);
    ASSIGN_OR_RETURN(const size_t evicted,
                     EvictFromSlots(cluster, keyspace, session_id, first, end));
    count += evicted;
  }
  return count;
}

}  // namespace metaring::client
