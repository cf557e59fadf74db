// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/staging.h"

#include <utility>
#include <vector>

#include "tests/unit/state/machine_fixture.h"

namespace metaring::state {
namespace {

Op StagedPut(Bytes key, uint64_t id) {
  Op op = MakePut(std::move(key), "");
  op.staged = id;
  return op;
}

class StagingTest : public MachineFixture {
 protected:
  void SetUp() override { ASSERT_TRUE(Apply(StageValues{7, {{"one"}, Compress(long_)}})); }

  std::vector<uint64_t> Unused() { return ListStaged(**store_->NewView(), kScope).value(); }
  bool HasChunk(uint64_t id) {
    return (*store_->NewView())->Contains(ChunkKey(kScope, id, 0)).value();
  }
  Bytes ValueOf(ByteView key) {
    const auto record = Get(key);
    return record ? Decode(record->codec, record->value).value() : "absent";
  }

  const Bytes long_ = Bytes(1000, 'x');
};

TEST_F(StagingTest, APutUsesTheValueAndADeleteFreesIt) {
  ASSERT_TRUE(Do({StagedPut("a", 7), StagedPut("b", 8)}));
  EXPECT_EQ(ValueOf("a"), "one");
  EXPECT_EQ(ValueOf("b"), long_);
  EXPECT_TRUE(Unused().empty());
  ASSERT_TRUE(Do({MakeOp(Op::Kind::kDelete, "a"), MakePut("b", "new")}));
  EXPECT_FALSE(HasChunk(7) || HasChunk(8));
}

TEST_F(StagingTest, AUsedValueCannotBeDroppedReplacedOrPutAgain) {
  ASSERT_TRUE(Do({StagedPut("a", 7)}));
  EXPECT_FALSE(Apply(StageValues{6, {{"other"}, {"other"}}}));
  EXPECT_FALSE(Do({StagedPut("b", 7)}));
  ASSERT_TRUE(Apply(StageValues{.dropped = {7, 8}}));
  EXPECT_EQ(ValueOf("a"), "one");
  EXPECT_FALSE(HasChunk(8));
  EXPECT_TRUE(Unused().empty());
}

TEST_F(StagingTest, AMissingValueFailsTheTransactionBeforeItWrites) {
  Transaction transaction;
  transaction.then_ops = {MakePut("a", "plain"), StagedPut("b", 7), StagedPut("c", 9)};
  const auto txn = store_->Begin();
  const auto reply = machine_.Apply(**txn, kScope, now_, ++version_, transaction);
  (*txn)->Commit(version_);
  ASSERT_FALSE(reply);
  EXPECT_EQ(reply.error().code, ErrorCode::kConflict);
  EXPECT_EQ(ValueOf("a"), "absent");
  EXPECT_EQ(Unused(), (std::vector<uint64_t>{7, 8}));
}

TEST_F(StagingTest, ARetryGetsTheFirstOutcome) {
  Transaction transaction;
  transaction.then_ops = {StagedPut("a", 7)};
  transaction.request_id = RequestId{1, 1, 1};
  const uint64_t version = Apply(transaction).value().version;
  EXPECT_EQ(Apply(transaction).value().version, version);
  EXPECT_EQ(ValueOf("a"), "one");
}

TEST_F(StagingTest, ACheckpointKeepsAReplacedValue) {
  ASSERT_TRUE(Do({StagedPut("a", 7)}));
  ASSERT_TRUE(Apply(BeginCheckpoint{CheckpointId(1), 60}));
  ASSERT_TRUE(Do({StagedPut("a", 8)}));
  const auto before = Read(**store_->NewView(), kScope, "a", CheckpointId(1)).value();
  EXPECT_EQ(before.value_or(Record()).value, "one");
  ASSERT_TRUE(Apply(EndCheckpoint{CheckpointId(1)}));
  EXPECT_FALSE(HasChunk(7));
  EXPECT_EQ(ValueOf("a"), long_);
}

TEST_F(StagingTest, HasTheDocumentedBytes) {
  const Bytes key = StagedKey(kScope, 7);
  EXPECT_EQ(key, Bytes("\0\0\0\0\0\1a\0\0\0\0\0\0\0\7", 15));
  const auto view = store_->NewView();
  EXPECT_EQ(Unseal(key, (*view)->Get(key)->value_or("")).value(), Bytes("\0\3\0\0\0", 5));
  EXPECT_EQ(EncodeCommand(kScope, 0, StageValues{7, {{"v"}}, {6}}),
            Bytes("\1\25\0\1\0\0\0\0\0\0\0\0\7\0\0\0\0\0\0\0\1\0\1v\1\6\0\0\0\0\0\0\0", 33));
  Transaction transaction;
  transaction.then_ops = {StagedPut("k", 7)};
  EXPECT_EQ(EncodeTransaction(transaction), Bytes("\0\0\1\201\1k\7\0\0\0\0\0\0\0\0", 15));
  EXPECT_FALSE(DecodeCommand(EncodeCommand(kScope, 0, Prepare{{1, 1}, SlotId(1), transaction})));
}

TEST(StagingValidation, RefusesBadRequests) {
  EXPECT_TRUE(Validate(StageRequest{"k", {{Bytes(kStageBytesMax, 'v')}}}));
  EXPECT_FALSE(Validate(StageRequest{"k", {{Bytes(kStageBytesMax, 'v')}, {"v"}}}));
  EXPECT_FALSE(Validate(StageRequest{"k", {Encoded()}}));
  EXPECT_FALSE(Validate(StageRequest{"k", {{"no frame", Codec::kZstd}}}));
  EXPECT_FALSE(Validate(StageRequest{.dropped = std::vector<uint64_t>(kStageItemsMax + 1)}));
  EXPECT_FALSE(ValidateStagedOps({StagedPut("a", 7), StagedPut("b", 7)}));
}

}  // namespace
}  // namespace metaring::state
