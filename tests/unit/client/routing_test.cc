// SPDX-License-Identifier: Apache-2.0
//
// Which node a client asks: by the map, by what nodes say, and when nodes die, move and lie.
#include <gtest/gtest.h>

#include <future>
#include <thread>

#include "kvnode/client/remote/remote_admin.h"
#include "kvnode/client/remote/remote_kv.h"
#include "kvnode/placement/allocation.h"
#include "tests/unit/client/calls.h"
#include "tests/unit/client/test_cluster.h"

namespace metaring::client {
namespace {

using std::chrono::milliseconds;
using How = Spoil::How;

class RoutingTest : public ::testing::Test {
 protected:
  RoutingTest() {
    info_ = *nodes_.store().Create("ks", {});
    Open(nodes_.ClientOptions({0, 1, 2}));
  }
  void Open(const RemoteOptions& options) {
    kv_.reset();
    cluster_ = *RemoteCluster::Open(options);
    kv_ = std::make_unique<RemoteKv>(*cluster_, info_);
  }
  // From then on requests are sent by the map. A fetch may take too long.
  void AwaitMap() {
    while (!cluster_->router().epoch()) {
      std::promise<void> ended;
      cluster_->maps().WhenKnown([&] { ended.set_value(); });
      ended.get_future().wait();
    }
  }
  Bytes KeyAt(size_t node) { return nodes_.KeyAt(info_, node); }

