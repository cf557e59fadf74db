// SPDX-License-Identifier: Apache-2.0
//
// A replica that cannot decode a committed entry stops instead of skipping it.
#include <gtest/gtest.h>

#include <optional>

#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

Bytes CommandOfUnknownKind() {
  Bytes command = PutCommand("future", "value");
  command[1] = 99;
  return command;
}

bool HasStopped(Cluster& cluster, uint64_t id) {
  return cluster.engine(id).Look(kGroup)->stopped;
}

class Undecodable : public testing::TestWithParam<Bytes> {};

TEST_P(Undecodable, StopsTheGroupBeforeTheEntryAlsoAfterARestart) {
  constexpr GroupId kOther = GroupOf(ClassId(1), SlotId(8));
  Cluster cluster(1);
  cluster.Create({1});
  cluster.Create({1}, kOther);
  ASSERT_EQ(cluster.Leader(), 1U);
  ASSERT_TRUE(cluster.Put(1, "before", "value"));
  const raft::LogIndex applied = cluster.engine(1).Look(kGroup)->applied_index;
  std::optional<Result<state::Applied>> outcome;
  cluster.engine(1).Propose(kGroup, GetParam(), log::SpaceUse::kNormal,
                            [&](const Result<state::Applied>& reply) { outcome = reply; });
  cluster.engine(1).Propose(kGroup, PutCommand("after", "value"), log::SpaceUse::kNormal,
                            [](const Result<state::Applied>& reply) { EXPECT_FALSE(reply); });
  for (int start = 0; start < 3; ++start) {
    ASSERT_TRUE(cluster.RunUntil([&] { return HasStopped(cluster, 1); })) << start;
    cluster.Run(5'000);
    EXPECT_EQ(cluster.engine(1).Look(kGroup)->applied_index, applied);
    EXPECT_EQ(cluster.Stored(1, "before"), "value");
    EXPECT_EQ(cluster.Stored(1, "future"), std::nullopt);
    EXPECT_EQ(cluster.Stored(1, "after"), std::nullopt);
    EXPECT_EQ(cluster.Put(1, "key", "value").error().code, ErrorCode::kUnavailable);
    EXPECT_EQ(cluster.Get(1, ReadMode::kStale, "before").error().code, ErrorCode::kUnavailable);
    EXPECT_NE(cluster.engine(1).reads().Stopped().at(kGroup).find("cannot decode"), Bytes::npos);
    EXPECT_TRUE(cluster.Put(1, "key", "value", kOther));
    cluster.node(1).Crash();
    cluster.node(1).Start();
  }
  ASSERT_TRUE(outcome && !*outcome);
  EXPECT_EQ(outcome->error().code, ErrorCode::kUnknownOutcome);
}

INSTANTIATE_TEST_SUITE_P(Commands, Undecodable,
                         testing::Values(CommandOfUnknownKind(),
                                         PutCommand("future", "value") + "trailing"));

TEST(StopGroup, EveryReplicaThatCannotDecodeTheEntryStopsOrNeverLearnsOfIt) {
  Cluster cluster(3);
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  ASSERT_TRUE(cluster.Put(leader, "before", "value"));
  const raft::LogIndex applied = cluster.engine(leader).Look(kGroup)->applied_index;
  cluster.engine(leader).Propose(kGroup, CommandOfUnknownKind(), log::SpaceUse::kNormal,
                                 [](const Result<state::Applied>& reply) { EXPECT_FALSE(reply); });
  cluster.Run(20'000);
  EXPECT_TRUE(HasStopped(cluster, leader));
  for (const uint64_t id : {1U, 2U, 3U}) {
    EXPECT_LE(cluster.engine(id).Look(kGroup)->applied_index, applied) << id;
    EXPECT_NE(cluster.engine(id).Look(kGroup)->role, raft::Role::kLeader) << id;
  }
}

TEST(StopGroup, AStoppedReplicaHoldsNoRequestAndLearnsOfItsRemoval) {
  Cluster cluster(3);
  cluster.Create({1, 2, 3});
  ASSERT_EQ(cluster.Leader(), 1U);
  cluster.engine(3).StopGroup(kGroup, "for the test");
  bool answered = false;
  cluster.engine(3).AwaitLeader(kGroup, 60'000'000'000, [&](NodeId) { answered = true; });
  cluster.Run(100);
  EXPECT_TRUE(answered);
  ASSERT_TRUE(cluster.engine(1).SetVoters(kGroup, {NodeId(1), NodeId(2)}));
  cluster.Run(5'000);
  cluster.engine(3).AskIfLeft(kGroup, {NodeId(1)});
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.engine(3).Look(kGroup)->left; }));
}

TEST(StopGroup, TheOthersElectALeaderAndTheStoppedReplicaKeepsItsState) {
  for (const auto write_ack : {raft::WriteAck::kMajority, raft::WriteAck::kAllInSync}) {
    Cluster cluster(3);
    cluster.Create({1, 2, 3}, kGroup, write_ack);
    const uint64_t stopped = cluster.Leader();
    ASSERT_TRUE(cluster.Put(stopped, "key", "old"));
    cluster.engine(stopped).StopGroup(kGroup, "for the test");
    cluster.Run(10'000);
    const uint64_t leader = cluster.Leader();
    ASSERT_NE(leader, 0U);
    ASSERT_NE(leader, stopped);
    EXPECT_TRUE(cluster.Put(leader, "key", "new"));
    cluster.Run(5'000);
    EXPECT_EQ(cluster.Stored(stopped, "key"), "old");

    cluster.node(stopped).Crash();
    cluster.node(stopped).Start();
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(stopped, "key") == "new"; }));
    EXPECT_TRUE(cluster.engine(stopped).reads().Stopped().empty());
  }
}

}  // namespace
}  // namespace metaring::strong
