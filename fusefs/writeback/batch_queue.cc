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

constexpr size_t kStoredBytesPerRecord = 64;

size_t StepMemoryOf(const Write& write) {
  return sizeof(Write) + write.key.size();
}

// Whether one of `steps` has read a counter that `step` changes. It must then stay behind them.
bool ChangesCounterOf(const Step& step, std::span<const Step> steps) {
  for (const Write& write : step.writes) {
    const auto has_read = [&write](const Step& each) {
      return std::ranges::count(each.conditions, write.key, &Condition::key) > 0;
    };
    if (write.is_number() && std::ranges::any_of(steps, has_read)) return true;
  }
  return false;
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
  for (const Write& write : writes) transaction.then_ops.push_back(write.ToOp());
  return transaction;
}

bool BatchQueue::IsSmallEnough(const Extent& extent) {
  return extent.bytes <= kWriteBytesLimit && extent.ops + extent.guards <= kItemsLimit &&
         extent.places <= kSlotsLimit;
}

bool BatchQueue::HasRoom(const PendingBatch& batch, const Extent& extent) const {
  return !batch.is_sealed && batch.bytes + extent.bytes <= kWriteBytesLimit &&
         batch.writes.size() + extent.ops <= ops_max_ &&
         batch.writes.size() + batch.guards.size() + batch.conditions + extent.ops +
                 extent.guards <=
             kItemsLimit &&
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
  return opens;
}

void BatchQueue::Account(size_t added, size_t removed) {
  batches_.back().memory_bytes += added - removed;
  memory_bytes_ += added - removed;
}

size_t BatchQueue::stored_bytes() const {
  size_t total = 0;
  for (const PendingBatch& batch : batches_) {
    total += batch.bytes + batch.writes.size() * kStoredBytesPerRecord;
  }
  return total;
}

// A batch is replayed as one transaction, so a step that depends only on an earlier one can join
// it. Otherwise each small write to a file would keep its own copy of the block.
void BatchQueue::AddStep(Step step, std::span<const Position> positions) {
  PendingBatch& batch = batches_.back();
  const auto puts_its_condition = [&step](const Write& write) {
    return write.kind == client::Op::Kind::kPut && write.key == step.conditions.front().key;
  };
  if (positions.size() == 1 && positions.front().batch == batch.number &&
      std::ranges::any_of(step.writes, puts_its_condition)) {
    const auto earlier = batch.steps_of_writes[positions.front().index];
    // A background step covers many files, and a conflict on any of them rejects it.
    if (earlier && (step.is_background || !batch.steps[*earlier].is_background) &&
        !ChangesCounterOf(step, std::span(batch.steps).subspan(*earlier + 1))) {
      current_step_ = *earlier;
      return MergeStep(std::move(step));
    }
  }
  size_t memory = sizeof(Step);
  for (size_t i = 0; i < positions.size(); ++i) {
    const Condition& condition = step.conditions[i];
    memory += sizeof(Condition) + condition.key.size();
    if (positions[i].batch == batch.number) {
      batch.steps_of_writes[positions[i].index].reset();
      continue;
    }
    // Each create in a directory compares its header.
    if (condition.kind == Condition::Kind::kExists && !batch.steps.empty() &&
        !batch.steps.back().conditions.empty() &&
        batch.steps.back().conditions.front().key == condition.key) {
      continue;
    }
    ++batch.conditions;
    batch.bytes += condition.key.size();
    if (condition.value) memory += condition.value->size();
    if (slots_.count > 1) batch.slots.try_emplace(slots_.Of(condition.key));
  }
  for (const Write& write : step.writes) memory += StepMemoryOf(write);
  Account(memory, 0);
  current_step_ = static_cast<uint32_t>(batch.steps.size());
  batch.steps.push_back(std::move(step));
}

void BatchQueue::MergeStep(Step step) {
  Step& earlier = batches_.back().steps[current_step_];
  earlier.transactions += step.transactions;
  for (Write& write : step.writes) {
    const auto same = std::find_if(earlier.writes.rbegin(), earlier.writes.rend(),
                                   [&write](const Write& each) { return each.key == write.key; });
    if (same != earlier.writes.rend() && Combine(*same, write)) {
      *same = std::move(write);
    } else {
      Account(StepMemoryOf(write), 0);
      earlier.writes.push_back(std::move(write));
    }
  }
}

void BatchQueue::Add(Write write, Position& position) {
  PendingBatch& batch = batches_.back();
  const size_t bytes = write.bytes();
  if (position.batch == batch.number && Combine(batch.writes[position.index], write)) {
    Write& earlier = batch.writes[position.index];
    // A value that another step has written stays in memory with that step.
    const bool is_freed = batch.steps_of_writes[position.index] == current_step_ ||
                          earlier.bytes() <= earlier.key.size() + sizeof(int64_t);
    const size_t freed = is_freed ? earlier.bytes() : earlier.key.size();
    batch.bytes += bytes - freed;
    Account(bytes, freed);
    earlier = std::move(write);
    batch.steps_of_writes[position.index] = current_step_;
    return;
  }
  position = {batch.number, batch.writes.size()};
  if (slots_.count > 1) {
    PendingBatch::SlotUse& slot = batch.slots[slots_.Of(write.key)];
    slot = {slot.weight + kRecordOverheadBytes + bytes, position.index};
  }
  batch.bytes += bytes;
  Account(bytes + kRecordOverheadBytes, 0);
  batch.writes.push_back(std::move(write));
  batch.steps_of_writes.emplace_back(current_step_);
}

void BatchQueue::AddFence(const lease::LeasePtr& lease) {
  if (IsPlanted(Plant::kBatchUnfenced)) return;
  batches_.back().fences.push_back(lease);
  batches_.back().slots.try_emplace(lease->slot());
}

void BatchQueue::AddGuard(client::Compare guard) {
  PendingBatch& batch = batches_.back();
  const size_t bytes = guard.key.size() + guard.value.size();
  batch.bytes += bytes;
  Account(bytes + kRecordOverheadBytes, 0);
  batch.guards.push_back(std::move(guard));
}

const PendingBatch& BatchQueue::SealOldest() {
  batches_.front().is_sealed = true;
  return batches_.front();
}

PendingBatch BatchQueue::Pop() {
  PendingBatch batch = std::move(batches_.front());
  batches_.pop_front();
  memory_bytes_ -= batch.memory_bytes;
  return batch;
}

std::deque<PendingBatch> BatchQueue::Clear() {
  memory_bytes_ = 0;
  return std::exchange(batches_, {});
}

}  // namespace metaring::fusefs::writeback
