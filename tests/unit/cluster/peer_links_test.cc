// SPDX-License-Identifier: Apache-2.0
//
// Two and three nodes over real TLS on loopback. Nothing here waits for a time to pass.
#include "kvnode/cluster/peer_links.h"

#include <gtest/gtest.h>

#include <atomic>

#include "tests/unit/cluster/link_node.h"
#include "tests/unit/cluster/messages.h"

namespace metaring::cluster {
namespace {

class PeerLinksTest : public ::testing::Test {
 protected:
  PeerLinksTest() {
    for (const char* name : {"node-1", "node-2", "node-3"}) pki_.Issue(name, rpc::Role::kNode);
    pki_.Issue("alice", rpc::Role::kClient);
  }

  LinkNode& Add(uint64_t id, const std::string& certificate) {
    nodes_.push_back(std::make_unique<LinkNode>(pki_, id, certificate));
    return *nodes_.back();
  }
  std::vector<LinkNode*> All() const {
    std::vector<LinkNode*> all;
    for (const auto& node : nodes_) all.push_back(node.get());
    return all;
  }
  // All know each other, and have links.
  void Connect(const PeerLinksOptions& options = {}) {
    for (LinkNode* node : All()) {
      node->SetMap(MapOf(All()));
      node->MakeLinks(options);
      node->loop.Run([&] { node->links->SetPeers(AddressesOf(All())); });
    }
  }
  static void Send(LinkNode& from, LinkNode& to, strong::PeerMessage message) {
    from.loop.Run([&] { from.links->Send(to.id(), std::move(message)); });
  }
  // What comes of it is written down: the epoch, "no", or why there is no answer.
  static void Fetch(LinkNode& at, NodeId from, int64_t have_epoch, Diary& fetched) {
    at.loop.Run([&] {
      at.links->FetchMap(from, have_epoch, [&](const auto& map) {
        fetched.Write(!map    ? map.error().message
                      : !*map ? "no"
                              : std::to_string((*map)->map.epoch));
      });
    });
  }
  static std::string LastError(LinkNode& node) {
    std::string text;
    node.loop.Run([&] { text = node.links->Look().at(0).last_error; });
    return text;
  }

  rpc::Pki pki_;
  std::vector<std::unique_ptr<LinkNode>> nodes_;
};

std::string Line(const LinkNode& from, const strong::PeerMessage& message) {
  return "from " + std::to_string(from.id().value()) + ": " + Text(message);
}

TEST_F(PeerLinksTest, EverythingArrivesWholeAndInOrder) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  LinkNode& three = Add(3, "node-3");
  Connect();
  Send(one, two, FullMessage(one.id(), two.id()));
  constexpr uint64_t kCount = 300;
  for (uint64_t i = 1; i <= kCount; ++i) {
    Send(one, two, Append(one.id(), two.id(), i, Bytes(i * 17, 'x')));
    Send(one, three, Beat(i));
    Send(two, one, Beat(i));
  }
  const auto at_two = two.messages.Await(kCount + 1);
  EXPECT_EQ(at_two[0], Line(one, FullMessage(one.id(), two.id())));
  const auto at_three = three.messages.Await(kCount);
  const auto at_one = one.messages.Await(kCount);
  for (uint64_t i = 1; i <= kCount; ++i) {
    ASSERT_EQ(at_two[i], Line(one, Append(one.id(), two.id(), i, Bytes(i * 17, 'x'))));
    ASSERT_EQ(at_three[i - 1], Line(one, Beat(i)));
    ASSERT_EQ(at_one[i - 1], Line(two, Beat(i)));
  }
  EXPECT_TRUE(one.events.lines().empty());
}

TEST_F(PeerLinksTest, ANodeThatStopsIsUnreachableUntilItIsBack) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  Send(one, two, Beat(1));
  two.messages.Await(1);
  two.Stop();
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable") << "although nothing was sent to it";
  Send(one, two, Beat(2));  // dropped
  two.Start();
  EXPECT_EQ(one.events.Await(2)[1], "2 reachable");
  Send(one, two, Beat(3));
  EXPECT_EQ(two.messages.Await(2)[1], Line(one, Beat(3)));
  one.loop.Run([&] {
    EXPECT_EQ(one.links->counters().dropped, 1U);
    EXPECT_EQ(one.links->counters().losses, 1U);
  });
}

