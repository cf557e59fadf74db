// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/fence.h"

#include <gtest/gtest.h>

#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/node_changes.h"
#include "tests/unit/placement/maps.h"

namespace metaring::placement {
namespace {

// Node 2 is being removed when nodes 4 and 5 are lost, which leaves nodes 1 and 3.
NodeState LeavingNodeAfterFence(uint32_t replicas) {
  ClusterMap map = Allocated(16, 5);
  map.version = kClusterVersion2;
  EXPECT_TRUE(BeginRemoval(map, NodeId(2), Force::kNo));
  map.keyspaces = {{"ks", KeyspaceId(1), {.replicas = replicas}}};
  EXPECT_TRUE(FenceLost(map, {NodeId(4), NodeId(5)}));
  return FindNode(map, NodeId(2))->state;
}

TEST(FenceTest, ARemovalIsCancelledIfTooFewNodesWouldRemain) {
  EXPECT_EQ(LeavingNodeAfterFence(3), NodeState::kUp);
}

TEST(FenceTest, ARemovalContinuesIfEnoughNodesRemain) {
  EXPECT_EQ(LeavingNodeAfterFence(2), NodeState::kLeaving);
}

}  // namespace
}  // namespace metaring::placement
