// SPDX-License-Identifier: Apache-2.0
//
// A keyspace leaves a shared group for one of its own, on replicas that are current, late,
// restarted or new.
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/strong/group/split_record.h"
#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

constexpr GroupId kChild = GroupOf(ClassId(256), kSlot);
constexpr state::Scope kNeighbour{kSlot, KeyspaceId(6)};
constexpr SplitOrder kOrder{kGroup, kScope.keyspace, kChild};

class SplitTest : public testing::Test {
 protected:
  static EngineOptions ShortLog() {
    EngineOptions options;
    options.log_keep_bytes = 200'000;
    options.install_bytes_max = 100'000;
    return options;
  }

  SplitTest() : cluster(4, ShortLog()) {
    cluster.Create({1, 2, 3});
    leader = cluster.Leader();
    follower = leader % 3 + 1;
    EXPECT_TRUE(cluster.Put(leader, "key", "before"));
  }

  Result<state::Applied> Propose(GroupId group, const Bytes& command) {
    const auto reply = std::make_shared<std::optional<Result<state::Applied>>>();
    cluster.engine(cluster.Leader(group))
        .Propose(group, command, log::SpaceUse::kNormal,
                 [reply](const Result<state::Applied>& result) { *reply = result; });
    if (!cluster.RunUntil([&] { return reply->has_value(); })) {
      return Fail(ErrorCode::kDeadlineExceeded, "no answer");
    }
    return **reply;
  }

  void SplitNow() {
    ASSERT_TRUE(cluster.engine(leader).Split(kOrder));
    ASSERT_NE(cluster.Leader(kChild), 0u);
  }

  void PutInChild(const Bytes& value) { ASSERT_TRUE(Propose(kChild, PutCommand("key", value))); }

  void WipeFollower() {
    cluster.node(follower).ReplaceDisks();
    cluster.node(follower).Start();
    cluster.engine(follower).RecreateGroup(
        kGroup, raft::WriteAck::kMajority,
        raft::Configuration::OfVoters({NodeId(1), NodeId(2), NodeId(3)}), [](const Status&) {});
  }

