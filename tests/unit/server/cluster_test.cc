// SPDX-License-Identifier: Apache-2.0
//
// Three nodes in one process, over TLS: a cluster is made, keyspaces reach their replicas, any one
// node may go, and everybody says where to ask.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <fstream>
#include <memory>
#include <thread>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/state/command.h"
#include "tests/unit/rpc/held_port.h"
#include "tests/unit/server/test_node.h"

namespace metaring::server {
namespace {

constexpr std::chrono::minutes kEndsWhatHangs{2};
constexpr size_t kNodes = 3;

class ClusterTest : public testing::Test {
 protected:
  void SetUp() override {
    for (size_t i = 0; i < kNodes; ++i) {
      nodes_.push_back(std::make_unique<TestNode>(pki_, i + 1));
      // The ports stay, as the map has them.
      nodes_[i]->config().listen_clients = client_ports_[i].address();
      nodes_[i]->config().listen_nodes = node_ports_[i].address();
      ASSERT_TRUE(nodes_[i]->Start());
      clients_.push_back(nodes_[i]->RoutingClient("root"));
      addresses_[i] = nodes_[i]->address();
    }
  }

  template <typename Holds>
  static bool Eventually(const Holds& holds) {
    const auto latest = std::chrono::steady_clock::now() + kEndsWhatHangs;
    while (std::chrono::steady_clock::now() < latest) {
      if (holds()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return false;
  }

  // What is asked here may be done twice.
  static bool MayAskAgain(ErrorCode code) {
    return code == ErrorCode::kUnavailable || code == ErrorCode::kBusy ||
           code == ErrorCode::kUnknownOutcome;
  }
  // As a client does: at whoever is said to know, until there is an answer.
  template <Rpc kRpc>
  Result<typename MethodOf<kRpc>::Reply> Ask(const typename MethodOf<kRpc>::Request& request) {
    size_t at = first_asked_;
    const auto latest = std::chrono::steady_clock::now() + kEndsWhatHangs;
    for (;;) {
      auto reply = clients_[at]->template Call<kRpc>(request);
      if (reply || !MayAskAgain(reply.error().code)) return reply;
      if (std::chrono::steady_clock::now() > latest) return reply;
      size_t next = (at + 1) % kNodes;
      for (size_t i = 0; i < kNodes; ++i) {
        if (clients_[i] != nullptr && reply.error().ask == addresses_[i]) next = i;
      }
      while (clients_[next] == nullptr) next = (next + 1) % kNodes;
      if (reply.error().ask.empty()) std::this_thread::sleep_for(std::chrono::milliseconds(10));
      at = next;
    }
  }
  // A cluster of the first node, which takes the others in.
  void Init() {
    wire::ClusterInitRequest init;
    init.__set_ring_size(16);
    const auto made = clients_[0]->Call<Rpc::kClusterInit>(init);
    ASSERT_TRUE(made) << made.error().message;
    for (size_t i = 1; i < kNodes; ++i) {
      wire::NodeAddRequest add;
      add.__set_peer_address(nodes_[i]->peer_address());
      const auto added = Ask<Rpc::kNodeAdd>(add);
      ASSERT_TRUE(added) << added.error().message;
      EXPECT_EQ(added->node.id, static_cast<int64_t>(i + 1));
    }
  }
  void Create(const std::string& name) {
    const auto made = Ask<Rpc::kKeyspaceCreate>(CreateOf(name));
    ASSERT_TRUE(made) << made.error().message;
    ASSERT_TRUE(Eventually([&] {
      return std::all_of(clients_.begin(), clients_.end(), [&](const auto& client) {
        const auto all = client->template Call<Rpc::kKeyspaceList>({});
        return all && !all->keyspaces.empty();
      });
    }));
  }
  bool IsWhole() {
    int64_t replicas = 0;
    int64_t leaders = 0;
    for (const auto& client : clients_) {
      if (client == nullptr) return false;
      const auto status = client->template Call<Rpc::kNodeStatus>({});
      if (!status || status->under_replicated != 0 || status->damaged != 0) return false;
      replicas += status->replicas;
      leaders += status->leaders;
    }
    // Of the map and of the 16 slots of one class.
    return replicas == 17 * 3 && leaders == 17;
  }
  bool IsSettled() {
    return IsWhole() && std::all_of(clients_.begin(), clients_.end(), [](const auto& client) {
             return client->template Call<Rpc::kNodeStatus>({})->leaders >= 4;
           });
  }
  void Kill(size_t i) {
    clients_[i].reset();
    nodes_[i]->Stop();
    first_asked_ = (i + 1) % kNodes;
  }
  void Return(size_t i) {
    const Status started = nodes_[i]->Start();
    ASSERT_TRUE(started) << started.error().message;
    clients_[i] = nodes_[i]->RoutingClient("root");
  }
  void PutMany(const std::string& value) {
    for (int i = 0; i < 32; ++i) {
      const auto put = Ask<Rpc::kPut>(PutOf("ks", "k" + std::to_string(i), value));
      ASSERT_TRUE(put) << put.error().message;
    }
  }
  void ExpectMany(const std::string& value) {
    for (int i = 0; i < 32; ++i) {
      const auto got = Ask<Rpc::kGet>(GetOf("ks", "k" + std::to_string(i)));
      ASSERT_TRUE(got) << got.error().message;
      EXPECT_EQ(got->record.value, value) << i;
    }
  }

  static Bytes Account(uint64_t number) { return "account-" + std::to_string(number); }
  // Moves 1 from one account to another, as one request, however often it must be asked.
  Result<wire::TransactReply> Transfer(int64_t client, int64_t sequence, const Bytes& from,
                                       const Bytes& to) {
    wire::TransactRequest request;
    request.__set_target(TargetOf("ks"));
    request.request_id.__set_client(client);
    request.request_id.__set_sequence(sequence);
    request.request_id.__set_lowest_outstanding(sequence);
    request.__isset.request_id = true;
    for (const auto& [key, delta] : {std::pair(from, -1), std::pair(to, 1)}) {
      wire::Op& op = request.then_ops.emplace_back();
      op.__set_kind(wire::OpKind::ADD);
      op.__set_key(key);
      op.__set_delta(delta);
    }
    request.__isset.then_ops = true;
    return Ask<Rpc::kTransact>(request);
  }
  int64_t BalanceOf(uint64_t number) {
    const auto got = Ask<Rpc::kGet>(GetOf("ks", Account(number)));
    EXPECT_TRUE(got) << got.error().message;
    return got ? state::DecodeI64(got->record.value).value_or(-1'000'000) : -1'000'000;
  }

  // By what the replicas of its slot say of themselves; kNodes: none leads.
  size_t LeaderOf(const Bytes& key) {
    wire::SlotStatusRequest look;
    look.__set_target(TargetOf("ks"));
    look.__set_key(key);
    size_t leader = kNodes;
    for (size_t i = 0; i < kNodes; ++i) {
      const auto status = clients_[i]->Call<Rpc::kSlotStatus>(look);
      EXPECT_TRUE(status) << status.error().message;
      if (!status) continue;
      EXPECT_EQ(status->replicas.size(), kNodes);
      if (status->role == wire::ReplicaRole::LEADER) leader = i;
    }
    return leader;
  }
  // One of the nodes takes it, and the others know which one.
  bool OneTakesIt(const wire::PutRequest& put) {
    size_t elsewhere = 0;
    for (const auto& client : clients_) {
      const auto done = client->template Call<Rpc::kPut>(put);
      if (done) continue;
      if (done.error().code != ErrorCode::kUnavailable || done.error().ask.empty()) return false;
      ++elsewhere;
    }
    return elsewhere == kNodes - 1;
  }

  const std::shared_ptr<const rpc::Pki> pki_ = std::make_shared<const rpc::Pki>();
  const std::array<rpc::HeldPort, kNodes> client_ports_{};
  const std::array<rpc::HeldPort, kNodes> node_ports_{};
  std::vector<std::unique_ptr<TestNode>> nodes_;
  std::vector<std::unique_ptr<TestClient>> clients_;
  std::vector<std::string> addresses_ = std::vector<std::string>(kNodes);
  size_t first_asked_ = 0;
};

TEST_F(ClusterTest, ANodeThatWaitsSaysSoAndServesNothing) {
  const auto hello = clients_[0]->Call<Rpc::kHello>({});
  ASSERT_TRUE(hello);
  EXPECT_FALSE(hello->__isset.cluster_id);
  const auto put = clients_[0]->Call<Rpc::kPut>(PutOf("ks", "k", "v"));
  ASSERT_FALSE(put);
  EXPECT_EQ(put.error().code, ErrorCode::kUnavailable);
  EXPECT_NE(put.error().message.find("kvctl cluster init"), std::string::npos);
  EXPECT_EQ(clients_[0]->CodeOf<Rpc::kKeyspaceCreate>(CreateOf("ks")), ErrorCode::kUnavailable);
  EXPECT_NE(clients_[0]->Call<Rpc::kHealthCheck>({})->message.find("not a member of a cluster yet"),
            std::string::npos);
}

TEST_F(ClusterTest, IsMadeOnceAndRefusesOthersNodes) {
  Init();
  EXPECT_EQ(clients_[0]->CodeOf<Rpc::kClusterInit>({}), ErrorCode::kExists);
  // Once more is no harm.
  wire::NodeAddRequest add;
  add.__set_peer_address(nodes_[1]->peer_address());
  EXPECT_TRUE(Ask<Rpc::kNodeAdd>(add));
  TestNode other;
  ASSERT_TRUE(other.Start());
  add.__set_peer_address(other.peer_address());
  EXPECT_FALSE(clients_[0]->Call<Rpc::kNodeAdd>(add));
  ASSERT_TRUE(Eventually([&] {
    const auto map = clients_[2]->Call<Rpc::kClusterMap>({});
    return map && map->nodes.size() == kNodes;
  }));
}

TEST_F(ClusterTest, AKeyspaceReachesItsReplicasAndItsLeadersAreSpread) {
  Init();
  Create("ks");
  PutMany("v");
  EXPECT_TRUE(Eventually([&] { return IsSettled(); }));
  ExpectMany("v");
  // Whatever a replica has is to be had for who asks for no more.
  wire::GetRequest stale = GetOf("ks", "k1");
  stale.target.__set_read_mode(wire::ReadMode::STALE);
  for (const auto& client : clients_) {
    EXPECT_TRUE(Eventually([&] {
      const auto got = client->template Call<Rpc::kGet>(stale);
      return got && got->__isset.record && got->record.value == "v";
    }));
  }
}

// Both other nodes win some of its slots in elections.
TEST_F(ClusterTest, LeadersAreSpreadAfterANodeMissedTheCreation) {
  Init();
  ASSERT_TRUE(Eventually([&] {
    const auto status = clients_[0]->Call<Rpc::kNodeStatus>({});
    return status && status->leaders == 1 && status->under_replicated == 0;
  }));
  Kill(2);
  ASSERT_TRUE(Ask<Rpc::kKeyspaceCreate>(CreateOf("ks")));
  PutMany("v");
  Return(2);
  EXPECT_TRUE(Eventually([&] { return IsSettled(); }));
  ExpectMany("v");
}

TEST_F(ClusterTest, WhoDoesNotLeadSaysWhereToAsk) {
  Init();
  Create("ks");
  ASSERT_TRUE(Eventually([&] { return IsSettled(); }));
  PutMany("v");
  // Leaders may move at any moment, on a busy machine more than on others.
  for (int i = 0; i < 32; ++i) {
    const wire::PutRequest put = PutOf("ks", "k" + std::to_string(i), "w");
    EXPECT_TRUE(Eventually([&] { return OneTakesIt(put); })) << i;
  }
}

TEST_F(ClusterTest, AnyOneNodeMayGoAndComeBack) {
  Init();
  Create("ks");
  ASSERT_TRUE(Eventually([&] { return IsWhole(); }));
  PutMany("0");
  for (size_t i = 0; i < kNodes; ++i) {
    Kill(i);
    ExpectMany(std::to_string(i));
    PutMany(std::to_string(i + 1));
    Return(i);
    EXPECT_TRUE(Eventually([&] { return IsSettled(); })) << i;
  }
  ExpectMany(std::to_string(kNodes));
}

TEST_F(ClusterTest, AllMayGoAtOnceAndNothingIsLost) {
  Init();
  Create("ks");
  PutMany("v");
  for (size_t i = 0; i < kNodes; ++i) Kill(i);
  for (size_t i = 0; i < kNodes; ++i) Return(i);
  ExpectMany("v");
  EXPECT_TRUE(Eventually([&] { return IsWhole(); }));
}

// Every node has another address, so no map is right, and nobody can tell anybody.
TEST_F(ClusterTest, AllMayMoveAtOnceAndFindEachOtherBySeeds) {
  Init();
  Create("ks");
  PutMany("v");
  ASSERT_TRUE(Eventually([&] { return IsWhole(); }));
  const std::string seeds = pki_->PathOf("seeds");
  for (size_t i = 0; i < kNodes; ++i) Kill(i);
  std::ofstream(seeds) << "127.0.0.1:1\n";
  for (size_t i = 0; i < kNodes; ++i) {
    nodes_[i]->config().listen_clients = "127.0.0.1:0";
    nodes_[i]->config().listen_nodes = "127.0.0.1:0";
    nodes_[i]->config().seeds = "file:" + seeds;
    Return(i);
    addresses_[i] = nodes_[i]->address();
  }
  {
    std::ofstream list(seeds);
    for (const auto& node : nodes_) list << node->peer_address() << "\n";
  }
  ExpectMany("v");
  EXPECT_TRUE(Eventually([&] { return IsWhole(); }));
  // The map has them, for clients and for who comes later.
  EXPECT_TRUE(Eventually([&] {
    const auto map = clients_[0]->Call<Rpc::kClusterMap>({});
    if (!map || map->nodes.size() != kNodes) return false;
    for (const wire::NodeInfo& node : map->nodes) {
      const auto& is = nodes_[static_cast<size_t>(node.id - 1)];
      if (node.address != is->address() || node.peer_address != is->peer_address()) return false;
    }
    return true;
  }));
}

TEST_F(ClusterTest, WhatTheRingMovesAwayIsErased) {
  Init();
  Create("ks");
  PutMany("v");
  ASSERT_TRUE(Eventually([&] { return IsWhole(); }));
  TestNode fourth(pki_, 4);
  ASSERT_TRUE(fourth.Start());
  wire::NodeAddRequest add;
  add.__set_peer_address(fourth.peer_address());
  ASSERT_TRUE(Ask<Rpc::kNodeAdd>(add));
  const auto newcomer = fourth.Client("root");
  // The map is on all four, each of the 16 slots still on three.
  EXPECT_TRUE(Eventually([&] {
    const auto of_fourth = newcomer->Call<Rpc::kNodeStatus>({});
    int64_t replicas = of_fourth ? of_fourth->replicas : 0;
    if (replicas < 2) return false;
    for (const auto& client : clients_) {
      const auto status = client->template Call<Rpc::kNodeStatus>({});
      if (!status || status->under_replicated != 0) return false;
      replicas += status->replicas;
    }
    return replicas == 4 + 16 * 3;
  }));
}

TEST_F(ClusterTest, AWrongClockAndOtherOptionsAreSaid) {
  Init();
  Kill(2);
  nodes_[2]->clock().wrong_by_ns = int64_t{3'600} * 1'000'000'000;
  nodes_[2]->config().read_mode = "read_index";
  Return(2);
  const auto warns = [&](size_t node, const std::string& of) {
    const auto health = clients_[node]->Call<Rpc::kHealthCheck>({});
    return health &&
           std::any_of(health->warnings.begin(), health->warnings.end(),
                       [&](const std::string& each) { return each.find(of) != std::string::npos; });
  };
  EXPECT_TRUE(Eventually([&] { return warns(0, "the wall clock of node-3 is 3600 s ahead of"); }));
  EXPECT_TRUE(Eventually([&] { return warns(2, "the wall clock of node-1 is 3600 s behind"); }));
  EXPECT_TRUE(Eventually([&] { return warns(1, "node.read_mode is \"read_index\" on node-3"); }));
}

TEST_F(ClusterTest, WhoseClockOrOptionsDifferIsNotTakenIn) {
  Init();
  TestNode fourth(pki_, 4);
  fourth.clock().wrong_by_ns = -int64_t{3'600} * 1'000'000'000;
  fourth.config().read_mode = "read_index";
  ASSERT_TRUE(fourth.Start());
  wire::NodeAddRequest add;
  add.__set_peer_address(fourth.peer_address());
  const std::string expected =
      "cannot add node-4: the wall clock of node-4 is 3600 s behind this node's; "
      "node.read_mode is \"read_index\" on node-4 but \"lease\" on this node; it should be the "
      "same on all nodes";
  // Of a clock that took long to say its time less is sure.
  Error refused;
  EXPECT_TRUE(Eventually([&] {
    const auto added = Ask<Rpc::kNodeAdd>(add);
    refused = added ? Error{ErrorCode::kInternal, "it is taken in"} : added.error();
    return refused.message == expected;
  })) << refused.message;
  EXPECT_EQ(refused.code, ErrorCode::kFormatMismatch);
  fourth.clock().wrong_by_ns = 0;
  fourth.config().read_mode = "lease";
  fourth.node().Apply(fourth.config());
  EXPECT_TRUE(Ask<Rpc::kNodeAdd>(add));
}

TEST_F(ClusterTest, ASecondNodeOfAnIdIsNotTakenIn) {
  Init();
  TestNode again(pki_, 2);
  again.config().data_directory += "-again";
  ASSERT_TRUE(again.Start());
  wire::NodeAddRequest add;
  add.__set_peer_address(again.peer_address());
  const auto refused = Ask<Rpc::kNodeAdd>(add);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().message,
            "node 2 \"node-2\" is running at " + nodes_[1]->peer_address() +
                ", and the new node at " + again.peer_address() +
                " has the same id and name; give it its own node.id and certificate");
  again.Stop();
  TestNode other(pki_, 5);
  other.config().node_id = 2;
  ASSERT_TRUE(other.Start());
  add.__set_peer_address(other.peer_address());
  const auto named = Ask<Rpc::kNodeAdd>(add);
  ASSERT_FALSE(named);
  EXPECT_EQ(named.error().message,
            "node \"node-5\" has the id 2, which belongs to \"node-2\"; give it an unused node.id");
}

TEST_F(ClusterTest, LeadershipIsHandedOverWhereItIsAsked) {
  Init();
  Create("ks");
  ASSERT_TRUE(Eventually([&] { return IsWhole(); }));
  // It may move by itself before it is asked.
  EXPECT_TRUE(Eventually([&] {
    const size_t leader = LeaderOf("k");
    if (leader == kNodes) return false;
    const size_t other = (leader + 1) % kNodes;
    wire::TransferLeaderRequest transfer;
    transfer.__set_target(TargetOf("ks"));
    transfer.__set_key("k");
    transfer.__set_node(static_cast<int64_t>(other + 1));
    const auto elsewhere = clients_[other]->Call<Rpc::kTransferLeader>(transfer);
    EXPECT_TRUE(elsewhere || elsewhere.error().code == ErrorCode::kUnavailable);
    return clients_[leader]->Call<Rpc::kTransferLeader>(transfer).has_value();
  }));
  EXPECT_TRUE(Ask<Rpc::kPut>(PutOf("ks", "k", "v")));
}

// Each transfer is done once, whoever led what when it was asked, and nothing stays locked.
TEST_F(ClusterTest, ABankLosesNothingWhileLeadersMove) {
  constexpr uint64_t kHolders = 12;
  constexpr int kCallers = 3;
  constexpr int kTransfers = 60;
  Init();
  Create("ks");
  ASSERT_TRUE(Eventually([&] { return IsWhole(); }));
  for (uint64_t i = 0; i < kHolders; ++i) {
    ASSERT_TRUE(Ask<Rpc::kPut>(PutOf("ks", Account(i), state::EncodeI64(100))));
  }
  std::atomic<int> running{kCallers};
  std::vector<std::vector<int64_t>> moved(kCallers, std::vector<int64_t>(kHolders));
  std::vector<std::thread> threads;
  for (int t = 0; t < kCallers; ++t) {
    threads.emplace_back([&, t] {
      Random random(static_cast<uint64_t>(t) + 1);
      for (int i = 1; i <= kTransfers; ++i) {
        const uint64_t from = random.Below(kHolders);
        const uint64_t to = (from + 1 + random.Below(kHolders - 1)) % kHolders;
        const auto done = Transfer(t + 1, i, Account(from), Account(to));
        EXPECT_TRUE(done && done->succeeded) << (done ? "" : done.error().message);
        --moved[t][from];
        ++moved[t][to];
      }
      --running;
    });
  }
  Random random(99);
  while (running > 0) {
    wire::TransferLeaderRequest transfer;
    transfer.__set_target(TargetOf("ks"));
    transfer.__set_key(Account(random.Below(kHolders)));
    transfer.__set_node(static_cast<int64_t>(1 + random.Below(kNodes)));
    (void)clients_[random.Below(kNodes)]->Call<Rpc::kTransferLeader>(transfer);
  }
  for (std::thread& thread : threads) thread.join();
  for (uint64_t i = 0; i < kHolders; ++i) {
    int64_t expected = 100;
    for (const std::vector<int64_t>& each : moved) expected += each[i];
    EXPECT_EQ(BalanceOf(i), expected) << i;
    EXPECT_TRUE(Ask<Rpc::kPut>(PutOf("ks", Account(i), "free")));
  }
}

TEST_F(ClusterTest, GrantsAndDropsReachEveryNode) {
  Init();
  Create("ks");
  ASSERT_TRUE(Ask<Rpc::kGrantSet>(GrantOf("alice", "ks", wire::Access::WRITE)));
  for (const auto& node : nodes_) {
    const auto alice = node->Client("alice");
    EXPECT_TRUE(Eventually([&] {
      return alice->CodeOf<Rpc::kGet>(GetOf("ks", "k")) != ErrorCode::kPermissionDenied;
    }));
  }
  wire::KeyspaceDropRequest drop;
  drop.__set_name("ks");
  ASSERT_TRUE(Ask<Rpc::kKeyspaceDrop>(drop));
  for (const auto& client : clients_) {
    EXPECT_TRUE(Eventually([&] {
      return client->template CodeOf<Rpc::kGet>(GetOf("ks", "k")) == ErrorCode::kNotFound;
    }));
  }
}

}  // namespace
}  // namespace metaring::server
