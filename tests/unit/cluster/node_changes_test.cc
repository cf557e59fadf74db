// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/node_changes.h"

#include <gtest/gtest.h>

#include <array>
#include <iostream>
#include <utility>

#include "kvnode/base/random.h"
#include "kvnode/placement/balance.h"
#include "tests/unit/placement/maps.h"

namespace metaring::placement {
namespace {

ClusterMap ChangeableMap(uint32_t nodes, uint32_t ring_size = 256) {
  ClusterMap map = Allocated(ring_size, nodes);
  map.version = kClusterVersion2;
  map.keyspaces.push_back({"ks", KeyspaceId(1), {}});
  map.keyspace_id_next = KeyspaceId(2);
  return map;
}

TEST(NodeChanges, NeedClusterVersionTwo) {
  ClusterMap map = ChangeableMap(5);
  map.version = kClusterVersion1;
  EXPECT_EQ(BeginRemoval(map, NodeId(1), Force::kYes).error().code, ErrorCode::kUnsupported);
  EXPECT_EQ(ReplaceNode(map, NodeId(1), NodeOf(6)).error().code, ErrorCode::kUnsupported);
  EXPECT_EQ(UpdateNode(map, {NodeId(1), 5}).error().code, ErrorCode::kUnsupported);
  EXPECT_EQ(UpdatePolicy(map, {0}, 0).error().code, ErrorCode::kUnsupported);
}

TEST(NodeChanges, ARefusedRemovalChangesNothing) {
  ClusterMap map = ChangeableMap(3);
  const ClusterMap before = map;
  EXPECT_EQ(BeginRemoval(map, NodeId(1), Force::kNo).error().code, ErrorCode::kConflict);
  EXPECT_EQ(UpdateNode(map, {NodeId(1), 0}).error().code, ErrorCode::kConflict);
  EXPECT_EQ(BeginRemoval(map, NodeId(9), Force::kNo).error().code, ErrorCode::kNotFound);
  EXPECT_TRUE(map.nodes == before.nodes && map.tokens == before.tokens);
  EXPECT_TRUE(*BeginRemoval(map, NodeId(1), Force::kYes));
  EXPECT_FALSE(*BeginRemoval(map, NodeId(1), Force::kNo)) << "it can be repeated";
}

TEST(NodeChanges, ANodeThatStaysGetsItsTokensBack) {
  const ClusterMap before = ChangeableMap(8);
  ClusterMap cancelled = before;
  ASSERT_TRUE(*BeginRemoval(cancelled, NodeId(3), Force::kNo));
  EXPECT_TRUE(Ring(cancelled).SlotsOf(NodeId(3), 3).empty());
  const ClusterMap leaving = cancelled;
  ASSERT_TRUE(*CancelRemoval(cancelled, NodeId(3)));
  ++cancelled.epoch;
  EXPECT_TRUE(ValidateChange(leaving, cancelled));
  ClusterMap returned = before;
  MarkOut(returned, {NodeId(3)});
  MarkIn(returned, {NodeId(3)});
  for (const ClusterMap* map : {&cancelled, &returned}) {
    EXPECT_TRUE(map->nodes == before.nodes);
    EXPECT_LE(MovedFraction(Ring(before), Ring(*map), 3), 0.02);
  }
}

TEST(NodeChanges, ASuccessorGetsExactlyTheSlotsOfItsPredecessor) {
  const ClusterMap before = ChangeableMap(8);
  ClusterMap map = before;
  ASSERT_TRUE(*ReplaceNode(map, NodeId(3), NodeOf(9)));
  EXPECT_EQ(Ring(map).SlotsOf(NodeId(9), 3), Ring(before).SlotsOf(NodeId(3), 3));
  EXPECT_FALSE(*ReplaceNode(map, NodeId(3), NodeOf(9))) << "it can be repeated";
  MarkRemoved(map, {NodeId(3)});
  EXPECT_EQ(ReplaceNode(map, NodeId(4), NodeOf(3)).error().code, ErrorCode::kConflict);
}

// A node with a single token used to abort the allocation.
TEST(NodeChanges, AnyWeightsAndRacksGiveAValidMap) {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Random random(seed);
    const auto nodes = static_cast<uint32_t>(2 + random.Below(5));
    ClusterMap map = ChangeableMap(nodes, 1U << random.Below(8));
    for (int change = 0; change < 6; ++change) {
      NodeUpdate update{NodeId(1 + random.Below(nodes))};
      update.weight = std::array{1U, 30U, 100U, kWeightMax}[random.Below(4)];
      update.rack = std::to_string(random.Below(4));
      ASSERT_TRUE(UpdateNode(map, update)) << "seed " << seed;
      EXPECT_EQ(map.tokens.size(), map.ring_size);
    }
  }
}

TEST(NodeChanges, AJoinOrALeaveMovesLittleMoreThanItMust) {
  for (const auto& [nodes, slots] : {std::pair(10U, 1024U), {100U, 16'384U}, {1000U, 16'384U}}) {
    const ClusterMap before = ChangeableMap(nodes, slots);
    ClusterMap joined = before;
    joined.nodes.push_back(NodeOf(nodes + 1));
    joined.tokens = AllocateTokens(joined);
    ClusterMap left = before;
    ASSERT_TRUE(*BeginRemoval(left, NodeId(nodes / 2), Force::kNo));
    for (const ClusterMap* after : {&joined, &left}) {
      const double ratio =
          MovedFraction(Ring(before), Ring(*after), 3) / LeastMovedFraction(before, *after, 3);
      std::cout << nodes << (after == &left ? " nodes, leave: " : " nodes, join: ") << ratio
                << "\n";
      EXPECT_LE(ratio, 1.1);
    }
  }
}

}  // namespace
}  // namespace metaring::placement
