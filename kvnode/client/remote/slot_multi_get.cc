// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/slot_multi_get.h"

#include <fmt/format.h>

#include <numeric>
#include <utility>

#include "kvnode/client/remote/typed_call.h"
#include "kvnode/state/read.h"

namespace metaring::client {

Result<MaybeRecords> RecordsOf(size_t keys, wire::MultiGetReply&& reply) {
  if (reply.records.size() != keys) {
    return Fail(ErrorCode::kIo, "the number of records differs from the number of keys");
  }
  return FromWire(std::move(reply.records));
}

SlotMultiGet::SlotMultiGet(RemoteCluster& cluster, const KeyspaceInfo& keyspace,
                           wire::Target target, std::vector<Bytes> keys, TimePoint deadline,
                           Done done)
    : SlotReads(cluster, keyspace, deadline),
      target_(std::move(target)),
      keys_(std::move(keys)),
      done_(std::move(done)) {}

SlotReads::Slots SlotMultiGet::SlotsIn(const Routes& routes) {
  const MutexLock lock(mutex_);
  for (size_t i = 0; i < keys_.size(); ++i) {
    by_slot_[routes.ring.SlotOf(keyspace(), keys_[i])].push_back(i);
  }
  Slots slots;
  for (const auto& [slot, indexes] : by_slot_) slots.push_back(slot);
  return slots;
}

std::vector<size_t> SlotMultiGet::IndexesIn(const std::optional<Slots>& slots) {
  std::vector<size_t> indexes;
  if (!slots) {
    indexes.resize(keys_.size());
    std::iota(indexes.begin(), indexes.end(), size_t{0});
    return indexes;
  }
  const MutexLock lock(mutex_);
  for (const SlotId slot : *slots) {
    const std::vector<size_t>& in_slot = by_slot_.at(slot);
    indexes.insert(indexes.end(), in_slot.begin(), in_slot.end());
  }
  return indexes;
}

std::shared_ptr<RemoteCall> SlotMultiGet::Ask(const std::optional<Slots>& slots, Route route,
                                              Ended ended) {
  std::vector<size_t> indexes = IndexesIn(slots);
  const size_t count = indexes.size();
  wire::MultiGetRequest request;
  request.__set_target(target_);
  for (const size_t i : indexes) request.keys.push_back(keys_[i]);
  request.__isset.keys = true;
  return BeginCall(
      cluster().nodes(), kMultiGet, std::move(request), Repeatable::kAlways, deadline(),
      [count](wire::MultiGetReply&& reply) { return RecordsOf(count, std::move(reply)); },
      [this, self = shared_from_this(), indexes = std::move(indexes),
       ended = std::move(ended)](Result<MaybeRecords> records) {
        ended(records ? Keep(indexes, *std::move(records)) : Fail(std::move(records).error()));
      },
      route);
}

Status SlotMultiGet::Keep(const std::vector<size_t>& indexes, MaybeRecords records) {
  const MutexLock lock(mutex_);
  records_.resize(keys_.size());
  for (size_t i = 0; i < indexes.size(); ++i) {
    if (records[i]) value_bytes_ += records[i]->value.size();
    records_[indexes[i]] = std::move(records[i]);
  }
  if (value_bytes_ <= state::kReadBytesMax) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("the values total more than {} bytes; request fewer keys at a time",
                          state::kReadBytesMax));
}

void SlotMultiGet::Deliver(Status status) {
  if (!status) return done_(Fail(std::move(status).error()));
  MaybeRecords records;
  {
    const MutexLock lock(mutex_);
    records.swap(records_);
  }
  done_(std::move(records));
}

}  // namespace metaring::client
