// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/claimed_kv.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/slot_multi_get.h"
#include "kvnode/client/remote/slot_scan.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_lease.h"
#include "kvnode/state/read.h"

namespace metaring::client {

ByteView FirstKeyOf(const Transaction& transaction) {
  if (!transaction.compares.empty()) return transaction.compares.front().key;
  if (!transaction.then_ops.empty()) return transaction.then_ops.front().key;
  return transaction.else_reads.empty() ? ByteView() : transaction.else_reads.front();
}

wire::Target ClaimedKv::Target(bool reads) const {
  wire::Target target = ToWire(RequestTarget{keyspace_.name, keyspace_.id, kRequestDeadlineDefault,
                                             reads ? cluster_.options().read_mode : std::nullopt});
  target.lease = ToWire(claim_);
  target.__isset.lease = true;
  return target;
}

template <typename T, typename MethodOf, typename Convert>
Result<T> ClaimedKv::Call(const MethodOf& method, typename MethodOf::Request request, ByteView key,
                          Repeatable repeatable, const Convert& convert) {
  using Reply = typename MethodOf::Reply;
  request.target = Target(repeatable == Repeatable::kAlways);
  request.__isset.target = true;
  Router& router = cluster_.router();
  const Route route{.router = &router, .place = router.PlaceOf(keyspace_, key)};
  const auto take = [&](Reply&& reply) -> Result<T> {
    if constexpr (requires(Reply & any) { any.lease_granted; }) {
      claim_.granted = static_cast<uint64_t>(reply.lease_granted);
    }
    return convert(std::move(reply));
  };
  return Await<T>(cluster_.nodes(), [&](auto done) {
    return BeginCall(cluster_.nodes(), method, std::move(request), repeatable,
                     cluster_.DefaultDeadline(), take, std::move(done), route);
  });
}

template <typename T, typename MethodOf, typename Convert>
Result<T> ClaimedKv::Write(const MethodOf& method, typename MethodOf::Request request, ByteView key,
                           const std::optional<RequestId>& given, const Convert& convert) {
  RequestId id = given.value_or(RequestId());
  if (!given) {
    ASSIGN_OR_RETURN(id, cluster_.request_ids().Begin());
  }
  request.__set_request_id(ToWire(id));
  Result<T> outcome = Call<T>(method, std::move(request), key, Repeatable::kUnderOneId, convert);
  if (!given) cluster_.request_ids().End(id);
  return outcome;
}

Result<std::optional<Record>> ClaimedKv::Get(ByteView key) {
  wire::GetRequest request;
  request.__set_key(Bytes(key));
  return Call<std::optional<Record>>(
      kGet, std::move(request), key, Repeatable::kAlways,
      [](wire::GetReply&& reply) { return FromWire(std::move(reply)); });
}

Result<MaybeRecords> ClaimedKv::MultiGet(std::span<const Bytes> keys) {
  if (keys.size() > state::kMultiGetKeysMax) {
    return Fail(ErrorCode::kInvalidArgument, fmt::format("keys has {} elements; the limit is {}",
                                                         keys.size(), state::kMultiGetKeysMax));
  }
  const ByteView first = keys.empty() ? ByteView() : keys.front();
  const auto routes = cluster_.router().routes();
  const SlotId slot = routes->ring.SlotOf(keyspace_, first);
  const bool in_one_slot = std::ranges::all_of(
      keys, [&](const Bytes& key) { return routes->ring.SlotOf(keyspace_, key) == slot; });
  if (!in_one_slot) {
    return Await<MaybeRecords>(cluster_.nodes(), [&](auto done) {
      auto reads = std::make_shared<SlotMultiGet>(cluster_, keyspace_, Target(true),
                                                  std::vector<Bytes>(keys.begin(), keys.end()),
                                                  cluster_.DefaultDeadline(), std::move(done));
      reads->Start();
      return reads;
    });
  }
  wire::MultiGetRequest request;
  request.keys.assign(keys.begin(), keys.end());
  request.__isset.keys = true;
  return Call<MaybeRecords>(
      kMultiGet, std::move(request), first, Repeatable::kAlways,
      [&](wire::MultiGetReply&& reply) { return RecordsOf(keys.size(), std::move(reply)); });
}

Result<ScanPage> ClaimedKv::Scan(const ScanRequest& request) {
  if (request.limit == 0 || request.limit > state::kScanLimitMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("limit must be from 1 to {}", state::kScanLimitMax));
  }
  ASSIGN_OR_RETURN(const ScanStep step, NextStep(request, true));
  if (!request.one_place && !IsInOneSlot(keyspace_)) {
    return Await<ScanPage>(cluster_.nodes(), [&](auto done) {
      auto reads = std::make_shared<SlotScan>(cluster_, keyspace_, Target(true), request,
                                              cluster_.DefaultDeadline(), std::move(done));
      reads->Start();
      return reads;
    });
  }
  wire::ScanRequest asked = ToWire(step.request);
  asked.__set_slots({cluster_.router().routes()->ring.SlotOf(keyspace_, request.begin).value()});
  std::vector<ScanPage> pages(1);
  const auto page_of = [&](wire::ScanReply&& reply) { return PageFor(step, std::move(reply)); };
  ASSIGN_OR_RETURN(pages.front(), Call<ScanPage>(kScan, std::move(asked), request.begin,
                                                 Repeatable::kAlways, page_of));
  return Merged(step, std::move(pages));
}

Result<uint64_t> ClaimedKv::Put(ByteView key, state::Encoded value,
                                const std::optional<RequestId>& request_id) {
  wire::PutRequest request;
  request.__set_key(Bytes(key));
  SetValue(request, std::move(value));
  return Write<uint64_t>(kPut, std::move(request), key, request_id,
                         [](const wire::PutReply& reply) -> Result<uint64_t> {
                           if (reply.version <= 0) return Nonsense("the version is missing");
                           return static_cast<uint64_t>(reply.version);
                         });
}

Result<bool> ClaimedKv::Delete(ByteView key, const std::optional<RequestId>& request_id) {
  wire::DeleteRequest request;
  request.__set_key(Bytes(key));
  return Write<bool>(kDelete, std::move(request), key, request_id,
                     [](const wire::DeleteReply& reply) -> Result<bool> { return reply.existed; });
}

Result<TransactReply> ClaimedKv::Transact(const Transaction& transaction) {
  const auto checked = [&](wire::TransactReply&& given) -> Result<TransactReply> {
    ASSIGN_OR_RETURN(TransactReply reply, FromWire(std::move(given)));
    const bool fits = reply.failed_compare < transaction.compares.size() &&
                      reply.reads.size() == transaction.else_reads.size();
    if (!reply.succeeded && !fits) return Nonsense("it does not match the transaction");
    return reply;
  };
  return Write<TransactReply>(kTransact, ToWire(transaction), FirstKeyOf(transaction),
                              transaction.request_id, checked);
}

}  // namespace metaring::client
