// SPDX-License-Identifier: Apache-2.0
//
// A group has lost its majority, and one survivor is forced to be the only voter.
#include <gtest/gtest.h>

#include <vector>

#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

ForceOrder OrderFor(Cluster& cluster, uint64_t id, const std::vector<NodeId>& learners = {}) {
  const raft::Core& core = *cluster.engine(id).CoreOf(kGroup);
  return {core.log().last_index(), core.log().last_term(), core.term(), learners};
}

void CrashAllBut(Cluster& cluster, uint64_t survivor) {
  for (const uint64_t id : {1, 2, 3}) {
    if (id != survivor) cluster.node(id).Crash();
  }
  cluster.Run(5'000);
}

TEST(Force, AnInSyncSurvivorKeepsAWriteThatItDidNotKnowToBeCommitted) {
  Cluster cluster(3);
  cluster.Create({1, 2, 3}, kGroup, raft::WriteAck::kAllInSync);
  const uint64_t leader = cluster.Leader();
  const uint64_t survivor = leader % 3 + 1;
  bool acknowledged = false;
  cluster.engine(leader).Propose(kGroup, PutCommand("key", "last"), log::SpaceUse::kNormal,
                                 [&](const Result<state::Applied>& reply) {
                                   acknowledged = acknowledged || reply.has_value();
                                 });
  ASSERT_TRUE(cluster.StepUntil([&] { return acknowledged; }));
  cluster.Isolate(survivor);
  CrashAllBut(cluster, survivor);
  ASSERT_EQ(cluster.Stored(survivor, "key"), std::nullopt);

  ASSERT_TRUE(cluster.engine(survivor).Force(kGroup, OrderFor(cluster, survivor)));
  ASSERT_EQ(cluster.Leader(), survivor);
  EXPECT_EQ(*cluster.Get(survivor, ReadMode::kReadIndex, "key"), "last");
  EXPECT_TRUE(cluster.Put(survivor, "key", "new"));
}

TEST(Force, ALaggingSurvivorFollowsAndVotesAgain) {
  Cluster cluster(5);
  cluster.Create({1, 2, 3, 4, 5});
  cluster.Isolate(5);
  ASSERT_TRUE(cluster.Put(cluster.Leader(), "key", "value"));
  cluster.Run(1'000);
  CrashAllBut(cluster, 4);
  cluster.Isolate(5, false);

  ASSERT_TRUE(cluster.engine(4).Force(kGroup, OrderFor(cluster, 4, {NodeId(5)})));
  ASSERT_EQ(cluster.Leader(), 4u);
  ASSERT_TRUE(cluster.engine(4).SetVoters(kGroup, {NodeId(4), NodeId(5)}));
  EXPECT_TRUE(cluster.RunUntil(
      [&] { return cluster.engine(5).CoreOf(kGroup)->configuration().voters() == 2; }));
  EXPECT_EQ(cluster.Stored(5, "key"), "value");
}

TEST(Force, IsRefusedByALeaderAndForALogThatHasChanged) {
  Cluster cluster(3);
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t follower = leader % 3 + 1;
  EXPECT_EQ(cluster.engine(leader).Force(kGroup, OrderFor(cluster, leader)).error().code,
            ErrorCode::kBusy);
  const ForceOrder stale = OrderFor(cluster, follower);
  ASSERT_TRUE(cluster.Put(leader, "key", "value"));
  cluster.Run(1'000);
  EXPECT_EQ(cluster.engine(follower).Force(kGroup, stale).error().code, ErrorCode::kStale);
  EXPECT_EQ(cluster.engine(follower)
                .Force(kGroup, OrderFor(cluster, follower, {NodeId(follower)}))
                .error()
                .code,
            ErrorCode::kInvalidArgument);
  EXPECT_EQ(cluster.Leader(), leader);
}

TEST(Force, ADamagedOrEmptyReplicaCanBeTheLastOne) {
  Cluster cluster(1);
  cluster.engine(1).RecreateGroup(kGroup, raft::WriteAck::kMajority, {}, [](const Status&) {});
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.engine(1).Look(kGroup).has_value(); }));
  ASSERT_TRUE(cluster.engine(1).Force(kGroup, OrderFor(cluster, 1)));
  ASSERT_TRUE(cluster.Put(cluster.Leader(), "key", "value"));
  cluster.node(1).Crash();
  cluster.node(1).Start();
  ASSERT_EQ(cluster.Leader(), 1u);
  EXPECT_EQ(cluster.Stored(1, "key"), "value");
}

TEST(Force, ASplitOrderedWithItIsNotOverriddenByALaterOne) {
  Cluster cluster(3);
  cluster.Create({1, 2, 3});
  ASSERT_TRUE(cluster.Put(cluster.Leader(), "key", "outdated"));
  cluster.Run(1'000);
  CrashAllBut(cluster, 3);
  const SplitOrder keep{kGroup, kScope.keyspace, GroupOf(ClassId(256), kSlot)};
  SplitOrder discard = keep;
  discard.discard = true;
  Engine& engine = cluster.engine(3);
  ASSERT_TRUE(engine.Force(kGroup, OrderFor(cluster, 3)));
  ASSERT_TRUE(engine.Split(discard));
  ASSERT_TRUE(cluster.StepUntil([&] { return engine.Look(kGroup)->role == raft::Role::kLeader; }));
  ASSERT_TRUE(engine.Split(keep));
  cluster.Run(1'000);
  EXPECT_FALSE(engine.Look(keep.child));
  EXPECT_EQ(cluster.Stored(3, "key"), std::nullopt);
}

TEST(Force, CanBeRepeatedAfterACrashAtAnyStep) {
  for (int steps = 0; steps < 16; ++steps) {
    SCOPED_TRACE(steps);
    Cluster cluster(3);
    cluster.Create({1, 2, 3});
    ASSERT_TRUE(cluster.Put(cluster.Leader(), "key", "value"));
    cluster.Run(1'000);
    CrashAllBut(cluster, 3);
    ASSERT_TRUE(cluster.engine(3).Force(kGroup, OrderFor(cluster, 3)));
    const raft::Core& core = *cluster.engine(3).CoreOf(kGroup);
    cluster.StepUntil([&] { return core.commit_index() == core.log().last_index(); }, steps);
    cluster.node(3).Crash();
    cluster.node(3).Start();
    ASSERT_EQ(cluster.node(3).fatal(), "");
    if (cluster.engine(3).CoreOf(kGroup)->configuration().voters() == 3) {
      ASSERT_TRUE(cluster.engine(3).Force(kGroup, OrderFor(cluster, 3)));
    }
    ASSERT_EQ(cluster.Leader(), 3u);
    EXPECT_EQ(cluster.Stored(3, "key"), "value");
  }
}

}  // namespace
}  // namespace metaring::strong
