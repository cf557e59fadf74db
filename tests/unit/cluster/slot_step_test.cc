// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/slot_step.h"

#include <gtest/gtest.h>

#include "kvnode/state/machine.h"
#include "kvnode/strong/group/ids.h"

namespace metaring::cluster {
namespace {

constexpr state::Scope kStepScope{SlotId(7), KeyspaceId(3)};
constexpr GroupId kStepGroup = strong::GroupOf(strong::ClassId(1), SlotId(7));
constexpr state::TxnId kStepTxn{uint64_t{1} << 63, 5};

Result<SlotStep> ThereAndBack(const SlotStep& step) {
  return FromWire(ToWire(Envelope{"c", NodeId(1), NodeId(2), 0}, step));
}

template <typename Body>
Result<SlotStep> OfCommand(const Body& body, GroupId group = kStepGroup) {
  SlotStep step;
  step.group = group;
  step.keyspace = kStepScope.keyspace;
  step.command = state::EncodeCommand(kStepScope, 1, body);
  return ThereAndBack(step);
}

state::Prepare PrepareOf(state::Op::Kind kind) {
  state::Prepare prepare{kStepTxn, SlotId(1), {}};
  state::Op& op = prepare.part.then_ops.emplace_back();
  op.kind = kind;
  op.key = "k";
  return prepare;
}

TEST(SlotStepWire, StepsArriveAsTheyWere) {
  const auto prepare = OfCommand(PrepareOf(state::Op::Kind::kPut));
  ASSERT_TRUE(prepare) << prepare.error().message;
  EXPECT_EQ(prepare->group, kStepGroup);
  EXPECT_FALSE(prepare->uses_reserve);
  EXPECT_TRUE(OfCommand(PrepareOf(state::Op::Kind::kDelete))->uses_reserve);
  EXPECT_TRUE(OfCommand(state::Settle{kStepTxn, true})->uses_reserve);
  EXPECT_TRUE(OfCommand(state::Resolve{kStepTxn}));
  EXPECT_TRUE(OfCommand(state::Forget{{kStepTxn}}));
  EXPECT_TRUE(OfCommand(state::BeginCheckpoint{state::CheckpointId(1), 60})->uses_reserve);
  EXPECT_TRUE(OfCommand(state::EndCheckpoint{state::CheckpointId(1)})->uses_reserve);
  SlotStep hold;
  hold.checkpoint = CheckpointStep{state::CheckpointId(uint64_t{1} << 63), kHoldMax};
  EXPECT_EQ(ThereAndBack(hold)->checkpoint->id, hold.checkpoint->id);
  EXPECT_EQ(ThereAndBack(hold)->checkpoint->hold, kHoldMax);
  hold.checkpoint->hold = kHoldMax + std::chrono::milliseconds(1);
  EXPECT_FALSE(ThereAndBack(hold));
  hold.checkpoint->hold.reset();
  EXPECT_FALSE(ThereAndBack(hold)->checkpoint->hold);
  SlotStep look;
  look.inquired = kStepTxn;
  EXPECT_EQ(ThereAndBack(look)->inquired, kStepTxn);
  SlotStep read;
  read.keys = {"a", ""};
  EXPECT_EQ(ThereAndBack(read)->keys, read.keys);
}

TEST(SlotStepWire, OnlyAHoldIsRelayedToANamedNode) {
  SlotStep look;
  look.inquired = kStepTxn;
  EXPECT_FALSE(ThereAndBack(look)->relay_to);
  look.relay_to = NodeId();
  EXPECT_EQ(ThereAndBack(look)->relay_to, NodeId());
  look.relay_to = NodeId(3);
  EXPECT_FALSE(ThereAndBack(look));
  SlotStep hold;
  hold.checkpoint = CheckpointStep{state::CheckpointId(1), kHoldMax};
  hold.relay_to = NodeId(3);
  EXPECT_EQ(ThereAndBack(hold)->relay_to, NodeId(3));
  hold.relay_to = NodeId();
  EXPECT_FALSE(ThereAndBack(hold));
  hold.relay_to = NodeId(uint64_t{1} << 63);
  EXPECT_FALSE(ThereAndBack(hold));
}

TEST(SlotStepWire, NothingElseIsAStep) {
  EXPECT_FALSE(OfCommand(state::Transaction()));
  EXPECT_FALSE(OfCommand(state::StageChunk()));
  EXPECT_FALSE(OfCommand(state::Decide()));
  EXPECT_FALSE(OfCommand(state::Settle(), strong::GroupOf(strong::ClassId(1), SlotId(8))));
  EXPECT_FALSE(OfCommand(state::Forget{std::vector<state::TxnId>(2000)}));
  state::Prepare wrong = PrepareOf(state::Op::Kind::kPut);
  wrong.part.then_ops[0].key = Bytes(state::kKeyBytesMax + 1, 'k');
  EXPECT_FALSE(OfCommand(wrong));
  wrong = PrepareOf(state::Op::Kind::kPut);
  wrong.part.else_reads = {"k"};
  EXPECT_FALSE(OfCommand(wrong));
  wire::SlotStepRequest request;
  EXPECT_EQ(FromWire(wire::SlotStepRequest(request)).error().code, ErrorCode::kInvalidArgument);
  request.__set_command("nonsense");
  EXPECT_FALSE(FromWire(wire::SlotStepRequest(request)));
  request.__set_keys({"k"});
  EXPECT_FALSE(FromWire(wire::SlotStepRequest(request)));
}

TEST(SlotStepWire, RepliesAreCheckedToo) {
  state::Applied applied;
  applied.state = state::TxnState::kCommitted;
  applied.floor = kStepTxn;
  applied.held_by = {{kStepTxn, SlotId(9)}};
  const auto back = FromWire(ToWire(state::Applied(applied)));
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(back->state, applied.state);
  EXPECT_EQ(back->floor, applied.floor);
  EXPECT_EQ(back->held_by, applied.held_by);
  EXPECT_FALSE(FromWire(wire::SlotStepReply()));
  wire::SlotStepReply reply = ToWire(state::Applied(applied));
  reply.held_by[0].home = 1 << 20;
  EXPECT_FALSE(FromWire(std::move(reply)));
}

}  // namespace
}  // namespace metaring::cluster
