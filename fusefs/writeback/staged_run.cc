// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/staged_run.h"

#include <algorithm>
#include <set>
#include <utility>

namespace metaring::fusefs::writeback {
namespace {

bool PutsBlock(const Write& write) {
  return write.value && !write.value->empty() && Classify(write.key).kind == KeyKind::kBlock;
}

// Only values in the transaction's home slot can be staged.
bool IsStaged(const Write& write, ByteView home, const client::KeySlots& slots) {
  return PutsBlock(write) && slots.AreTogether(write.key, home);
}

// 0 if their blocks are not worth staging.
size_t CountFitting(std::span<const PendingBatch* const> batches, ByteView home,
                    const client::KeySlots& slots) {
  Extent unstaged;
  std::set<SlotId> used;
  size_t staged_bytes = 0;
  size_t count = 0;
  for (const PendingBatch* const batch : batches) {
    size_t bytes = 0;
    for (const Write& write : batch->writes) {
      if (IsStaged(write, home, slots)) bytes += write.value->size();
    }
    for (const auto& [slot, use] : batch->slots) used.insert(slot);
    unstaged.bytes += batch->bytes - bytes;
    unstaged.ops += batch->writes.size();
    unstaged.guards += batch->guards.size() + batch->fences.size();
    unstaged.places = used.size();
    if (bytes == 0 || staged_bytes + bytes > slots.staging.bytes_max) break;
    if (!BatchQueue::IsSmallEnough(unstaged)) break;
    staged_bytes += bytes;
    ++count;
  }
  return staged_bytes < slots.staging.bytes_min ? 0 : count;
}

// A guard describes the state after the earlier batches, so it is dropped if they write its key.
PendingBatch Join(std::span<const PendingBatch* const> batches) {
  PendingBatch joined;
  std::set<ByteView> written;
  for (const PendingBatch* const batch : batches) {
    joined.frees_space = joined.frees_space && batch->frees_space;
    for (const client::Compare& guard : batch->guards) {
      if (!written.contains(guard.key)) joined.guards.push_back(guard);
    }
    for (const lease::LeasePtr& fence : batch->fences) {
      if (std::ranges::count(joined.fences, fence) == 0) joined.fences.push_back(fence);
    }
    for (const Write& write : batch->writes) {
      written.insert(write.key);
      joined.writes.push_back(write);
    }
  }
  return joined;
}

}  // namespace

std::optional<StagedRun> PlanStagedRun(std::span<const PendingBatch* const> batches,
                                       const client::KeySlots& slots) {
  if (batches.size() < 2 || slots.staging.bytes_max == 0) return std::nullopt;
  const std::vector<Write>& first = batches.front()->writes;
  const auto block = std::ranges::find_if(first, PutsBlock);
  if (block == first.end()) return std::nullopt;
  const size_t count = CountFitting(batches, block->key, slots);
  if (count < 2) return std::nullopt;
  PendingBatch joined = Join(batches.first(count));
  // The only slot with a weight becomes the home.
  joined.slots[slots.Of(block->key)] = {1, static_cast<size_t>(block - first.begin())};
  StagedRun run{count, joined.ToTransaction(), std::move(joined.fences)};
  for (size_t i = 0; i < joined.writes.size(); ++i) {
    run.transaction.then_ops[i].may_stage = IsStaged(joined.writes[i], block->key, slots);
  }
  return run;
}

}  // namespace metaring::fusefs::writeback
