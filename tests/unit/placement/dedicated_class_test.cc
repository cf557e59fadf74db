// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/dedicated_class.h"

#include <gtest/gtest.h>

#include <string>

#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/fence.h"
#include "kvnode/placement/shared_class.h"
#include "tests/unit/placement/maps.h"

namespace metaring::placement {
namespace {

ClusterMap MapWithKeyspaces(uint32_t count) {
  ClusterMap map = Allocated(16, 3);
  map.version = kClusterVersion2;
  for (uint32_t id = 1; id <= count; ++id) {
    map.keyspaces.push_back({"ks" + std::to_string(id), KeyspaceId(id), {}});
  }
  map.keyspace_id_next = KeyspaceId(count + 1);
  map.classes = {{.replicas = 3, .founders = {NodeId(1)}, .founded = true}};
  return map;
}

TEST(DedicatedClass, TakesTheNewReplicationFactorAfterTheSplit) {
  const ClusterMap before = MapWithKeyspaces(2);
  ClusterMap map = before;
  EXPECT_FALSE(*AlterReplicas(map, "ks1", 3));
  EXPECT_TRUE(*AlterReplicas(map, "ks1", 1));
  EXPECT_TRUE(*AlterReplicas(map, "ks1", 2));
  ++map.epoch;
  EXPECT_TRUE(ValidateChange(before, map));
  ASSERT_EQ(map.classes.size(), 2u);
  const ReplicaClass& own = *FindDedicatedClass(map, KeyspaceId(1));
  EXPECT_EQ(own.replicas, 3u);
  EXPECT_TRUE(FinishSplit(map, own.id));
  EXPECT_FALSE(FinishSplit(map, own.id));
  EXPECT_EQ(own.replicas, 2u);
  EXPECT_TRUE(*AlterReplicas(map, "ks1", 5));
  EXPECT_EQ(own.replicas, 5u);
  EXPECT_EQ(map.classes.front(), before.classes.front());
  EXPECT_EQ(map.keyspaces.back().options.replicas, 3u);
}

TEST(DedicatedClass, BadRequestsChangeNothing) {
  ClusterMap map = MapWithKeyspaces(1);
  EXPECT_EQ(AlterReplicas(map, "none", 1).error().code, ErrorCode::kNotFound);
  EXPECT_EQ(AlterReplicas(map, "ks1", 0).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(AlterReplicas(map, "ks1", 10).error().code, ErrorCode::kInvalidArgument);
  map.classes.front().founded = false;
  EXPECT_EQ(AlterReplicas(map, "ks1", 1).error().code, ErrorCode::kBusy);
  map.version = kClusterVersion1;
  EXPECT_EQ(AlterReplicas(map, "ks1", 1).error().code, ErrorCode::kUnsupported);
  EXPECT_EQ(map.classes.size(), 1u);
  EXPECT_EQ(map.keyspaces.front().options.replicas, 3u);
}

TEST(DedicatedClass, TheirNumberIsLimited) {
  ClusterMap map = MapWithKeyspaces(kDedicatedClassesMax + 1);
  for (size_t id = 1; id <= kDedicatedClassesMax; ++id) {
    ASSERT_TRUE(AlterReplicas(map, "ks" + std::to_string(id), 1));
  }
  EXPECT_EQ(AlterReplicas(map, map.keyspaces.back().name, 1).error().code, ErrorCode::kTooBig);
  EXPECT_TRUE(AlterReplicas(map, "ks1", 2));
  EXPECT_TRUE(ValidateMap(map));
  map.keyspaces.erase(map.keyspaces.begin());
  EXPECT_FALSE(ValidateMap(map));
}

TEST(SharedClass, IsRetiredOnlyWithoutKeyspacesAndReturnsWithANewId) {
  ClusterMap map = MapWithKeyspaces(1);
  const KeyspaceOptions single{.replicas = 1};
  ASSERT_TRUE(AddSharedClass(map, single, {NodeId(1)}));
  EXPECT_EQ(SharedClassIdIn(map, single), 1);
  const ClusterMap before = map;
  RetireUnusedClasses(map);
  EXPECT_EQ(map.classes, std::vector{before.classes.front()});
  ASSERT_TRUE(AddSharedClass(map, single, {NodeId(2)}));
  EXPECT_GE(SharedClassIdIn(map, single), kDedicatedClassIdMin);
  ++map.epoch;
  EXPECT_TRUE(ValidateChange(before, map));
}

TEST(SharedClass, StaysUntilItsLastKeyspaceIsSplitOff) {
  ClusterMap map = MapWithKeyspaces(1);
  ASSERT_TRUE(AlterReplicas(map, "ks1", 5));
  RetireUnusedClasses(map);
  ASSERT_EQ(map.classes.size(), 2u);
  FinishSplit(map, map.classes.back().id);
  RetireUnusedClasses(map);
  ASSERT_EQ(map.classes.size(), 1u);
  EXPECT_TRUE(map.classes.front().IsDedicated());
  EXPECT_TRUE(ValidateMap(map));
}

TEST(FenceLost, RemovesTheNodesOnceAndSkipsAhead) {
  const ClusterMap before = MapWithKeyspaces(1);
  ClusterMap map = before;
  EXPECT_FALSE(FenceLost(map, {NodeId(2), NodeId(9)}));
  EXPECT_EQ(map.nodes, before.nodes);
  EXPECT_TRUE(*FenceLost(map, {NodeId(2), NodeId(3)}));
  EXPECT_TRUE(ValidateChange(before, map));
  EXPECT_EQ(Ring(map).node_count(), 1u);
  EXPECT_EQ(map.epoch, before.epoch + kFenceEpochSkip);
  EXPECT_GT(map.keyspace_id_next, before.keyspace_id_next);
  EXPECT_FALSE(*FenceLost(map, {NodeId(2), NodeId(3)}));
}

TEST(FenceLost, ADrainingSurvivorTakesTheSlotsIfNoOtherIsLeft) {
  ClusterMap before = MapWithKeyspaces(1);
  before.nodes.front().state = NodeState::kLeaving;
  before.tokens = AllocateTokens(before);
  ClusterMap map = before;
  ASSERT_TRUE(FenceLost(map, {NodeId(2), NodeId(3)}));
  EXPECT_TRUE(ValidateChange(before, map));
  EXPECT_EQ(Ring(map).node_count(), 1u);
}

}  // namespace
}  // namespace metaring::placement