TEST_F(PeerLinksTest, ANodeThatIsHeardOfAgainIsTriedAtOnce) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  PeerLinksOptions options;
  options.pause_min = options.pause_max = std::chrono::hours(1);
  Connect(options);
  two.Stop();
  Send(one, two, Beat(1));
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable");
  two.Start();
  one.loop.Run([&] { one.links->Hurry(two.id()); });
  EXPECT_EQ(one.events.Await(2)[1], "2 reachable");
}

TEST_F(PeerLinksTest, WhatWasNotAnsweredWhenTheConnectionBreaksIsALoss) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  constexpr uint64_t kCount = 100;
  for (uint64_t i = 1; i <= kCount; ++i) Send(one, two, Beat(i));
  two.messages.Await(kCount);
  // Few of them are answered, and the last one most likely is not; if all were, this one is sent
  // into a connection that breaks, or that is broken.
  two.Stop();
  Send(one, two, Beat(kCount + 1));
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable");
}

TEST_F(PeerLinksTest, AMessageThatIsRefusedIsALoss) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  std::atomic<bool> busy{true};
  two.refuse = [&] { return busy ? Fail(ErrorCode::kBusy, "too much") : Status(); };
  Connect();
  Send(one, two, Beat(1));
  const auto events = one.events.Await(2);
  EXPECT_EQ(events[0], "2 unreachable");
  EXPECT_EQ(events[1], "2 reachable");
  EXPECT_EQ(LastError(one), "too much");
  busy = false;
  Send(one, two, Beat(2));
  EXPECT_EQ(two.messages.Await(1)[0], Line(one, Beat(2)));
}

TEST_F(PeerLinksTest, RoomEndsWithTheBytesUnderWayAndComesBack) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  PeerLinksOptions options;
  options.queue_bytes_max = 4096;
  Connect(options);
  one.loop.Run([&] {
    EXPECT_EQ(one.links->Room(two.id()), 4096U);
    EXPECT_EQ(one.links->Room(NodeId(9)), 0U);
    one.links->Send(two.id(), Append(one.id(), two.id(), 1, Bytes(5000, 'x')));
  });
  EXPECT_EQ(one.events.Await(1)[0], "2 writable");
  two.messages.Await(1);
  one.loop.Run([&] { EXPECT_EQ(one.links->Room(two.id()), 4096U); });
}

TEST_F(PeerLinksTest, WhatWouldNeverEndIsLostInstead) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  PeerLinksOptions options;
  options.queue_bytes_max = 4096;
  Connect(options);
  Send(one, two, Append(one.id(), two.id(), 1, Bytes(10'000, 'x')));
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable");
  EXPECT_EQ(LastError(one), "the send queue is full");
  EXPECT_TRUE(two.messages.lines().empty());
}

TEST_F(PeerLinksTest, AnotherNodeOrClusterIsNotSpokenTo) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  two.says_id = 3;
  Connect();
  Send(one, two, Beat(1));
  one.events.Await(1);
  EXPECT_NE(LastError(one).find("is node 3 \"node-3\", not 2 \"node-2\""), std::string::npos)
      << LastError(one);
  two.Stop();
  two.says_id = 2;
  two.says_cluster = "another";
  two.Start();
  one.loop.Run([&] { one.links->SetPeers({}); });
  one.loop.Run([&] { one.links->SetPeers(AddressesOf(All())); });
  Send(one, two, Beat(2));
  one.events.Await(2);
  EXPECT_NE(LastError(one).find("belongs to cluster another"), std::string::npos) << LastError(one);
  EXPECT_TRUE(two.messages.lines().empty());
}

TEST_F(PeerLinksTest, ANodeThatPromisesOtherLeasesIsNotSpokenTo) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  two.says_lease_ms = 4'000;
  PeerLinksOptions options;
  options.lease_ms = 5'000;
  Connect(options);
  Send(one, two, Beat(1));
  one.events.Await(1);
  EXPECT_NE(LastError(one).find("node 2 uses leases of 4000 ms and this node uses 5000 ms"),
            std::string::npos)
      << LastError(one);
  one.loop.Run([&] { EXPECT_TRUE(one.links->Look().at(0).refused); });
  EXPECT_TRUE(two.messages.lines().empty());
}

