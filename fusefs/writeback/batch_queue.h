// SPDX-License-Identifier: Apache-2.0
//
// BatchQueue: the changes that are acknowledged but not committed, cut into batches that each fit
// into one transaction.
//
// A transaction of the filesystem goes into one batch whole, and batches commit in order. The
// volume therefore always holds a prefix of the transactions. Within the open batch, a later write
// of a key replaces the earlier one.
#ifndef METARING_FUSEFS_WRITEBACK_BATCH_QUEUE_H_
#define METARING_FUSEFS_WRITEBACK_BATCH_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "fusefs/writeback/footprint.h"
#include "fusefs/writeback/step.h"
#include "kvnode/client/kv.h"
#include "kvnode/lease/lease.h"

namespace metaring::fusefs::writeback {

// Leases that a transaction may add as fences, besides those of its own places.
inline constexpr size_t kParentsMax = 16;

// Where the last write of a key is. Batches are numbered from 1.
struct Position {
  uint64_t batch = 0;
  size_t index = 0;
};

struct PendingBatch {
  uint64_t number = 0;
  int64_t opened_ns = 0;
  bool is_sealed = false;  // it never changes again
  bool frees_space = true;
  // Of keys and values. It includes what a replay may add: compares, and overwritten values.
  size_t bytes = 0;
  size_t conditions = 0;  // an upper limit on the compares of a replay
  size_t memory_bytes = 0;
  std::vector<Write> writes = {};
  std::vector<lease::LeasePtr> fences = {};
  std::vector<client::Compare> guards = {};
  std::vector<Step> steps = {};
  // For each of `writes`: the step that made it, unless a later step has relied on the key.
  std::vector<std::optional<uint32_t>> steps_of_writes = {};
  struct SlotUse {
    size_t weight = 0;  // 0: the slot only has a fence
    size_t write = 0;   // the index of one write in it
  };
  std::map<SlotId, SlotUse> slots = {};

  client::Transaction ToTransaction() const;
};

// One caller.
class BatchQueue {
 public:
  // `ops_max`: per batch.
  BatchQueue(client::KeySlots slots, size_t ops_max)
      : slots_(std::move(slots)), ops_max_(ops_max) {}

  // Whether such a transaction fits into an empty batch.
  static bool IsSmallEnough(const Extent& extent);

  // Makes room for a transaction in the open batch. True if that opened a new batch.
  bool BeginTransaction(const Extent& extent, bool frees_space, int64_t now_ns);
  // Records the transaction for a replay. `positions` has the last write of each condition's key.
  // Call it before Add.
  void AddStep(Step step, std::span<const Position> positions);
  // `position` is that of the key's last write, and becomes that of this one.
  void Add(Write write, Position& position);
  void AddFence(const lease::LeasePtr& lease);
  // The open batch commits only if this holds before it.
  void AddGuard(client::Compare guard);

  // Seals the oldest batch and returns it. It stays valid until Pop or Clear.
  const PendingBatch& SealOldest();
  PendingBatch Pop();
  std::deque<PendingBatch> Clear();

  bool empty() const { return batches_.empty(); }
  const PendingBatch& oldest() const { return batches_.front(); }
  // While nothing is added or removed.
  const std::deque<PendingBatch>& batches() const { return batches_; }
  uint64_t newest_number() const { return newest_number_; }
  // All batches up to this number are committed or discarded.
  uint64_t done_number() const { return empty() ? newest_number_ : oldest().number - 1; }
  size_t size() const { return batches_.size(); }
  size_t memory_bytes() const { return memory_bytes_; }
  // What the batches will need in the store, roughly.
  size_t stored_bytes() const;

 private:
  bool HasRoom(const PendingBatch& batch, const Extent& extent) const;
  void MergeStep(Step step);
  void Account(size_t added, size_t removed);

  const client::KeySlots slots_;
  const size_t ops_max_;
  std::deque<PendingBatch> batches_;
  uint64_t newest_number_ = 0;
  size_t memory_bytes_ = 0;
  uint32_t current_step_ = 0;  // in the open batch
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_BATCH_QUEUE_H_
