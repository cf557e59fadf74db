// SPDX-License-Identifier: Apache-2.0
//
// What the engine does for a replica that moves: the rate limit, and asking whether one has left.
#include <gtest/gtest.h>

#include <string>

#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

// Returns how long it takes node 2 to become a voter of a group of 3 MiB, at 1 MiB/s.
int64_t MillisToMove(uint64_t log_keep_bytes, uint64_t snapshots) {
  EngineOptions options;
  options.log_keep_bytes = log_keep_bytes;
  Cluster cluster(2, options);
  cluster.Create({1});
  cluster.engine(2).CreateGroup(kGroup, raft::WriteAck::kMajority, {}, [](const Status&) {});
  EXPECT_EQ(cluster.Leader(), 1U);
  for (int i = 0; i < 48; ++i) EXPECT_TRUE(cluster.Put(1, std::to_string(i), Bytes(64 << 10, 'v')));
  cluster.engine(1).SetMoveRate(1 << 20);
  const int64_t begin_ns = cluster.time.now_ns();
  EXPECT_TRUE(cluster.engine(1).SetVoters(kGroup, {NodeId(1), NodeId(2)}));
  cluster.Run(500);
  EXPECT_TRUE(cluster.Put(1, "meanwhile", "not held up"));
  EXPECT_LT(cluster.time.now_ns() - begin_ns, 600'000'000);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.engine(1).Look(kGroup)->target.empty(); }));
  EXPECT_EQ(cluster.engine(1).counters().snapshots_sent, snapshots);
  EXPECT_GE(cluster.engine(1).counters().bytes_moved, uint64_t{3} << 20);
  return (cluster.time.now_ns() - begin_ns) / 1'000'000;
}

TEST(ReplicaMove, EntriesAndSnapshotsKeepToTheRate) {
  for (const int64_t millis : {MillisToMove(256 << 20, 0), MillisToMove(64 << 10, 1)}) {
    EXPECT_GE(millis, 2'000);
    EXPECT_LE(millis, 4'500);
  }
}

TEST(ReplicaMove, ALearnerThatMissedItsRemovalCanAsk) {
  Cluster cluster(2);
  cluster.Create({1});
  cluster.engine(2).CreateGroup(kGroup, raft::WriteAck::kMajority, {}, [](const Status&) {});
  ASSERT_EQ(cluster.Leader(), 1U);
  const raft::Configuration with_learner({{NodeId(1)}, {NodeId(2), raft::MemberRole::kLearner}});
  ASSERT_TRUE(cluster.engine(1).ChangeConfiguration(kGroup, with_learner));
  const auto has_left = [&] {
    cluster.engine(2).AskIfLeft(kGroup, {NodeId(1)});
    cluster.Run(1'000);
    return cluster.engine(2).Look(kGroup)->left;
  };
  cluster.Run(1'000);
  EXPECT_FALSE(has_left());
  cluster.Isolate(2);
  ASSERT_TRUE(cluster.engine(1).SetVoters(kGroup, {NodeId(1)}));
  cluster.Run(5'000);
  cluster.Isolate(2, false);
  cluster.Run(5'000);
  ASSERT_FALSE(cluster.engine(2).Look(kGroup)->left);
  EXPECT_TRUE(has_left());
}

}  // namespace
}  // namespace metaring::strong
