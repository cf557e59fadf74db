// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/cluster_setup.h"

#include <gtest/gtest.h>

#include "kvnode/ctl/cluster/ask_nodes.h"

namespace metaring::ctl {
namespace {

client::ClusterNode NodeAt(uint64_t id, const std::string& address) {
  client::ClusterNode node;
  node.id = NodeId(id);
  node.name = "node-" + std::to_string(id);
  node.address = address;
  return node;
}

client::ClusterMap SampleMap() {
  client::ClusterMap map;
  map.cluster_id = "0123456789abcdef0123456789abcdef";
  map.nodes = {NodeAt(3, "c:1"), NodeAt(1, "a:1"), NodeAt(2, "b:1")};
  map.nodes[2].state = placement::NodeState::kRemoved;
  return map;
}

TEST(NoteOnRing, IsMadeFromLessThanSixteenSlotsANode) {
  EXPECT_EQ(NoteOnRing(64, 4), "");
  EXPECT_EQ(
      NoteOnRing(64, 5),
      "64 slots can be balanced over at most 4 nodes (16 slots per node), but the cluster has 5");
}

TEST(NoteOnRing, SaysThatATinyRingLimitsTheReplicas) {
  EXPECT_EQ(
      NoteOnRing(2, 3),
      "with ring size 2, only 2 of the 3 nodes hold data, and no key has more replicas than that");
}

TEST(AskNodes, ThoseThatAreRemovedAreNotAsked) {
  const auto nodes = NodesOf(SampleMap());
  ASSERT_EQ(nodes.size(), 2U);
  EXPECT_EQ(nodes[0].id, NodeId(1));
  EXPECT_EQ(nodes[1].id, NodeId(3));
}

TEST(AskNodes, OneNodeIsReachedAtItsAddressOnly) {
  const client::ClusterMap map = SampleMap();
  const auto options = OptionsOfNode({}, map, map.nodes[0]);
  ASSERT_TRUE(options);
  EXPECT_EQ(options->nodes.endpoints, (std::vector<client::Endpoint>{{"c", 1}}));
  EXPECT_EQ(options->nodes.cluster_id, map.cluster_id);
  EXPECT_LE(options->deadline, kAskNodeMax);
}

TEST(AskNodes, TheMapsNodesAreReachedTogether) {
  const auto options = OptionsOfMap({}, SampleMap());
  ASSERT_TRUE(options);
  EXPECT_EQ(options->nodes.endpoints, (std::vector<client::Endpoint>{{"a", 1}, {"c", 1}}));
}

TEST(AskNodes, AnAddressThatIsNoneIsThatNodesError) {
  client::ClusterMap map = SampleMap();
  map.nodes[0].address = "nowhere";
  const auto outcomes =
      AskNodes({}, map, NodesOf(map), [](size_t, client::RemoteCluster&) { return Status(); });
  ASSERT_EQ(outcomes.size(), 2U);
  ASSERT_FALSE(outcomes[1]);
  EXPECT_EQ(outcomes[1].error().code, ErrorCode::kInvalidArgument);
}

}  // namespace
}  // namespace metaring::ctl
