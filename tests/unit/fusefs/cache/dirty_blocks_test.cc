// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/dirty_blocks.h"

#include <gtest/gtest.h>

namespace metaring::fusefs {
namespace {

TEST(SplitIntoBlocks, PartsCoverTheRangeInOrder) {
  const auto parts = SplitIntoBlocks(6, 11, 8);
  ASSERT_EQ(parts.size(), 3u);
  EXPECT_EQ(parts[0].index, 0u);
  EXPECT_EQ(parts[0].begin, 6u);
  EXPECT_EQ(parts[0].length, 2u);
  EXPECT_EQ(parts[1].index, 1u);
  EXPECT_EQ(parts[1].begin, 0u);
  EXPECT_EQ(parts[1].length, 8u);
  EXPECT_EQ(parts[2].index, 2u);
  EXPECT_EQ(parts[2].length, 1u);
  EXPECT_TRUE(SplitIntoBlocks(5, 0, 8).empty());
}

Bytes Over(const DirtyBlocks& blocks, size_t length, int64_t offset = 0) {
  Bytes window(length, '.');
  blocks.CopyTo(window, offset);
  return window;
}

TEST(DirtyBlocks, AGapBetweenWritesIsNotDirty) {
  DirtyBlocks blocks(8);
  blocks.Write(24, "ab");
  blocks.Write(28, "ef");
  EXPECT_EQ(Over(blocks, 7, 24), "ab..ef.");
  EXPECT_EQ(blocks.bytes(), 4u);
  EXPECT_EQ(blocks.range_count(), 2u);
}

TEST(DirtyBlocks, RangesThatTouchJoinInsideABlockOnly) {
  DirtyBlocks blocks(8);
  blocks.Write(0, "ab");
  blocks.Write(4, "efghij");
  blocks.Write(1, "BCDE");
  EXPECT_EQ(Over(blocks, 11), "aBCDEfghij.");
  EXPECT_EQ(blocks.bytes(), 10u);
  EXPECT_EQ(blocks.range_count(), 2u);
  EXPECT_EQ(blocks.end(), 10);
}

TEST(DirtyBlocks, TakeGivesAllInOrderAndLeavesNone) {
  DirtyBlocks blocks(8);
  blocks.Write(73, "nine");
  blocks.Write(16, "two");
  const auto taken = blocks.Take();
  ASSERT_EQ(taken.size(), 2u);
  EXPECT_EQ(taken[0].index, 2u);
  EXPECT_EQ(taken[1].index, 9u);
  EXPECT_EQ(taken[1].begin, 1u);
  EXPECT_TRUE(blocks.empty());
  EXPECT_EQ(blocks.bytes(), 0u);
}

TEST(DirtyBlocks, WhatIsPutBackDoesNotReplaceWhatIsNewer) {
  DirtyBlocks blocks(8);
  blocks.Write(0, "old");
  blocks.Write(8, "kept");
  const auto taken = blocks.Take();
  blocks.Write(1, "newer");
  blocks.PutBack(taken);
  EXPECT_EQ(Over(blocks, 12), "onewer..kept");
  EXPECT_EQ(blocks.bytes(), 10u);
}

TEST(DirtyBlocks, BytesFromCountsBlocksAtAndBehindAnIndex) {
  DirtyBlocks blocks(8);
  blocks.Write(8, "1");
  blocks.Write(16, "22");
  blocks.Write(40, "55555");
  EXPECT_EQ(blocks.BytesFrom(2), 7u);
  EXPECT_EQ(blocks.BytesFrom(6), 0u);
}

}  // namespace
}  // namespace metaring::fusefs
