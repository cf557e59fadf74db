// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/pending_drop.h"

#include <gtest/gtest.h>

#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/map_record.h"
#include "tests/unit/placement/maps.h"

namespace metaring::cluster {
namespace {

// Nine nodes in three racks. Nodes 1, 4 and 7 are one rack, so they share no slot.
class PendingDropTest : public testing::Test {
 protected:
  PendingDropTest() { state_.map.version = placement::kClusterVersion3; }

  void Begin(const placement::KeyspaceOptions& options) {
    const auto keyspace = AddKeyspace(state_, "ks", options, {NodeId(1)});
    ASSERT_TRUE(keyspace) << keyspace.error().message;
    state_.pending_drops = {BeginDrop(*keyspace, {state_.map, ring_, true})};
  }

  bool StaysPending(const std::set<uint64_t>& lagging, bool is_placed = true) {
    DropFacts facts{state_.map, ring_, is_placed};
    for (const placement::ClusterNode& node : state_.map.nodes) {
      facts.epochs[node.id] = lagging.contains(node.id.value()) ? 1 : 2;
    }
    std::vector<PendingDrop> drops = state_.pending_drops;
    AdvanceDrops(drops, facts);
    return !drops.empty();
  }

  ClusterState state_{placement::Allocated(256, 9, 3), {}};
  const placement::Ring ring_{state_.map};
};

TEST_F(PendingDropTest, OnlyAMajorityOfOneSlotKeepsItPending) {
  Begin({});
  EXPECT_FALSE(StaysPending({}));
  EXPECT_FALSE(StaysPending({1, 4, 7}));
  EXPECT_TRUE(StaysPending({1, 4, 7, 2}));
}

TEST_F(PendingDropTest, AnyTwoNodesMayShareASlotWhileReplicasMove) {
  Begin({});
  EXPECT_FALSE(StaysPending({1}, false));
  EXPECT_TRUE(StaysPending({1, 4}, false));
}

TEST_F(PendingDropTest, ALaterRingSaysNothingAboutARetiredClass) {
  Begin({});
  state_.map.epoch += 5;
  EXPECT_FALSE(StaysPending({1, 4}));
  state_.map.classes.clear();
  EXPECT_TRUE(StaysPending({1, 4}));
}

TEST_F(PendingDropTest, OneNodeCanServeAnEventualKeyspaceUntilItIsRemoved) {
  placement::KeyspaceOptions options;
  options.mode = placement::Mode::kEventual;
  Begin(options);
  EXPECT_TRUE(StaysPending({1}));
  state_.map.nodes[0].state = placement::NodeState::kRemoved;
  EXPECT_FALSE(StaysPending({1}));
}

TEST_F(PendingDropTest, ItIsStoredWithTheMap) {
  Begin({});
  ++state_.map.epoch;
  const auto decoded = DecodeMap(EncodeMap(state_));
  ASSERT_TRUE(decoded) << decoded.error().message;
  EXPECT_EQ(decoded->pending_drops, state_.pending_drops);
}

}  // namespace
}  // namespace metaring::cluster
