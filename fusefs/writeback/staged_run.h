// SPDX-License-Identifier: Apache-2.0
//
// StagedRun: consecutive batches with the blocks of a large file, as one transaction. Those blocks
// are staged (kvnode/client/staging.h), so they travel concurrently and do not count towards the
// transaction's size limit. The batches stay as they are, for a replay or a commit one by one.
#ifndef METARING_FUSEFS_WRITEBACK_STAGED_RUN_H_
#define METARING_FUSEFS_WRITEBACK_STAGED_RUN_H_

#include <cstddef>
#include <optional>
#include <span>
#include <vector>

#include "fusefs/writeback/batch_queue.h"

namespace metaring::fusefs::writeback {

struct StagedRun {
  size_t batches = 0;
  client::Transaction transaction;
  std::vector<lease::LeasePtr> fences;
};

// Of the first of these batches, which are sealed and in their order. Nothing unless at least two
// fit into one transaction and have enough blocks in one slot.
std::optional<StagedRun> PlanStagedRun(std::span<const PendingBatch* const> batches,
                                       const client::KeySlots& slots);

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_STAGED_RUN_H_