TEST_F(PeerLinksTest, ANodeThatHasMovedIsSpokenToWhereItIsNow) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  std::vector<PeerAddress> wrong = AddressesOf({&one, &two});
  wrong[1].address = wrong[0].address;
  one.SetMap(MapOf(All()));
  two.SetMap(MapOf(All()));
  one.MakeLinks();
  one.loop.Run([&] { one.links->SetPeers(wrong); });
  Send(one, two, Beat(1));
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable");
  one.loop.Run([&] { one.links->SetPeers(AddressesOf(All())); });
  const std::vector<std::string> events = one.events.Await(3);
  EXPECT_EQ(events[1], "2 unreachable");
  EXPECT_EQ(events[2], "2 reachable");
  const strong::PeerMessage message = Beat(2);
  Send(one, two, Beat(2));
  EXPECT_EQ(two.messages.Await(1)[0], Line(one, message));
}

TEST_F(PeerLinksTest, ACertificateOfAnotherNameSpeaksForNobody) {
  LinkNode& one = Add(1, "node-3");
  LinkNode& two = Add(2, "node-2");
  Connect();
  Send(one, two, Beat(1));
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable");
  EXPECT_EQ(
      LastError(one),
      "node 1 is named \"node-1\", but the peer presented the certificate of node \"node-3\"");
  EXPECT_TRUE(two.messages.lines().empty());
  EXPECT_EQ(two.inbox->counters().refused, 1U);
}

TEST_F(PeerLinksTest, ANodeWithTheCertificateOfAnotherIsNotSpokenTo) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-3");
  Connect();
  Send(one, two, Beat(1));
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable");
  EXPECT_NE(LastError(one).find("the node certificate belongs to \"node-3\", not to \"node-2\""),
            std::string::npos)
      << LastError(one);
  EXPECT_TRUE(two.messages.lines().empty());
}

TEST_F(PeerLinksTest, WhoIsNotInTheMapOrWasRemovedIsNotHeard) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  placement::ClusterMap map = MapOf(All(), 2);
  map.nodes[0].state = placement::NodeState::kRemoved;
  two.SetMap(map);
  Send(one, two, Beat(1));
  one.events.Await(1);
  EXPECT_EQ(LastError(one), "node 1 was removed from the cluster");
  const wire::DeliverRequest stranger = [] {
    wire::DeliverRequest request;
    request.__set_cluster_id(kClusterId);
    request.__set_from_node(7);
    request.__set_to_node(2);
    return request;
  }();
  const auto refused =
      two.inbox->Deliver({rpc::Role::kNode, "node-7"}, wire::DeliverRequest(stranger));
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnavailable);
}

TEST_F(PeerLinksTest, AnUnknownNodeOfTheClusterIsRefusedButNoted) {
  Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  placement::ClusterMap map = MapOf(All(), 2);
  map.nodes[0].state = placement::NodeState::kRemoved;
  two.SetMap(map);
  const auto is_noted = [&](const rpc::Identity& peer, const std::string& cluster_id,
                            int64_t map_epoch = 1) {
    wire::HeartbeatRequest request;
    request.__set_cluster_id(cluster_id);
    request.__set_node_id(7);
    request.__set_map_epoch(map_epoch);
    EXPECT_FALSE(two.inbox->Heartbeat(peer, request));
    return two.presence.TakeUnknown().has_value();
  };
  EXPECT_TRUE(is_noted({rpc::Role::kNode, "node-7"}, kClusterId));
  EXPECT_FALSE(is_noted({rpc::Role::kNode, "node-7"}, std::string(32, 'f')));
  EXPECT_FALSE(is_noted({rpc::Role::kNode, "node-7"}, kClusterId, 0));
  EXPECT_FALSE(is_noted({rpc::Role::kClient, "node-7"}, kClusterId));
  EXPECT_FALSE(is_noted({rpc::Role::kNode, "node-1"}, kClusterId));
}

