// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_admin.h"

#include <gtest/gtest.h>

#include "tests/unit/client/test_node.h"

namespace metaring::client {
namespace {

class RemoteAdminTest : public ::testing::Test {
 protected:
  RemoteAdminTest()
      : cluster_(*RemoteCluster::Open(ClientOptions({node_.endpoint()}))), admin_(*cluster_) {}
  RemoteCluster::TimePoint Soon() const { return cluster_->DefaultDeadline(); }

  TestNode node_;
  std::unique_ptr<RemoteCluster> cluster_;
  RemoteAdmin admin_;
};

TEST_F(RemoteAdminTest, ConnectingTellsWhoIsThere) {
  const auto hello = cluster_->Connect(std::chrono::seconds(30));
  ASSERT_TRUE(hello);
  EXPECT_EQ(hello->cluster_id, "0123456789abcdef0123456789abcdef");
  EXPECT_EQ(hello->node_id, 1);
}

TEST_F(RemoteAdminTest, AsksForHealthMapAndStatistics) {
  EXPECT_EQ(admin_.HealthCheck(Soon())->health, Health::kOk);
  const auto map = admin_.GetClusterMap(Soon());
  ASSERT_TRUE(map);
  ASSERT_EQ(map->nodes.size(), 1U);
  EXPECT_EQ(map->nodes[0].name, "a");
  EXPECT_EQ(admin_.Stats(Soon())->at("puts"), 7);
}

TEST_F(RemoteAdminTest, MakesFindsAndDropsKeyspaces) {
  KeyspaceOptions options;
  options.placement = Placement::kParent;
  const auto made = admin_.CreateKeyspace("ks", options, Soon());
  ASSERT_TRUE(made);
  EXPECT_EQ(made->options.placement, Placement::kParent);
  EXPECT_EQ(admin_.CreateKeyspace("ks", options, Soon()).error().code, ErrorCode::kExists);
  EXPECT_EQ(admin_.FindKeyspace("ks", Soon())->id, made->id);
  EXPECT_EQ(admin_.ListKeyspaces(Soon())->size(), 1U);
  EXPECT_TRUE(admin_.DropKeyspace("ks", Soon()));
  EXPECT_EQ(admin_.DropKeyspace("ks", Soon()).error().code, ErrorCode::kNotFound);
  EXPECT_EQ(admin_.FindKeyspace("ks", Soon()).error().code, ErrorCode::kNotFound);
}

TEST_F(RemoteAdminTest, AKeyspaceThatIsFilledIsNotWholeBeforeThatIsSaid) {
  KeyspaceOptions options;
  options.filled_from = UINT64_MAX;
  ASSERT_TRUE(admin_.CreateKeyspace("ks", options, Soon()));
  EXPECT_EQ(admin_.FindKeyspace("ks", Soon())->options.filled_from, UINT64_MAX);
  EXPECT_TRUE(admin_.FinishKeyspace("ks", Soon()));
  EXPECT_EQ(admin_.FindKeyspace("ks", Soon())->options.filled_from, 0U);
  EXPECT_TRUE(admin_.FinishKeyspace("ks", Soon()));
  EXPECT_EQ(admin_.FinishKeyspace("other", Soon()).error().code, ErrorCode::kNotFound);
}

TEST_F(RemoteAdminTest, GrantsAndListsGrants) {
  ASSERT_TRUE(admin_.SetGrant({"alice", "ks", Access::kRead}, Soon()));
  ASSERT_TRUE(admin_.SetGrant({"bob", "*", Access::kAdmin}, Soon()));
  EXPECT_EQ(admin_.ListGrants("", Soon())->size(), 2U);
  const auto bobs = admin_.ListGrants("bob", Soon());
  ASSERT_EQ(bobs->size(), 1U);
  EXPECT_EQ((*bobs)[0].access, Access::kAdmin);
}

TEST_F(RemoteAdminTest, FoundsAClusterAndTakesNodesIn) {
  EXPECT_EQ(*admin_.InitCluster(64, Soon()), "0123456789abcdef0123456789abcdef");
  EXPECT_EQ(admin_.InitCluster(7, Soon()).error().code, ErrorCode::kExists);
  const auto node = admin_.AddNode("h:7401", Soon());
  ASSERT_TRUE(node);
  EXPECT_EQ(node->id, NodeId(2));
  EXPECT_EQ(node->peer_address, "h:7401");
}

TEST_F(RemoteAdminTest, ANodeIsTakenInWhenTheMapIsLedAgain) {
  node_.SpoilNext("node_add", 2, {Spoil::How::kRefuse, {ErrorCode::kUnavailable, "nobody leads"}});
  const auto added = admin_.AddNode("h:7401", Soon());
  EXPECT_TRUE(added) << added.error().message;
  EXPECT_EQ(node_.Count("node_add"), 3);
}

TEST_F(RemoteAdminTest, AFoundationWhoseReplyIsLostIsUnknownAndNotRepeated) {
  node_.SpoilNext("cluster_init", 1, {Spoil::How::kLose});
  EXPECT_EQ(admin_.InitCluster(std::nullopt, Soon()).error().code, ErrorCode::kUnknownOutcome);
  EXPECT_EQ(node_.Count("cluster_init"), 1);
}

TEST_F(RemoteAdminTest, AsksANodeForItsStatusAndThatOfASlot) {
  EXPECT_EQ(admin_.GetNodeStatus(Soon())->leaders, 64U);
  ASSERT_TRUE(node_.store().Create("ks", {}));
  const auto slot = admin_.GetSlotStatus("ks", "abc", Soon());
  ASSERT_TRUE(slot);
  EXPECT_EQ(slot->slot, SlotId(3));
  EXPECT_EQ(slot->role, ReplicaRole::kLeader);
}

TEST_F(RemoteAdminTest, HandsALeadershipOn) {
  EXPECT_TRUE(admin_.TransferLeader("ks", "abc", NodeId(2), Soon()));
  EXPECT_EQ(admin_.TransferLeader("ks", "abc", NodeId(3), Soon()).error().code,
            ErrorCode::kInvalidArgument);
}

TEST_F(RemoteAdminTest, ACreationWhoseReplyIsLostIsUnknownAndNotRepeated) {
  node_.SpoilNext("keyspace_create", 1, {Spoil::How::kLose});
  EXPECT_EQ(admin_.CreateKeyspace("ks", {}, Soon()).error().code, ErrorCode::kUnknownOutcome);
  EXPECT_EQ(node_.Count("keyspace_create"), 1);
  EXPECT_TRUE(admin_.FindKeyspace("ks", Soon()));
}

}  // namespace
}  // namespace metaring::client
