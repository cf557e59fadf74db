// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/batch_queue.h"

#include <algorithm>
#include <set>

#include "kvnode/base/plant.h"

namespace metaring::fusefs::writeback {
namespace {

// What the limits of a transaction leave after one compare per slot.
constexpr size_t kWriteBytesLimit = state::kTransactionBytesMax - (64 << 10);
constexpr size_t kItemsLimit = state::kTransactionItemsMax - state::kTransactionSlotsMax;
constexpr size_t kSlotsLimit = state::kTransactionSlotsMax - kParentsMax;
constexpr size_t kFencesLimit = 2048;

size_t BytesOf(const Write& write) {
  return write.key.size() + (write.value ? write.value->size() : sizeof(write.delta));
}

size_t MemoryOf(const PendingBatch& batch) {
  return batch.bytes + (batch.writes.size() + batch.guards.size()) * kRecordOverheadBytes;
}

// Turns `later` into one write with the effect of both. False if there is no such write.
bool Combine(const Write& earlier, Write& later) {
  using Kind = client::Op::Kind;
  if (later.kind == Kind::kPut || later.kind == Kind::kDelete) return true;
  if (later.kind != Kind::kAdd || earlier.kind != Kind::kAdd) return false;
  later.delta = WrappingSum(earlier.delta, later.delta);
  return true;
}

}  // namespace

client::Transaction PendingBatch::ToTransaction() const {
  client::Transaction transaction;
  transaction.frees_space = frees_space;
  // No key equals the prefix of a place, so these compares always hold.
  std::set<SlotId> anchored;
  const auto anchor = [&](SlotId slot, ByteView prefix) {
    if (!anchored.insert(slot).second) return;
    client::Compare& compare = transaction.compares.emplace_back();
    compare.kind = client::Compare::Kind::kAbsent;
    compare.key = Bytes(prefix);
  };
  // The first compare selects the home slot, whose writes are not prepared first.
  const auto heaviest =
      std::ranges::max_element(slots, {}, [](const auto& each) { return each.second.weight; });
  if (heaviest != slots.end() && heaviest->second.weight > 0) {
    const ByteView key = writes[heaviest->second.write].key;
    anchor(heaviest->first, key.substr(0, key.rfind('/') + 1));
  }
  // A fence is checked only in a slot that the transaction uses.
  for (const lease::LeasePtr& fence : fences) anchor(fence->slot(), fence->prefix());
  transaction.compares.insert(transaction.compares.end(), guards.begin(), guards.end());
  transaction.then_ops.reserve(writes.size());
  for (const Write& write : writes) {
    client::Op& op = transaction.then_ops.emplace_back();
    op.kind = write.kind;
    op.key = write.key;
    op.delta = write.delta;
    if (write.value) op.value = *write.value;
  }
  return transaction;
}

bool BatchQueue::IsSmallEnough(const Extent& extent) {
  return extent.bytes <= kWriteBytesLimit && extent.ops + extent.guards <= kItemsLimit &&
         extent.places <= kSlotsLimit;
}

bool BatchQueue::HasRoom(const PendingBatch& batch, const Extent& extent) const {
  return !batch.is_sealed && batch.bytes + extent.bytes <= kWriteBytesLimit &&
         batch.writes.size() + extent.ops <= ops_max_ &&
         batch.writes.size() + batch.guards.size() + extent.ops + extent.guards <= kItemsLimit &&
         batch.slots.size() + extent.places <= kSlotsLimit &&
         batch.fences.size() + extent.places <= kFencesLimit;
}

bool BatchQueue::BeginTransaction(const Extent& extent, bool frees_space, int64_t now_ns) {
  const bool opens = empty() || !HasRoom(batches_.back(), extent);
  if (opens) {
    if (!empty()) batches_.back().is_sealed = true;
    batches_.push_back({.number = ++newest_number_, .opened_ns = now_ns});
  }
  PendingBatch& batch = batches_.back();
  batch.frees_space = batch.frees_space && frees_space;
  ++batch.transactions;
  return opens;
}

void BatchQueue::Add(Write write, Position& position) {
  PendingBatch& batch = batches_.back();
  memory_bytes_ -= MemoryOf(batch);
  batch.bytes += BytesOf(write);
  if (position.batch == batch.number && Combine(batch.writes[position.index], write)) {
    batch.bytes -= BytesOf(batch.writes[position.index]);
    batch.writes[position.index] = std::move(write);
  } else {
    position = {batch.number, batch.writes.size()};
    if (slots_.count > 1) {
      PendingBatch::SlotUse& slot = batch.slots[slots_.Of(write.key)];
      slot = {slot.weight + kRecordOverheadBytes + BytesOf(write), position.index};
    }
    batch.writes.push_back(std::move(write));
  }
  memory_bytes_ += MemoryOf(batch);
}

void BatchQueue::AddFence(const lease::LeasePtr& lease) {
  if (IsPlanted(Plant::kBatchUnfenced)) return;
  batches_.back().fences.push_back(lease);
  batches_.back().slots.try_emplace(lease->slot());
}

void BatchQueue::AddGuard(client::Compare guard) {
  PendingBatch& batch = batches_.back();
  memory_bytes_ -= MemoryOf(batch);
  batch.bytes += guard.key.size() + guard.value.size();
  batch.guards.push_back(std::move(guard));
  memory_bytes_ += MemoryOf(batch);
}

const PendingBatch& BatchQueue::SealOldest() {
  batches_.front().is_sealed = true;
  return batches_.front();
}

PendingBatch BatchQueue::Pop() {
  PendingBatch batch = std::move(batches_.front());
  batches_.pop_front();
  memory_bytes_ -= MemoryOf(batch);
  return batch;
}

std::deque<PendingBatch> BatchQueue::Clear() {
  memory_bytes_ = 0;
  return std::exchange(batches_, {});
}

}  // namespace metaring::fusefs::writeback
