// SPDX-License-Identifier: Apache-2.0
//
// An idle group stops its heartbeats. It keeps its leader, never serves a read by an expired lease,
// and fails over once a follower has a reason to doubt the leader.
#include <gtest/gtest.h>

#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

EngineOptions WithSleep() {
  EngineOptions options;
  options.sleep.is_allowed = [] { return true; };
  return options;
}

// Three replicas, led by node 1, that have fallen asleep.
class SleepTest : public testing::Test {
 protected:
  SleepTest() {
    cluster_.Create({1, 2, 3});
    EXPECT_EQ(cluster_.Leader(), 1U);
    EXPECT_TRUE(cluster_.Put(1, "key", "old"));
    cluster_.Run(5'000);
    term_ = TermOf(1);
  }

  raft::Term TermOf(uint64_t id) { return cluster_.engine(id).Look(kGroup)->term; }
  uint64_t OtherLeader() {
    for (const uint64_t id : {2U, 3U}) {
      if (cluster_.engine(id).reads().Of(kGroup).led_term != raft::Term()) return id;
    }
    return 0;
  }
  bool FailsOverWithin(int64_t millis) {
    return cluster_.RunUntil([this] { return OtherLeader() != 0; }, millis);
  }
  uint64_t MessagesDuring(int64_t millis) {
    const uint64_t before = cluster_.network.messages;
    cluster_.Run(millis);
    return cluster_.network.messages - before;
  }
  // As a node's read threads do it, without the engine's loop.
  bool ReadsByLease() {
    const ReadTable& table = cluster_.engine(1).reads();
    return table.Judge({kGroup, ReadMode::kLease, {}}, table.Applied(kGroup)) ==
           raft::ReadVerdict::kServe;
  }

  Cluster cluster_{3, WithSleep()};
  raft::Term term_;
};

TEST_F(SleepTest, AnIdleGroupKeepsItsLeaderWithAHeartbeatInHalfAMinute) {
  EXPECT_LE(MessagesDuring(300'000), 2U * 2 * 11);
  EXPECT_EQ(cluster_.Leader(), 1U);
  EXPECT_EQ(TermOf(1), term_);
}

TEST_F(SleepTest, SingleRequestsAreServedWithoutWakingIt) {
  EXPECT_FALSE(ReadsByLease());
  EXPECT_TRUE(cluster_.Put(1, "key", "new"));
  EXPECT_EQ(*cluster_.Get(1, ReadMode::kLease, "key"), "new");
  cluster_.Run(500);
  EXPECT_EQ(MessagesDuring(10'000), 0U);
}

TEST_F(SleepTest, ADeposedLeaderThatSleepsServesNoRead) {
  cluster_.Isolate(1);
  for (const uint64_t id : {2U, 3U}) cluster_.engine(id).Doubt(NodeId(1));
  ASSERT_TRUE(FailsOverWithin(1'000));
  ASSERT_TRUE(cluster_.Put(OtherLeader(), "key", "new"));
  ASSERT_EQ(cluster_.engine(1).reads().Leader(kGroup), NodeId(1));
  EXPECT_FALSE(ReadsByLease());
  EXPECT_EQ(cluster_.Get(1, ReadMode::kLease, "key").error().code, ErrorCode::kUnavailable);
}

TEST_F(SleepTest, OneFollowerThatDoubtsIsEnough) {
  cluster_.node(1).Crash();
  cluster_.engine(3).Doubt(NodeId(1));
  EXPECT_TRUE(FailsOverWithin(2'000));
}

TEST_F(SleepTest, WithoutAnyDoubtThePromiseRunsOut) {
  cluster_.node(1).Crash();
  EXPECT_TRUE(FailsOverWithin(91'000));
}

TEST_F(SleepTest, FalseDoubtsCostLittleAndCauseNoElection) {
  uint64_t messages = 0;
  for (int tenth = 0; tenth < 100; ++tenth) {
    cluster_.engine(2).Doubt(NodeId(1));
    messages += MessagesDuring(100);
  }
  EXPECT_LE(messages, 3U * 11);
  EXPECT_EQ(TermOf(2), term_);
}

TEST_F(SleepTest, ABusyGroupHasALeaseAndFailsOverWithoutDoubts) {
  for (int i = 0; i < 4; ++i) ASSERT_TRUE(cluster_.Get(1, ReadMode::kLease, "key"));
  for (int tenth = 0; tenth < 200; ++tenth) {
    cluster_.Run(100);
    ASSERT_TRUE(ReadsByLease()) << tenth;
  }
  cluster_.Isolate(1);
  EXPECT_TRUE(FailsOverWithin(1'200));
}

TEST_F(SleepTest, ALeaderThatIsCutOffStepsDownWhenItIsUsed) {
  cluster_.Isolate(1);
  EXPECT_EQ(cluster_.Put(1, "key", "new").error().code, ErrorCode::kUnknownOutcome);
}

TEST_F(SleepTest, ARestartedFollowerFindsItsLeaderAndSleepsAgain) {
  cluster_.node(3).Crash();
  cluster_.node(3).Start();
  cluster_.Run(5'000);
  EXPECT_EQ(cluster_.engine(3).reads().Leader(kGroup), NodeId(1));
  EXPECT_EQ(TermOf(1), term_);
  EXPECT_EQ(MessagesDuring(10'000), 0U);
}

TEST_F(SleepTest, ARestartedLeaderIsReplaced) {
  cluster_.node(1).Crash();
  cluster_.node(1).Start();
  EXPECT_TRUE(FailsOverWithin(1'000));
}

}  // namespace
}  // namespace metaring::strong
