// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/readmission.h"

#include <gtest/gtest.h>

#include <vector>

namespace metaring::cluster {
namespace {

// Node 1 of five is empty.
class ReadmissionTest : public testing::Test {
 protected:
  ReadmissionTest() {
    map_.version = placement::kClusterVersion2;
    map_.epoch = 10;
    for (uint64_t id = 1; id <= 5; ++id) {
      map_.nodes.emplace_back().id = NodeId(id);
      PeerState& state = nodes_.emplace_back();
      state.node = NodeId(id);
      state.health.liveness = id == 1 ? Liveness::kDead : Liveness::kAlive;
      state.report.map_epoch = map_.epoch;
    }
    map_.keyspaces.emplace_back().name = "ks";
  }
  bool IsSpare(uint32_t replicas) {
    map_.keyspaces.front().options.replicas = replicas;
    return CheckOldDirectoryIsSpare(map_, NodeId(1), nodes_, is_placed_).has_value();
  }

  placement::ClusterMap map_;
  std::vector<PeerState> nodes_;
  bool is_placed_ = true;
};

TEST_F(ReadmissionTest, ASoleReplicaIsNeeded) {
  EXPECT_FALSE(IsSpare(1));
  EXPECT_TRUE(IsSpare(2));
  EXPECT_TRUE(IsSpare(3));
}

TEST_F(ReadmissionTest, ANodeThatIsDownCountsUntilOthersHaveItsSlots) {
  nodes_[1].health.liveness = Liveness::kDead;
  EXPECT_FALSE(IsSpare(2));
  EXPECT_FALSE(IsSpare(3));
  EXPECT_TRUE(IsSpare(5));
  map_.nodes[1].out = true;
  EXPECT_TRUE(IsSpare(3));
  is_placed_ = false;
  EXPECT_FALSE(IsSpare(3));
}

TEST_F(ReadmissionTest, AKeyspaceHasNoMoreReplicasThanThereAreNodes) {
  nodes_.resize(3);
  nodes_[1].report.damaged = 1;
  EXPECT_FALSE(IsSpare(5));
}

TEST_F(ReadmissionTest, ANodeCountsUntilItHasAllItsData) {
  NodeReport& report = nodes_[1].report;
  report = {.map_epoch = map_.epoch - 1};
  EXPECT_FALSE(IsSpare(3));
  report = {.map_epoch = map_.epoch, .incoming = 1};
  EXPECT_FALSE(IsSpare(3));
  report = {.map_epoch = map_.epoch, .damaged = 1};
  EXPECT_FALSE(IsSpare(3));
  report = {.map_epoch = map_.epoch};
  EXPECT_TRUE(IsSpare(3));
}

TEST_F(ReadmissionTest, AClassThatIsBeingFoundedIsNoMissingData) {
  map_.classes.emplace_back().founded = false;
  for (PeerState& state : nodes_) state.report.incoming = 1;
  EXPECT_TRUE(IsSpare(3));
  nodes_[1].report.incoming = 2;
  EXPECT_FALSE(IsSpare(3));
}

TEST_F(ReadmissionTest, AKeyspaceThatIsBeingSplitStillHasItsOldReplicas) {
  placement::ReplicaClass& own = map_.classes.emplace_back();
  own.keyspace = map_.keyspaces.front().id = KeyspaceId(1);
  EXPECT_TRUE(IsSpare(3));
  own.splitting = true;
  EXPECT_FALSE(IsSpare(3));
}

TEST_F(ReadmissionTest, AWriteAtLevelOneMayHaveNoOtherCopy) {
  placement::KeyspaceOptions& options = map_.keyspaces.front().options;
  options.mode = placement::Mode::kEventual;
  map_.eventual.current.replicas[KeyspaceId(1)] = 3;
  for (PeerState& state : nodes_) state.report.eventual.map_epoch = map_.epoch;
  EXPECT_TRUE(IsSpare(3));
  options.consistency = placement::Consistency::kOne;
  EXPECT_FALSE(IsSpare(3));
}

TEST_F(ReadmissionTest, EventualDataMustBeInPlace) {
  map_.keyspaces.front().options.mode = placement::Mode::kEventual;
  map_.eventual.current.replicas[KeyspaceId(1)] = 3;
  EXPECT_FALSE(IsSpare(3)) << "no node has reported on it";
  for (PeerState& state : nodes_) state.report.eventual.map_epoch = map_.epoch;
  EXPECT_TRUE(IsSpare(3));
  nodes_[1].report.eventual.moving = 1;
  EXPECT_FALSE(IsSpare(3));
  nodes_[1].report.eventual.moving = 0;
  map_.eventual.next.emplace();
  EXPECT_FALSE(IsSpare(3));
}

}  // namespace
}  // namespace metaring::cluster