  TestCluster nodes_{3};
  KeyspaceInfo info_;
  std::unique_ptr<RemoteCluster> cluster_;
  std::unique_ptr<RemoteKv> kv_;
};

TEST_F(RoutingTest, EachKeyIsAskedOfItsLeaderAtOnce) {
  AwaitMap();
  const int maps = nodes_.Count("cluster_map");
  for (size_t node = 0; node < 3; ++node) {
    const Bytes key = KeyAt(node);
    EXPECT_TRUE(kv_->Put(key, Plain("v"), std::nullopt));
    EXPECT_EQ((*kv_->Get(key))->value, "v");
    EXPECT_TRUE(*kv_->Delete(key, std::nullopt));
    Transaction transaction;
    transaction.then_ops.resize(1);
    transaction.then_ops[0].key = key;
    EXPECT_TRUE(kv_->Transact(transaction));
    EXPECT_EQ(nodes_.node(node).Count("put"), 1);
    EXPECT_EQ(nodes_.node(node).Count("get"), 1);
    EXPECT_EQ(nodes_.node(node).Count("delete_key"), 1);
    EXPECT_EQ(nodes_.node(node).Count("transact"), 1);
  }
  EXPECT_EQ(nodes_.Count("cluster_map"), maps);
}

TEST_F(RoutingTest, SaysInWhichSlotsKeysLie) {
  // Nobody has asked for the map yet. A fetch may take too long.
  KeySlots slots;
  do {
    slots = kv_->slots();
  } while (slots.count == 0);
  const Bytes key = KeyAt(1);
  EXPECT_EQ(slots.count, cluster_->router().routes()->ring.ring_size());
  EXPECT_EQ(slots.Of(key), nodes_.SlotOf(info_, key));
  EXPECT_TRUE(slots.AreTogether(key, key));
  EXPECT_FALSE(slots.AreTogether(key, KeyAt(2)));
  EXPECT_TRUE(slots.few_nodes);
  KeyspaceInfo one = info_;
  one.options.replicas = 1;
  EXPECT_FALSE(RemoteKv(*cluster_, one).slots().few_nodes);
  one.options.placement = Placement::kWhole;
  EXPECT_EQ(RemoteKv(*cluster_, one).slots().count, 1U);
}

TEST_F(RoutingTest, OneSeedIsEnough) {
  Open(nodes_.ClientOptions({1}));
  for (size_t node = 0; node < 3; ++node) EXPECT_TRUE(kv_->Get(KeyAt(node)));
  AwaitMap();
  const int before = nodes_.Count("get");
  for (size_t node = 0; node < 3; ++node) EXPECT_TRUE(kv_->Get(KeyAt(node)));
  EXPECT_EQ(nodes_.Count("get"), before + 3);
}

TEST_F(RoutingTest, ALeaderThatANodeNamesIsAskedAtOnceAndRemembered) {
  AwaitMap();
  const Bytes key = KeyAt(0);
  nodes_.Move(nodes_.SlotOf(info_, key), 2);
  EXPECT_TRUE(kv_->Get(key));
  EXPECT_EQ(nodes_.Count("get"), 2);
  EXPECT_TRUE(kv_->Put(key, Plain("v"), std::nullopt));
  EXPECT_EQ(nodes_.Count("put"), 1);
  nodes_.Move(nodes_.SlotOf(info_, key), 0);  // and back
  EXPECT_TRUE(kv_->Get(key));
  EXPECT_EQ(nodes_.Count("get"), 4);
  EXPECT_TRUE(kv_->Get(key));
  EXPECT_EQ(nodes_.Count("get"), 5);
}

TEST_F(RoutingTest, NodesThatPointAtEachOtherAreWaitedFor) {
  RemoteOptions options = nodes_.ClientOptions({0, 1, 2});
  options.nodes.retry = {milliseconds(40), milliseconds(40)};
  Open(options);
  AwaitMap();
  for (size_t node = 0; node < 3; ++node) nodes_.LetPointTo(node, node == 0 ? 1 : 0);
  std::promise<ErrorCode> put;
  kv_->Put(KeyAt(0), Plain("v"), std::nullopt, std::chrono::steady_clock::now() + milliseconds(400),
           [&](const auto& outcome) { put.set_value(CodeOf(outcome)); });
  // Its time may be over while it waits, or while it is sent again.
  const ErrorCode code = put.get_future().get();
  EXPECT_TRUE(code == ErrorCode::kUnavailable || code == ErrorCode::kUnknownOutcome ||
              code == ErrorCode::kDeadlineExceeded);
  // Five attempts, and a wait of 20 ms at least.
  EXPECT_LE(nodes_.Count("put"), 5 * (400 / 20 + 1));
  for (size_t node = 0; node < 3; ++node) nodes_.LetPointTo(node, std::nullopt);
  EXPECT_TRUE(kv_->Put(KeyAt(0), Plain("v"), std::nullopt));
}

TEST_F(RoutingTest, AnElectionIsOutlasted) {
  AwaitMap();
  const Bytes key = KeyAt(0);
  nodes_.KeepSilentAboutLeaders(true);
  nodes_.Move(nodes_.SlotOf(info_, key), 99);  // nobody
  std::promise<Result<uint64_t>> put;
  kv_->Put(key, Plain("v"), std::nullopt, cluster_->DefaultDeadline(),
           [&](auto outcome) { put.set_value(std::move(outcome)); });
  while (nodes_.Count("put") < 8) std::this_thread::yield();
  // All replicas were asked, not one of them again and again.
  for (size_t node = 0; node < 3; ++node) EXPECT_GE(nodes_.node(node).Count("put"), 1);
  nodes_.Move(nodes_.SlotOf(info_, key), 1);
  EXPECT_TRUE(put.get_future().get());
}

TEST_F(RoutingTest, AReadIsRepeatedElsewhereWhenItsLeaderDies) {
  AwaitMap();
  const Bytes key = KeyAt(0);
  ASSERT_TRUE(kv_->Put(key, Plain("v"), std::nullopt));
  nodes_.node(0).SpoilNext("get", 1, {How::kHold});
  std::promise<Result<RemoteKv::MaybeRecord>> read;
  kv_->Get(key, cluster_->DefaultDeadline(),
           [&](auto outcome) { read.set_value(std::move(outcome)); });
  nodes_.node(0).AwaitKept(1);
  nodes_.MoveAllFrom(0, info_);
  nodes_.node(0).Kill();
  const auto outcome = read.get_future().get();
  ASSERT_TRUE(outcome) << outcome.error().message;
  EXPECT_EQ((*outcome)->value, "v");
}

TEST_F(RoutingTest, AWriteWhoseLeaderDiesIsAppliedOnceUnderTheNextOne) {
  AwaitMap();
  Transaction add;
  add.then_ops.resize(1);
  add.then_ops[0].kind = Op::Kind::kAdd;
  add.then_ops[0].key = KeyAt(0);
  add.then_ops[0].delta = 1;
  nodes_.node(0).SpoilNext("transact", 1, {How::kForget});
  std::promise<Result<TransactReply>> write;
  kv_->Transact(add, cluster_->DefaultDeadline(),
                [&](auto outcome) { write.set_value(std::move(outcome)); });
  nodes_.node(0).AwaitKept(1);
  nodes_.MoveAllFrom(0, info_);
  nodes_.node(0).Kill();
  const auto outcome = write.get_future().get();
  ASSERT_TRUE(outcome) << outcome.error().message;
  EXPECT_EQ(state::DecodeI64((*kv_->Get(add.then_ops[0].key))->value), 1);
}

TEST_F(RoutingTest, ALeaderThatFallsSilentDoesNotTakeAllTheTime) {
  RemoteOptions options = nodes_.ClientOptions({0, 1, 2});
  options.deadline = std::chrono::seconds(9);
  Open(options);
  AwaitMap();
  const Bytes key = KeyAt(0);
  nodes_.node(0).SpoilBy([](const std::string&) { return Spoil{How::kHold}; });
  std::promise<Result<uint64_t>> put;
  kv_->Put(key, Plain("v"), std::nullopt, cluster_->DefaultDeadline(),
           [&](auto outcome) { put.set_value(std::move(outcome)); });
  nodes_.node(0).AwaitKept(1);
  nodes_.MoveAllFrom(0, info_);
  EXPECT_TRUE(put.get_future().get());
}

TEST_F(RoutingTest, ANodeWithoutASignOfLifeIsPassedOverUntilItGivesOne) {
  RemoteOptions options = nodes_.ClientOptions({0, 1, 2});
  options.deadline = std::chrono::hours(1);  // nothing ends by it
  Open(options);
  AwaitMap();
  std::vector<Bytes> keys(8);
  for (size_t i = 0; i < keys.size(); ++i) keys[i] = nodes_.KeyAt(info_, 0, std::to_string(i));
  ASSERT_TRUE(kv_->Get(keys[0]));
  nodes_.node(0).SpoilBy([](const std::string&) { return Spoil{How::kHold}; });
  nodes_.node(0).HoldGreetings(true);
  nodes_.MoveAllFrom(0, info_);
  ASSERT_TRUE(kv_->Put(keys[0], Plain("v"), std::nullopt));
  for (const Bytes& key : keys) EXPECT_TRUE(kv_->Delete(key, std::nullopt));
  EXPECT_EQ(nodes_.node(0).Count("delete_key"), 0);
  EXPECT_GE(nodes_.Count("delete_key"), 8);
  const size_t node = *cluster_->nodes().Find(NodeId(1));
  EXPECT_TRUE(cluster_->nodes().IsDown(node));
  nodes_.node(0).Kill();
  nodes_.node(0).HoldGreetings(false);
  nodes_.node(0).Start();
  while (cluster_->nodes().IsDown(node)) std::this_thread::yield();
}

TEST_F(RoutingTest, WhatDiedIsNotAskedFirstForOtherKeys) {
  AwaitMap();
  nodes_.MoveAllFrom(0, info_);
  nodes_.node(0).Kill();
  for (int i = 0; i < 50; ++i) {
    EXPECT_TRUE(kv_->Get(nodes_.KeyAt(info_, 1 + i % 2, std::to_string(i))));
  }
  EXPECT_LE(nodes_.Count("get"), 200);
}

TEST_F(RoutingTest, ANodeThatJoinsIsFoundByWhatTheOthersSay) {
  AwaitMap();
  nodes_.AddNode();
  const Bytes key = KeyAt(3);
  EXPECT_TRUE(kv_->Put(key, Plain("v"), std::nullopt));
  EXPECT_EQ(nodes_.node(3).Count("put"), 1);
  // That it was not in the map is a reason to fetch another one.
  while (cluster_->router().epoch() != 4) std::this_thread::yield();
  const Bytes other = nodes_.KeyAt(info_, 3, "other");
  const int before = nodes_.Count("put");
  EXPECT_TRUE(kv_->Put(other, Plain("v"), std::nullopt));
  EXPECT_EQ(nodes_.Count("put"), before + 1);
}

TEST_F(RoutingTest, AClusterOfOneNodeIsAskedAsIfItWereNone) {
  TestCluster alone(1);
  const KeyspaceInfo info = *alone.store().Create("ks", {});
  Open(alone.ClientOptions({0}));
  AwaitMap();
  RemoteKv kv(*cluster_, info);
  for (int i = 0; i < 10; ++i) {
    ASSERT_TRUE(kv.Put(std::to_string(i), Plain("v"), std::nullopt));
    EXPECT_TRUE(kv.Get(std::to_string(i)));
  }
  EXPECT_EQ(alone.Count("put"), 10);
  EXPECT_EQ(alone.Count("get"), 10);
  // One connection for each channel: it is not met again under the address of the map.
  EXPECT_LE(alone.Count("hello"), 2);
  kv_.reset();
  cluster_.reset();
}

TEST_F(RoutingTest, AMapThatIsNoneChangesNothing) {
  placement::ClusterMap map;
  map.cluster_id = "x";
  EXPECT_FALSE(cluster_->router().Take(map));
  AwaitMap();
  const int64_t epoch = *cluster_->router().epoch();
  placement::ClusterMap foreign = cluster_->router().routes()->map;
  foreign.epoch += 1;
  foreign.ring_size = 32;
  foreign.tokens = placement::AllocateTokens(foreign);
  EXPECT_FALSE(cluster_->router().Take(foreign));
  EXPECT_EQ(cluster_->router().epoch(), epoch);
}

TEST_F(RoutingTest, StaleReadsAreSpreadOverTheReplicas) {
  RemoteOptions options = nodes_.ClientOptions({0, 1, 2});
  options.read_mode = ReadMode::kStale;
  Open(options);
  AwaitMap();
  const Bytes key = KeyAt(0);
  ASSERT_TRUE(kv_->Put(key, Plain("v"), std::nullopt));
  EXPECT_EQ(nodes_.node(0).Count("put"), 1);
  for (int i = 0; i < 9; ++i) EXPECT_EQ((*kv_->Get(key))->value, "v");
  for (size_t node = 0; node < 3; ++node) EXPECT_EQ(nodes_.node(node).Count("get"), 3);
}

TEST_F(RoutingTest, AdminsFollowWhoLeadsTheMap) {
  const auto elsewhere = [&](const std::string& method) -> Spoil {
    if (method != "keyspace_create" && method != "grant_set") return {};
    Error error{ErrorCode::kUnavailable, "node-3 leads the map"};
    error.ask = nodes_.node(2).endpoint().ToString();
    return {How::kRefuse, error};
  };
  nodes_.node(0).SpoilBy(elsewhere);
  nodes_.node(1).SpoilBy(elsewhere);
  Open(nodes_.ClientOptions({0}));
  RemoteAdmin admin(*cluster_);
  EXPECT_TRUE(admin.CreateKeyspace("made", {}, cluster_->DefaultDeadline()));
  EXPECT_TRUE(admin.SetGrant({"alice", "made", Access::kRead}, cluster_->DefaultDeadline()));
  EXPECT_EQ(nodes_.node(2).Count("keyspace_create"), 1);
  EXPECT_EQ(nodes_.node(2).Count("grant_set"), 1);
  EXPECT_EQ(nodes_.node(0).Count("keyspace_create"), 1);
}

TEST_F(RoutingTest, WhatIsNoAddressIsNotAsked) {
  AwaitMap();
  nodes_.node(0).SpoilBy([](const std::string& method) -> Spoil {
    if (method != "get") return {};
    Error error{ErrorCode::kUnavailable, "elsewhere"};
    error.ask = "no address\n";
    return {How::kRefuse, error};
  });
  nodes_.MoveAllFrom(0, info_);
  EXPECT_TRUE(kv_->Get(nodes_.KeyAt(info_, 1)));
}

TEST_F(RoutingTest, NodesThatAreNamedAreBounded) {
  for (int port = 1; port < 1'000; ++port) {
    cluster_->nodes().Ask("127.0.0.1:" + std::to_string(port));
  }
  EXPECT_LE(cluster_->nodes().size(), 3 + kNamedNodesMax);
  AwaitMap();  // those that are not in it are forgotten
  EXPECT_EQ(cluster_->nodes().size(), 3U);
}

}  // namespace
}  // namespace metaring::client
