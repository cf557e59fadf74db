// SPDX-License-Identifier: Apache-2.0
//
// One disk that is full or hangs stops nothing that a majority can do.
#include <gtest/gtest.h>

#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

// Three replicas, led by 1.
class DiskWatchTest : public testing::Test {
 protected:
  void Found(raft::WriteAck write_ack = raft::WriteAck::kMajority) {
    cluster_.Create({1, 2, 3}, kGroup, write_ack);
    ASSERT_EQ(cluster_.Leader(), 1u);
    ASSERT_TRUE(cluster_.Put(1, "key", "old"));
    cluster_.Run(2'000);
  }
  GroupStatus At(uint64_t node) { return *cluster_.engine(node).Look(kGroup); }
  std::optional<ErrorCode> RefusalOfPut(uint64_t node) {
    const auto put = cluster_.Put(node, "key", "new");
    return put ? std::nullopt : std::optional(put.error().code);
  }

  Cluster cluster_{3};
};

TEST_F(DiskWatchTest, AFullLeaderSendsWritersToWhoHasRoom) {
  Found();
  cluster_.node(1).store().full = true;
  EXPECT_EQ(RefusalOfPut(1), ErrorCode::kUnavailable);
  ASSERT_EQ(cluster_.Leader(), 2u);
  EXPECT_EQ(RefusalOfPut(2), std::nullopt);
  cluster_.Run(1'000);
  EXPECT_TRUE(At(2).members[0].disk_blocked);
  cluster_.node(1).store().full = false;
  cluster_.Run(1'000);
  EXPECT_FALSE(At(2).members[0].disk_blocked);
}

TEST_F(DiskWatchTest, AGroupWithoutWritesAlsoLeavesAFullLeader) {
  Found();
  cluster_.node(1).store().full = true;
  cluster_.Run(20'000);
  EXPECT_EQ(cluster_.Leader(), 2u);
}

TEST_F(DiskWatchTest, WithoutAMajorityThatHasRoomItStaysAndSaysSo) {
  Found();
  const raft::Term term = At(1).term;
  cluster_.node(1).store().full = cluster_.node(3).store().full = true;
  cluster_.Run(10'000);
  EXPECT_EQ(RefusalOfPut(1), ErrorCode::kNoSpace);
  EXPECT_EQ(At(1).term, term);
  EXPECT_EQ(*cluster_.Get(1, ReadMode::kLease, "key"), "old");
}

TEST_F(DiskWatchTest, ASilentFollowerDoesNotCountAsHavingRoom) {
  Found();
  cluster_.Isolate(3);
  cluster_.Run(5'000);
  cluster_.node(1).store().full = true;
  cluster_.Run(500);
  EXPECT_EQ(RefusalOfPut(1), ErrorCode::kNoSpace);
}

TEST_F(DiskWatchTest, TheReservesOfAMajorityAreKeptForDeletes) {
  Found();
  cluster_.node(2).store().full = cluster_.node(3).store().full = true;
  cluster_.Run(1'000);
  EXPECT_EQ(RefusalOfPut(1), ErrorCode::kNoSpace);
  cluster_.node(2).store().full = false;
  cluster_.Run(1'000);
  EXPECT_EQ(RefusalOfPut(1), std::nullopt);
}

TEST_F(DiskWatchTest, ALeaderHearsOfFullFollowersWithTheirNextAcknowledgement) {
  Found(raft::WriteAck::kAllInSync);
  for (int round = 0; round < 5; ++round) {
    cluster_.node(2).store().full = cluster_.node(3).store().full = true;
    static_cast<void>(RefusalOfPut(1));
    EXPECT_EQ(RefusalOfPut(1), ErrorCode::kNoSpace);
    cluster_.node(2).store().full = cluster_.node(3).store().full = false;
    cluster_.Run(1'070);
    EXPECT_EQ(RefusalOfPut(1), std::nullopt);
  }
}

TEST(FullLog, ReusesItsSegmentsWhenTheDiskHasNoRoomForMore) {
  Cluster cluster(1);
  cluster.Create({1});
  ASSERT_EQ(cluster.Leader(), 1u);
  sim::SimDisk& disk = cluster.node(1).disk();
  constexpr uint64_t kValueBytes = 500'000;
  const uint64_t capacity = 2 * disk.used_bytes();
  disk.SetCapacity(capacity);
  for (uint64_t written = 0; written < capacity; written += kValueBytes) {
    const auto put = cluster.Put(1, "key", Bytes(kValueBytes, 'v'));
    ASSERT_TRUE(put || put.error().code == ErrorCode::kBusy) << written;
    cluster.Run(100);
  }
  EXPECT_TRUE(cluster.Put(1, "key", "last"));
}

TEST_F(DiskWatchTest, AFollowerKeepsTheSpaceThatItNeedsToTrimItsLog) {
  Found();
  sim::SimNode& full = cluster_.node(2);
  constexpr uint64_t kValueBytes = 200'000;
  const uint64_t capacity = full.disk().used_bytes();
  full.disk().SetCapacity(capacity);
  full.flushes_held = true;  // delays the trim
  for (uint64_t written = 0; written < 2 * capacity; written += kValueBytes) {
    ASSERT_TRUE(cluster_.Put(1, "key", Bytes(kValueBytes, 'v')));
  }
  full.flushes_held = false;
  ASSERT_TRUE(cluster_.Put(1, "key", "last"));
  EXPECT_TRUE(cluster_.RunUntil([&] { return cluster_.Stored(2, "key") == "last"; }));
}

TEST(IdleLog, IsNotTakenForAHungDiskAfterATruncationThatWroteNothing) {
  EngineOptions options;
  options.log_keep_bytes = 4'000;  // less than a segment, so a truncation is always due
  Cluster cluster(3, options);
  cluster.Create({1, 2, 3});
  ASSERT_EQ(cluster.Leader(), 1u);
  const raft::Term term = cluster.engine(1).Look(kGroup)->term;
  for (int i = 0; i < 40; ++i) ASSERT_TRUE(cluster.Put(1, "key", Bytes(1'000, 'v')));
  for (int second = 0; second < 20; ++second) {
    cluster.Run(1'000);
    const GroupStatus status = *cluster.engine(1).Look(kGroup);
    ASSERT_EQ(status.term, term);
    for (const MemberStatus& member : status.members) ASSERT_FALSE(member.disk_blocked) << second;
  }
}

TEST_F(DiskWatchTest, ADiskThatTakesASecondEachTimeIsNotTrustedAgainAtOnce) {
  Found();
  const sim::Lag good = std::exchange(cluster_.node(1).sync_lag, {1'200'000'000, 1'200'000'000});
  for (int i = 0; i < 10 && cluster_.Leader() == 1; ++i) RefusalOfPut(1);
  ASSERT_EQ(cluster_.Leader(), 2u);
  cluster_.node(1).sync_lag = good;
  cluster_.Run(5'000);
  EXPECT_TRUE(At(2).members[0].disk_blocked);
  EXPECT_TRUE(cluster_.RunUntil([&] { return !At(2).members[0].disk_blocked; }));
}

TEST_F(DiskWatchTest, ADiskThatHungRecentlyCountsAsHavingRoom) {
  Found();
  const sim::Lag good = std::exchange(cluster_.node(1).sync_lag, {1'200'000'000, 1'200'000'000});
  for (int i = 0; i < 10 && cluster_.Leader() == 1; ++i) RefusalOfPut(1);
  ASSERT_EQ(cluster_.Leader(), 2u);
  cluster_.node(1).sync_lag = good;
  cluster_.Run(3'000);
  ASSERT_TRUE(At(2).members[0].disk_blocked);
  cluster_.node(2).store().full = true;
  EXPECT_EQ(RefusalOfPut(2), ErrorCode::kUnavailable);
  ASSERT_EQ(cluster_.Leader(), 3u);
  EXPECT_EQ(RefusalOfPut(3), std::nullopt);
}

TEST_F(DiskWatchTest, ALeaderWhoseDiskHangsHandsOver) {
  Found();
  cluster_.node(1).syncs_held = true;
  const int64_t began_ns = cluster_.time.now_ns();
  ASSERT_EQ(RefusalOfPut(1), ErrorCode::kUnknownOutcome);
  ASSERT_EQ(cluster_.Leader(), 2u);
  EXPECT_LE(cluster_.time.now_ns() - began_ns, 3'000'000'000);
  EXPECT_TRUE(cluster_.Put(2, "key", "later"));
  cluster_.node(1).syncs_held = false;
  EXPECT_TRUE(cluster_.RunUntil([&] { return cluster_.Stored(1, "key") == "later"; }));
}

TEST_F(DiskWatchTest, WhenAllDisksHangNothingIsHandedOver) {
  Found();
  const raft::Term term = At(1).term;
  for (const uint64_t node : {1, 2, 3}) cluster_.node(node).syncs_held = true;
  EXPECT_EQ(RefusalOfPut(1), ErrorCode::kDeadlineExceeded);
  EXPECT_EQ(*cluster_.Get(1, ReadMode::kLease, "key"), "old");
  for (const uint64_t node : {1, 2, 3}) cluster_.node(node).syncs_held = false;
  EXPECT_EQ(RefusalOfPut(1), std::nullopt);
  EXPECT_EQ(At(1).term, term);
}

TEST_F(DiskWatchTest, AFollowerThatAnswersAndStoresNothingIsNotInSync) {
  Found(raft::WriteAck::kAllInSync);
  cluster_.node(3).syncs_held = true;
  EXPECT_EQ(RefusalOfPut(1), std::nullopt);
  EXPECT_FALSE(At(1).members[2].in_sync);
  cluster_.node(3).syncs_held = false;
  EXPECT_TRUE(cluster_.RunUntil([&] { return At(1).members[2].in_sync; }));
}

}  // namespace
}  // namespace metaring::strong