  void RepairFollower() {
    WipeFollower();
    cluster.Run(10'000);
    ASSERT_FALSE(cluster.engine(follower).Look(kGroup)->damaged);
  }

  // While the follower is away, so that the new leader never hears from it.
  void SplitUnderANewLeaderThatThenDies() {
    cluster.node(leader).Crash();
    cluster.node(leader).Start();
    leader = cluster.Leader();
    ASSERT_TRUE(cluster.Put(leader, "other", "x"));
    SplitNow();
    PutInChild("between");
    cluster.node(leader).Crash();
  }

  void TruncateParentLog() {
    const raft::LogIndex last = cluster.engine(leader).Look(kGroup)->last_index;
    for (int i = 0; cluster.engine(leader).Look(kGroup)->log_base <= last; ++i) {
      ASSERT_LT(i, 2'000);
      ASSERT_TRUE(Propose(kGroup, PutCommand("filler", Bytes(20'000, 'f'), kNeighbour)));
    }
  }

  void CreateEmpty(uint64_t id, GroupId group) {
    cluster.engine(id).CreateGroup(group, raft::WriteAck::kMajority, {}, [](const Status&) {});
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.engine(id).Look(group).has_value(); }));
  }

  void JoinChild(uint64_t id) {
    ASSERT_TRUE(cluster.RunUntil([&] { return cluster.engine(id).ClaimKeyspace(kOrder); }));
    CreateEmpty(id, kChild);
  }

  void AddFourthVoter(GroupId group) {
    ASSERT_TRUE(cluster.engine(cluster.Leader(group))
                    .SetVoters(group, {NodeId(1), NodeId(2), NodeId(3), NodeId(4)}));
    AwaitCaughtUp(4, group);
  }

  void AwaitCaughtUp(uint64_t id, GroupId group) {
    const uint64_t leading = cluster.Leader(group);
    ASSERT_TRUE(cluster.RunUntil([&] {
      const auto status = cluster.engine(id).Look(group);
      return status && status->applied_index == cluster.engine(leading).Look(group)->last_index;
    }));
  }

  Cluster cluster;
  uint64_t leader = 0;
  uint64_t follower = 0;
};

TEST_F(SplitTest, TheChildHasTheDataAndHigherVersions) {
  const auto before = cluster.Put(leader, "other", "x");
  SplitNow();
  const auto after = Propose(kChild, PutCommand("other", "y"));
  ASSERT_TRUE(before && after);
  EXPECT_GT(after->version, before->version);
  for (const uint64_t id : {1, 2, 3}) {
    AwaitCaughtUp(id, kChild);
    EXPECT_EQ(cluster.Stored(id, "key"), "before");
    EXPECT_EQ(cluster.Stored(id, "other"), "y");
    EXPECT_EQ(cluster.engine(id).reads().splits().Owner(kGroup, kScope.keyspace), kChild);
    EXPECT_EQ(cluster.engine(id).reads().splits().Owner(kGroup, kNeighbour.keyspace), kGroup);
  }
}

TEST_F(SplitTest, TheParentRejectsTheKeyspaceAndServesTheOthers) {
  SplitNow();
  const auto rejected = Propose(kGroup, PutCommand("key", "late"));
  ASSERT_FALSE(rejected);
  EXPECT_EQ(rejected.error().code, ErrorCode::kUnavailable);
  EXPECT_EQ(cluster.Stored(leader, "key"), "before");
  EXPECT_TRUE(Propose(kGroup, PutCommand("key", "neighbour", kNeighbour)));
}

TEST_F(SplitTest, ARetriedRequestAndAPreparedTransactionCarryOver) {
  state::Transaction add;
  add.then_ops.push_back({.kind = state::Op::Kind::kAdd, .key = "sum", .value = {}, .delta = 1});
  add.request_id = state::RequestId{.client = 9, .sequence = 1};
  const auto first = Propose(kGroup, state::EncodeCommand(kScope, 0, add));
  state::Prepare prepare{{5, 6}, SlotId(1), {}};
  prepare.part.then_ops.push_back({.key = "key", .value = "prepared"});
  ASSERT_TRUE(Propose(kGroup, state::EncodeCommand(kScope, 0, prepare)));
  SplitNow();
  const auto retry = Propose(kChild, state::EncodeCommand(kScope, 0, add));
  ASSERT_TRUE(first && retry);
  EXPECT_EQ(retry->version, first->version);
  EXPECT_FALSE(Propose(kChild, PutCommand("key", "blocked"))->held_by.empty());
  ASSERT_TRUE(Propose(kChild, state::EncodeCommand(kScope, 0, state::Settle{prepare.id, true})));
  EXPECT_EQ(cluster.Stored(cluster.Leader(kChild), "key"), "prepared");
  EXPECT_EQ(cluster.Stored(cluster.Leader(kChild), "sum"), state::EncodeI64(1));
}

TEST_F(SplitTest, ASecondSplitEntryChangesNothing) {
  SplitNow();
  PutInChild("after");
  ASSERT_TRUE(cluster.engine(leader).Split(kOrder));
  cluster.Run(1'000);
  cluster.node(leader).Crash();
  cluster.node(leader).Start();
  AwaitCaughtUp(leader, kChild);
  EXPECT_EQ(cluster.Stored(leader, "key"), "after");
}

TEST_F(SplitTest, TheChildStartsOnlyWhenItsRecordIsFlushed) {
  cluster.node(follower).flushes_held = true;
  SplitNow();
  PutInChild("after");
  cluster.Run(1'000);
  EXPECT_FALSE(cluster.engine(follower).Look(kChild));
  EXPECT_FALSE(cluster.engine(follower).ClaimKeyspace(kOrder));
  cluster.node(follower).Crash();
  cluster.node(follower).flushes_held = false;
  cluster.node(follower).Start();
  AwaitCaughtUp(follower, kChild);
  EXPECT_EQ(cluster.Stored(follower, "key"), "after");
}

TEST_F(SplitTest, AReplicaThatSkipsTheSplitByASnapshotJoinsEmpty) {
  AwaitCaughtUp(follower, kGroup);
  cluster.Isolate(follower);
  SplitNow();
  PutInChild("after");
  TruncateParentLog();
  EXPECT_FALSE(cluster.engine(follower).ClaimKeyspace(kOrder));
  cluster.Isolate(follower, false);
  AwaitCaughtUp(follower, kGroup);
  EXPECT_EQ(cluster.Stored(follower, "key"), std::nullopt);
  JoinChild(follower);
  AwaitCaughtUp(follower, kChild);
  EXPECT_EQ(cluster.Stored(follower, "key"), "after");
}

TEST_F(SplitTest, ReplayingTheParentLeavesTheChildAlone) {
  SplitNow();
  PutInChild("after");
  JoinChild(4);
  AddFourthVoter(kChild);
  cluster.node(4).Crash();
  cluster.node(4).Start();
  CreateEmpty(4, kGroup);
  AddFourthVoter(kGroup);
  EXPECT_EQ(cluster.engine(4).Look(kGroup)->log_base, raft::LogIndex());
  AwaitCaughtUp(4, kChild);
  EXPECT_EQ(cluster.Stored(4, "key"), "after");
}

TEST_F(SplitTest, DestroyingTheParentKeepsTheChildsData) {
  SplitNow();
  AwaitCaughtUp(follower, kChild);
  bool destroyed = false;
  cluster.engine(follower).DestroyGroup(kGroup, [&](const Status&) { destroyed = true; });
  ASSERT_TRUE(cluster.RunUntil([&] { return destroyed; }));
  EXPECT_EQ(cluster.Stored(follower, "key"), "before");
}

TEST_F(SplitTest, ANodeWithNewDisksThatSplitsAgainDoesNotVoteAtOnce) {
  SplitNow();
  PutInChild("after");
  WipeFollower();
  ASSERT_TRUE(cluster.StepUntil([&] { return cluster.engine(follower).Look(kChild).has_value(); }));
  EXPECT_TRUE(cluster.engine(follower).CoreOf(kChild)->forgot());
  ASSERT_TRUE(cluster.RunUntil([&] { return !cluster.engine(follower).Look(kChild)->damaged; }));
  AwaitCaughtUp(follower, kChild);
  EXPECT_EQ(cluster.Stored(follower, "key"), "after");
}

TEST_F(SplitTest, ANewLeaderDoesNotTakeRepairedReplicasForDamaged) {
  RepairFollower();
  // The repaired replica misses a write, so the third one wins the election.
  cluster.node(follower).Crash();
  ASSERT_TRUE(cluster.Put(leader, "other", "x"));
  cluster.node(leader).Crash();
  cluster.node(follower).Start();
  const uint64_t third = 6 - leader - follower;
  ASSERT_TRUE(cluster.StepUntil([&] { return cluster.engine(third).Split(kOrder).has_value(); }));
  ASSERT_NE(cluster.Leader(kChild), 0u);
  PutInChild("after");
}

TEST_F(SplitTest, ARepairedReplicaThatWasDownDuringTheSplitVotes) {
  RepairFollower();
  cluster.node(follower).Crash();
  SplitUnderANewLeaderThatThenDies();
  cluster.node(follower).Start();
  ASSERT_NE(cluster.Leader(kChild), 0u);
  PutInChild("after");
}

TEST_F(SplitTest, ARepairedReplicaThatWasCutOffDuringTheSplitVotes) {
  RepairFollower();
  cluster.Isolate(follower);
  SplitUnderANewLeaderThatThenDies();
  cluster.Isolate(follower, false);
  ASSERT_NE(cluster.Leader(kChild), 0u);
  PutInChild("after");
}

TEST_F(SplitTest, ARestartDoesNotMakeAnEmptyReplicaCountAsRepaired) {
  SplitNow();
  PutInChild("after");
  cluster.Isolate(follower);
  cluster.node(follower).ReplaceDisks();
  cluster.node(follower).Start();
  // Like a discarded old copy, it ends up undamaged, with a damage number and an old term.
  CreateEmpty(follower, kGroup);
  cluster.Run(1'000);
  cluster.engine(follower).DestroyGroup(kGroup, [](const Status&) {});
  cluster.Run(5'000);
  CreateEmpty(follower, kGroup);
  cluster.Run(1'000);
  cluster.node(follower).Crash();
  cluster.node(follower).Start();
  ASSERT_FALSE(cluster.engine(follower).CoreOf(kGroup)->damaged());
  cluster.Isolate(follower, false);
  ASSERT_TRUE(cluster.StepUntil([&] { return cluster.engine(follower).Look(kChild).has_value(); }));
  EXPECT_TRUE(cluster.engine(follower).CoreOf(kChild)->forgot());
}

TEST_F(SplitTest, DiscardingErasesTheDataAndCreatesNoChild) {
  SplitOrder discard = kOrder;
  discard.discard = true;
  ASSERT_TRUE(cluster.engine(leader).Split(discard));
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.engine(leader).ClaimKeyspace(kOrder); }));
  EXPECT_FALSE(cluster.engine(leader).Look(kChild));
  EXPECT_EQ(cluster.Stored(leader, "key"), std::nullopt);
}

TEST(SplitCrash, EveryNodeMayCrashAtAnyStep) {
  for (int steps = 0; steps < 120; steps += 3) {
    SCOPED_TRACE(steps);
    Cluster cluster(3);
    cluster.Create({1, 2, 3});
    const auto before = cluster.Put(cluster.Leader(), "key", "before");
    ASSERT_TRUE(cluster.engine(cluster.Leader()).Split(kOrder));
    cluster.StepUntil([] { return false; }, steps);
    for (const uint64_t id : {1, 2, 3}) cluster.node(id).Crash();
    for (const uint64_t id : {1, 2, 3}) {
      cluster.node(id).Start();
      ASSERT_EQ(cluster.node(id).fatal(), "");
    }
    ASSERT_TRUE(cluster.engine(cluster.Leader()).Split(kOrder));
    const auto after = cluster.Put(cluster.Leader(kChild), "other", "after", kChild);
    ASSERT_TRUE(before && after);
    EXPECT_GT(after->version, before->version);
    cluster.Run(2'000);
    for (const uint64_t id : {1, 2, 3}) {
      EXPECT_EQ(cluster.Stored(id, "key"), "before");
      EXPECT_EQ(cluster.Stored(id, "other"), "after");
    }
  }
}

TEST(SplitRecord, HasFixedBytes) {
  const SplitEntry entry{
      KeyspaceId(5), GroupId(7), raft::Configuration::OfVoters({NodeId(2)}), {raft::RepairId(3)}};
  const Bytes raw("\x05\x07\x01\x03\x01\x02\x00", 7);
  EXPECT_EQ(EncodeSplit(entry), raw);
  EXPECT_EQ(EncodeSplit(*DecodeSplit(raw)), raw);
  for (size_t size = 0; size < raw.size(); ++size) EXPECT_FALSE(DecodeSplit(raw.substr(0, size)));
  const Bytes key("\xff\xff\x6f\x00\x03\x00\x07\x00\x00\x00\x05", 11);
  EXPECT_EQ(SplitMarkerKey(GroupId(0x30007), KeyspaceId(5)), key);
  EXPECT_EQ(DecodeSplitMarker(key, Bytes("\x01\x00\x00\x07", 4))->child, GroupId(0x1000007));
  EXPECT_FALSE(DecodeSplitMarker(key, SplitMarkerValue(GroupId(0x1000008))));
}

}  // namespace
}  // namespace metaring::strong
