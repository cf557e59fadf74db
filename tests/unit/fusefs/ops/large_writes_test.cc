// SPDX-License-Identifier: Apache-2.0
//
// A write that takes several transactions: where they are coordinated, and what they do when
// another client changes the file between two of them.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <optional>
#include <vector>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/block_merge.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/spread_kv.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

class ShareRecorder final : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  client::KeySlots slots() override {
    client::KeySlots known = SlotsOfVolume(1024);
    known.staging = staging;
    return known;
  }
  Result<std::optional<client::Record>> Get(ByteView key) override {
    if (!first_keys.empty()) ++later_gets;
    return PassingKv::Get(key);
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    if (first_keys.size() == 1 && before_second) before_second();
    first_keys.push_back(transaction.compares.front().key);
    staged_blocks.push_back(std::ranges::count(transaction.then_ops, true, &client::Op::may_stage));
    if (staged_blocks.back() > 0 && staging_error) return Fail(*staging_error, "refused");
    return PassingKv::Transact(transaction);
  }

  client::StagingLimits staging;
  std::optional<ErrorCode> staging_error;
  std::vector<int64_t> staged_blocks;  // of each transaction
  std::vector<Bytes> first_keys;
  int later_gets = 0;  // after the first transaction
  std::function<void()> before_second;
};

class LargeWrites : public ::testing::Test {
 protected:
  Result<Node> Write(const Bytes& data) {
    WriteBackRequest request;
    request.ref = file_.ref();
    request.ranges = RangesOf(0, data, fs_.volume().options.block_bytes);
    request.size = std::ssize(data);
    return WriteBack(fs_.ctx().Over(kv_), request);
  }
  Node Current() { return *GetAttr(fs_.ctx(), file_.ref()); }

  TestVolume fs_;
  ShareRecorder kv_{fs_.kv()};
  const Node file_ = fs_.MakeFile("f");
};

TEST_F(LargeWrites, AllButTheLastShareHaveTheirHomeAtTheBlocks) {
  const Bytes data(3 * kBatchBytesMax + 5, 'a');
  ASSERT_OK(Write(data));
  const Inode inode = Current().inode;
  const Bytes block = keys::Block(inode.ino, inode.generation, 0);
  std::vector<bool> at_blocks;
  at_blocks.reserve(kv_.first_keys.size());
  for (const Bytes& key : kv_.first_keys) at_blocks.push_back(kv_.slots().AreTogether(key, block));
  EXPECT_EQ(at_blocks, (std::vector<bool>{true, true, true, false}));
  EXPECT_EQ(kv_.later_gets, 0);
  EXPECT_EQ(inode.bytes_allocated, std::ssize(data));
  EXPECT_TRUE(fs_.Read(Current()) == data);
}

TEST_F(LargeWrites, AllButTheLastBlockAreStaged) {
  const size_t block = fs_.volume().options.block_bytes;
  kv_.staging = {2 * block, 4 * block};
  const Bytes data(8 * block, 'a');
  ASSERT_OK(Write(data));
  EXPECT_EQ(kv_.staged_blocks, (std::vector<int64_t>{4, 3, 0}));
  EXPECT_EQ(Current().inode.bytes_allocated, std::ssize(data));
  EXPECT_TRUE(fs_.Read(Current()) == data);
}

TEST_F(LargeWrites, PlainSharesFollowARefusedStagedOneButNotAnUncertainOne) {
  const size_t block = fs_.volume().options.block_bytes;
  kv_.staging = {2 * block, 4 * block};
  const Bytes data(8 * block, 'a');
  kv_.staging_error = ErrorCode::kUnknownOutcome;
  EXPECT_CODE(Write(data), ErrorCode::kUnknownOutcome);
  kv_.staging_error = ErrorCode::kConflict;
  ASSERT_OK(Write(data));
  EXPECT_EQ(kv_.staged_blocks, (std::vector<int64_t>{4, 4, 0}));
  EXPECT_TRUE(fs_.Read(Current()) == data);
}

TEST_F(LargeWrites, AShareDoesNotUndoATruncationAfterTheShareBefore) {
  kv_.before_second = [&] {
    SetAttrRequest truncate;
    truncate.ref = file_.ref();
    truncate.size = 0;
    EXPECT_OK(SetAttr(fs_.ctx(), truncate));
  };
  ASSERT_OK(Write(Bytes(3 * kBatchBytesMax, 'a')));
  EXPECT_TRUE(fs_.Read(Current()) == Bytes(kBatchBytesMax, '\0') + Bytes(2 * kBatchBytesMax, 'a'));
  EXPECT_EQ(Current().inode.bytes_allocated, static_cast<int64_t>(2 * kBatchBytesMax));
}

// The clock stands still, so the other client's write leaves the record's value as it was.
TEST_F(LargeWrites, AShareThatMergesABlockNoticesAnyWriteAfterItsRead) {
  Bytes expected(2 * kBatchBytesMax, '.');
  fs_.Write(file_, 0, expected);
  const size_t mine = kBatchBytesMax + 10;
  kv_.before_second = [&] { fs_.Write(Current(), static_cast<int64_t>(mine) + 5, "other"); };
  ASSERT_OK(Write(Bytes(mine, 'a')));
  expected.replace(0, mine, mine, 'a');
  expected.replace(mine + 5, 5, "other");
  EXPECT_TRUE(fs_.Read(Current()) == expected);
}

}  // namespace
}  // namespace metaring::fusefs