TEST_F(PeerLinksTest, ADirectoryThatWasReplacedIsNotBelieved) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  PeerLinksOptions options;
  options.directory = 11;
  Connect(options);
  placement::ClusterMap map = MapOf(All(), 7);
  map.nodes[0].directory = 12;
  map.nodes[0].directory_since = 7;
  two.SetMap(map);
  Send(one, two, Beat(1));
  EXPECT_EQ(one.events.Await(1)[0], "2 unreachable");
  EXPECT_EQ(LastError(one), "the data directory of node 1 was replaced at map epoch 7");
  EXPECT_TRUE(two.messages.lines().empty());
}

// Node 2 knows that the directory of node 3 was replaced. Whoever hears anything from node 2 must
// not believe the former one any more.
TEST_F(PeerLinksTest, NothingIsTakenFromWhoKnowsOfAReplacementBeforeTheMapIsThere) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Add(3, "node-3");
  Connect();
  placement::ClusterMap map = MapOf(All(), 7);
  map.nodes[2].directory = 12;
  map.nodes[2].directory_since = 7;
  two.SetMap(map);
  Send(two, one, Beat(1));
  EXPECT_EQ(two.events.Await(1)[0], "1 unreachable");
  EXPECT_TRUE(one.messages.lines().empty());
  EXPECT_EQ(one.presence.Take().at(0).map_epoch, 7) << "so that the map is asked for";
  one.SetMap(map);
  EXPECT_EQ(two.events.Await(2)[1], "1 reachable");
  Send(two, one, Beat(2));
  EXPECT_EQ(one.messages.Await(1)[0], Line(two, Beat(2)));
}

TEST(Processes, ThatTakeTurnsRunOnACopy) {
  Presence presence;
  for (const int64_t process : {5, 5, 6, 7}) presence.Runs(NodeId(1), process);
  EXPECT_TRUE(presence.TakeDoubles().empty()) << "it was started again";
  presence.Runs(NodeId(1), 6);
  EXPECT_EQ(presence.TakeDoubles(), std::set{NodeId(1)});
  EXPECT_TRUE(presence.TakeDoubles().empty());
}

TEST_F(PeerLinksTest, SignsOfLifeCarryTheEpochAndMapsAreFetched) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  two.SetMap(MapOf(All(), 5));
  one.loop.Run([&] { one.links->Beat(two.id()); });
  Diary fetched;
  Fetch(one, two.id(), 1, fetched);
  Fetch(one, two.id(), 5, fetched);
  const auto lines = fetched.Await(2);  // behind the heartbeat, on the same connection
  EXPECT_EQ(lines[0], "5");
  EXPECT_EQ(lines[1], "no");
  const std::vector<Sign> signs = one.presence.Take();
  ASSERT_EQ(signs.size(), 1U);
  EXPECT_EQ(signs[0].node, two.id());
  EXPECT_EQ(signs[0].map_epoch, 5);
  EXPECT_EQ(two.presence.Take().at(0).map_epoch, 1);
}

TEST_F(PeerLinksTest, SignsOfLifeSayWhereANodeIsAndAnswersHowItIs) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  PeerLinksOptions options;
  options.whereabouts = {"clients.example:1", "nodes.example:2"};
  Connect(options);
  two.settings.Set({{"node.read_mode", "\"lease\""}});
  Diary fetched;
  const auto beat = [&] {
    one.loop.Run([&] { one.links->Beat(two.id()); });
    Fetch(one, two.id(), 9, fetched);  // behind the heartbeat, on the same connection
  };
  beat();
  fetched.Await(1);
  EXPECT_EQ(two.presence.TakeWhereabouts().at(one.id()), options.whereabouts);
  const Statement said = one.presence.TakeStatements().at(two.id());
  EXPECT_EQ(said.settings.at("node.read_mode"), "\"lease\"");
  // The other node cannot fetch the map with the new addresses unless it is told them.
  placement::ClusterMap map = MapOf(All(), 2);
  map.nodes[0].address = options.whereabouts.address;
  map.nodes[0].peer_address = options.whereabouts.peer_address;
  one.SetMap(map);
  beat();
  fetched.Await(2);
  EXPECT_EQ(two.presence.TakeWhereabouts().at(one.id()), options.whereabouts);
}

