// SPDX-License-Identifier: Apache-2.0
//
// Merges written byte ranges into the blocks that the store has.
#ifndef METARING_FUSEFS_OPS_BLOCK_MERGE_H_
#define METARING_FUSEFS_OPS_BLOCK_MERGE_H_

#include <span>
#include <vector>

#include "fusefs/ops/stored.h"

namespace metaring::fusefs {

// The new content of each block that `ranges` touch, in index order. It reads only the blocks that
// the ranges cover in part. The result is valid while the record has the version in `stored`, so
// the transaction that stores it must compare that version.
Result<std::vector<Block>> MergeRanges(const Context& ctx, const Stored& stored,
                                       std::span<const BlockRange> ranges);

// Whether MergeRanges would read a block.
bool MergeReadsBlocks(const Inode& inode, std::span<const BlockRange> ranges, uint32_t block_bytes);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_BLOCK_MERGE_H_
