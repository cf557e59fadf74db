// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/map_edit.h"

#include <gtest/gtest.h>

namespace metaring::cluster {
namespace {

using client::Access;
using placement::ClusterNode;
using placement::KeyspaceOptions;
using placement::Mode;
using placement::NodeState;
using placement::WriteAck;

const std::string kEditedClusterId(32, 'c');

ClusterNode EditedNode(uint64_t id) {
  ClusterNode node;
  node.id = NodeId(id);
  node.name = "node-" + std::to_string(id);
  node.address = "127.0.0.1:" + std::to_string(7000 + id);
  node.peer_address = "127.0.0.1:" + std::to_string(8000 + id);
  return node;
}

ClusterState First() {
  auto state = FirstState(kEditedClusterId, 64, EditedNode(1));
  EXPECT_TRUE(state) << state.error().message;
  return *std::move(state);
}

TEST(FirstState, IsOfOneNodeThatHasAllTokens) {
  const ClusterState state = First();
  EXPECT_EQ(state.map.epoch, 1);
  EXPECT_EQ(state.map.cluster_id, kEditedClusterId);
  EXPECT_FALSE(state.map.tokens.empty());
  for (const uint32_t wrong : {0U, 16'385U}) {
    const auto refused = FirstState(kEditedClusterId, wrong, EditedNode(1));
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message.find("16384"), std::string::npos);
  }
}

TEST(PutNode, ANewOneGetsTokens) {
  ClusterState state = First();
  EXPECT_TRUE(*PutNode(state, EditedNode(2)));
  EXPECT_FALSE(*PutNode(state, EditedNode(2)));
  EXPECT_EQ(state.map.nodes.size(), 2U);
  size_t of_two = 0;
  for (const placement::Token& token : state.map.tokens) of_two += token.node == NodeId(2) ? 1 : 0;
  EXPECT_GT(of_two, 0U);
  ClusterNode moved = EditedNode(2);
  moved.address = "127.0.0.1:9999";
  EXPECT_TRUE(*PutNode(state, moved));
  EXPECT_EQ(state.map.nodes[1].address, "127.0.0.1:9999");
}

TEST(PutNode, IdsAndNamesAreNeverUsedAgain) {
  ClusterState state = First();
  ClusterNode other = EditedNode(1);
  other.name = "other";
  EXPECT_EQ(PutNode(state, other).error().code, ErrorCode::kExists);
  other = EditedNode(2);
  other.name = "node-1";
  EXPECT_FALSE(PutNode(state, other));
  EXPECT_EQ(state.map.nodes.size(), 1U);
  state.map.nodes[0].state = NodeState::kRemoved;
  EXPECT_EQ(PutNode(state, EditedNode(1)).error().code, ErrorCode::kExists);
}

TEST(SetAddresses, OfANodeThatIsThere) {
  ClusterState state = First();
  EXPECT_FALSE(*SetAddresses(state, NodeId(1), "127.0.0.1:7001", "127.0.0.1:8001"));
  EXPECT_TRUE(*SetAddresses(state, NodeId(1), "a:1", "b:2"));
  EXPECT_EQ(state.map.nodes[0].peer_address, "b:2");
  EXPECT_EQ(SetAddresses(state, NodeId(9), "a:1", "b:2").error().code, ErrorCode::kNotFound);
}

TEST(ReplaceDirectory, CountsFromTheEpochThatHasItAndStaysWithTheNode) {
  ClusterState state = First();
  state.map.epoch = 6;
  EXPECT_TRUE(*ReplaceDirectory(state, NodeId(1), 77));
  EXPECT_EQ(state.map.nodes[0].directory, 77U);
  EXPECT_EQ(state.map.nodes[0].directory_since, 7);
  state.map.epoch = 7;
  EXPECT_FALSE(*ReplaceDirectory(state, NodeId(1), 77)) << "asked again by who was not answered";
  EXPECT_EQ(ReplaceDirectory(state, NodeId(9), 77).error().code, ErrorCode::kNotFound);
  ClusterNode moved = EditedNode(1);
  moved.address = "elsewhere:1";
  EXPECT_TRUE(*PutNode(state, moved));
  EXPECT_EQ(state.map.nodes[0].directory, 77U);
  EXPECT_FALSE(state.map.nodes[0].MayHave(76));
  EXPECT_TRUE(state.map.nodes[0].MayHave(0)) << "a node of before there were numbers";
}

TEST(Keyspaces, GetIdsThatAreNeverUsedAgain) {
  ClusterState state = First();
  const auto one = AddKeyspace(state, "one", {}, {NodeId(1)});
  ASSERT_TRUE(one) << one.error().message;
  EXPECT_EQ(AddKeyspace(state, "one", {}, {NodeId(1)}).error().code, ErrorCode::kExists);
  EXPECT_EQ(AddKeyspace(state, ".x", {}, {NodeId(1)}).error().code, ErrorCode::kInvalidArgument);
  KeyspaceOptions eventual;
  eventual.mode = Mode::kEventual;
  eventual.replicas = 9;  // more than there are nodes
  EXPECT_EQ(AddKeyspace(state, "e", eventual, {}).error().code, ErrorCode::kInvalidArgument);
  EXPECT_TRUE(DropKeyspace(state, "one"));
  EXPECT_EQ(DropKeyspace(state, "one").error().code, ErrorCode::kNotFound);
  EXPECT_GT(AddKeyspace(state, "one", {}, {NodeId(1)})->id, one->id);
  EXPECT_TRUE(placement::ValidateMap(state.map));
}

TEST(Keyspaces, OfEqualReplicasAndAcksShareAClass) {
  ClusterState state = First();
  KeyspaceOptions all;
  all.write_ack = WriteAck::kAllInSync;
  ASSERT_TRUE(AddKeyspace(state, "a", {}, {NodeId(1)}));
  ASSERT_TRUE(AddKeyspace(state, "b", {}, {NodeId(1)}));
  ASSERT_TRUE(AddKeyspace(state, "c", all, {NodeId(1)}));
  ASSERT_EQ(state.map.classes.size(), 2U);
  EXPECT_FALSE(state.map.classes[0].founded);
  EXPECT_TRUE(*MarkFounded(state, state.map.classes[0]));
  EXPECT_FALSE(*MarkFounded(state, state.map.classes[0]));
  EXPECT_EQ(MarkFounded(state, {7, WriteAck::kMajority, {NodeId(1)}, false}).error().code,
            ErrorCode::kNotFound);
}

TEST(SetGrant, KeepsEachPairOnceAndInOrder) {
  ClusterState state = First();
  EXPECT_TRUE(*SetGrant(state, {"bob", "ks", Access::kRead}));
  EXPECT_TRUE(*SetGrant(state, {"alice", "ks", Access::kRead}));
  EXPECT_TRUE(*SetGrant(state, {"alice", "*", Access::kWrite}));
  EXPECT_FALSE(*SetGrant(state, {"alice", "*", Access::kWrite}));
  EXPECT_TRUE(*SetGrant(state, {"alice", "*", Access::kRead}));
  ASSERT_EQ(state.grants.size(), 3U);
  EXPECT_EQ(state.grants[0].keyspace, "*");
  EXPECT_EQ(state.grants[2].client, "bob");
  EXPECT_TRUE(*SetGrant(state, {"bob", "ks", std::nullopt}));
  EXPECT_FALSE(*SetGrant(state, {"bob", "ks", std::nullopt}));
  EXPECT_EQ(SetGrant(state, {"", "ks", Access::kRead}).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(SetGrant(state, {"a", "?", Access::kRead}).error().code, ErrorCode::kInvalidArgument);
}

TEST(SetGrant, HasABound) {
  ClusterState state = First();
  for (size_t i = 0; i < kGrantsMax; ++i) {
    state.grants.push_back({"c" + std::to_string(100'000 + i), "ks", Access::kRead});
  }
  const auto over = SetGrant(state, {"a", "ks", Access::kRead});
  ASSERT_FALSE(over);
  EXPECT_EQ(over.error().code, ErrorCode::kTooBig);
  EXPECT_NE(over.error().message.find(std::to_string(kGrantsMax)), std::string::npos);
  EXPECT_TRUE(*SetGrant(state, {"c100000", "ks", Access::kWrite}));
}

}  // namespace
}  // namespace metaring::cluster