TEST_F(PeerLinksTest, AHeartbeatWithoutAddressesRefersToTheSendersMap) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect(PeerLinksOptions());
  Diary fetched;
  const auto beat = [&](size_t count) {
    one.loop.Run([&] { one.links->Beat(two.id()); });
    Fetch(one, two.id(), 9, fetched);
    fetched.Await(count);
    return two.presence.TakeWhereabouts();
  };
  beat(1);
  const placement::ClusterMap map = MapOf(All(), 2);
  one.SetMap(map);
  EXPECT_TRUE(beat(2).empty());
  two.SetMap(map);
  EXPECT_EQ(beat(3).at(one.id()), Whereabouts());
}

TEST_F(PeerLinksTest, WhatIsNoNewerMapOfThisClusterIsRefused) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  std::function<void(wire::ClusterMapReply&)> change;
  two.falsify_map = [&](wire::ClusterMapReply& map) { change(map); };
  Connect();
  Diary fetched;
  size_t asked = 0;
  const auto error_of = [&](std::function<void(wire::ClusterMapReply&)> with) {
    change = std::move(with);
    Fetch(one, two.id(), 0, fetched);
    return fetched.Await(++asked).back();
  };
  EXPECT_EQ(error_of([](auto&) {}), "1");
  EXPECT_EQ(error_of([](auto& map) { map.cluster_id = std::string(32, 'f'); }),
            "the peer sent the map of cluster ffffffffffffffffffffffffffffffff, not " +
                std::string(kClusterId));
  EXPECT_EQ(error_of([](auto& map) { map.epoch = 0; }),
            "the peer sent map epoch 0, but an epoch above 0 was requested");
  EXPECT_EQ(error_of([](auto& map) { map.epoch = -1; }), "epoch: must not be negative");
  EXPECT_EQ(error_of([](auto& map) { map.nodes[1].id = map.nodes[0].id; }), "duplicate node.id 1");
}

TEST_F(PeerLinksTest, WhoAsksForAMapIsAnsweredAlsoWhenTheWayIsGone) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  Diary fetched;
  Fetch(one, NodeId(9), 0, fetched);
  EXPECT_EQ(fetched.Await(1)[0], "there is no peer connection to that node");
  one.loop.Run([&] {
    one.links->FetchMap(two.id(), 0, [&](const auto&) { fetched.Write("answered"); });
    one.links->SetPeers({});
  });
  EXPECT_EQ(fetched.Await(2)[1], "answered");
}

TEST_F(PeerLinksTest, NothingIsToldAfterTheEnd) {
  Diary fetched;
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  one.loop.Run([&] {
    for (const NodeId from : {two.id(), NodeId(9)}) {
      one.links->FetchMap(from, 0, [&](const auto&) { fetched.Write("told"); });
    }
    one.links.reset();
  });
  nodes_.clear();
  EXPECT_TRUE(fetched.lines().empty());
}

TEST_F(PeerLinksTest, NewCertificatesAndTheEndLoseNoAnswers) {
  LinkNode& one = Add(1, "node-1");
  LinkNode& two = Add(2, "node-2");
  Connect();
  one.loop.Run([&] {
    one.links->Send(two.id(), Beat(1));
    one.links->SetTls(pki_.ClientContext("node-1"));
    one.links->Send(two.id(), Beat(2));
  });
  two.messages.Await(2);
  EXPECT_TRUE(one.events.lines().empty());
  one.loop.Run([&] { one.links->Send(two.id(), Beat(3)); });
  one.DropLinks();
  EXPECT_TRUE(one.events.lines().empty());
}

}  // namespace
}  // namespace metaring::cluster
