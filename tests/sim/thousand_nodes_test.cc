// SPDX-License-Identifier: Apache-2.0
//
// Large clusters under the production controller. ThousandNodes has heartbeats, failure detection
// and the spread of maps, without engines. LargeCluster also has Raft, for the map and for slots.
#include <gtest/gtest.h>

#include <algorithm>
#include <ctime>
#include <iostream>
#include <memory>
#include <utility>
#include <vector>

#include "kvnode/cluster/controller.h"
#include "kvnode/cluster/convergence.h"
#include "kvnode/cluster/failure_detector.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/map_record.h"
#include "kvnode/cluster/presence.h"
#include "kvnode/placement/node_changes.h"
#include "tests/sim/sim_members.h"
#include "tests/sim/virtual_time.h"
#include "tests/unit/placement/maps.h"

namespace metaring::sim {
namespace {

using cluster::MapView;

constexpr uint64_t kNodes = 1000;
constexpr int64_t kMillisecond = 1'000'000;
constexpr int64_t kSecond = 1000 * kMillisecond;
constexpr int64_t kTendEveryNs = 100 * kMillisecond;
// A packet is lost, and TCP sends it again.
constexpr uint64_t kLateOneIn = 50;
constexpr Lag kLate{200 * kMillisecond, kSecond};
constexpr int64_t kAnswerWithinNs = 3 * kSecond;

double ProcessorSeconds() {
  return static_cast<double>(std::clock()) / CLOCKS_PER_SEC;
}

struct Member {
  std::shared_ptr<const MapView> view;
  std::unique_ptr<cluster::Controller> controller;
  cluster::Presence presence;
  bool fetching = false;
  bool up = true;
};

class ThousandNodes : public testing::Test {
 protected:
  ThousandNodes() : members_(kNodes + 1) {
    placement::ClusterMap map = placement::Allocated(16'384, kNodes, 20);
    map.classes.push_back(
        {.replicas = 3, .write_ack = {}, .founders = {NodeId(1)}, .founded = true});
    Publish(std::move(map));
    for (uint64_t id = 1; id <= kNodes; ++id) {
      members_[id].controller = std::make_unique<cluster::Controller>(NodeId(id));
      Take(id, newest_);
      time_.In(Lag{0, kTendEveryNs}.Draw(random_), [this, id] { Tend(id); });
    }
  }

  void Publish(placement::ClusterMap map) {
    cluster::ClusterState state;
    state.map = std::move(map);
    map_bytes_ = cluster::EncodeMap(state).size();
    newest_ = std::make_shared<const MapView>(std::move(state));
  }

  // As its leader writes it: the other replicas of the map have it a moment later.
  void Change(placement::ClusterMap map) {
    ++map.epoch;
    map.tokens = AllocateTokens(map);
    Publish(std::move(map));
    for (const NodeId control : cluster::ControlNodes(newest_->map())) {
      time_.In(Lag{kMillisecond, 20 * kMillisecond}.Draw(random_),
               [this, control] { Take(control.value(), newest_); });
    }
  }

  void Take(uint64_t id, const std::shared_ptr<const MapView>& view) {
    Member& member = members_[id];
    if (member.view && member.view->epoch() >= view->epoch()) return;
    member.view = view;
  }

  // To a dead node nothing arrives.
  void Carry(uint64_t to, VirtualTime::Task arrives) {
    ++messages_;
    int64_t nanos = Lag{kMillisecond / 5, 20 * kMillisecond}.Draw(random_);
    if (random_.OneIn(kLateOneIn)) nanos += kLate.Draw(random_);
    time_.In(nanos, [this, to, arrives = std::move(arrives)] {
      if (members_[to].up) arrives();
    });
  }

  void Beat(uint64_t from, uint64_t to) {
    Carry(to, [this, from, to, epoch = members_[from].view->epoch()] {
      members_[to].presence.Heard(NodeId(from), time_.now_ns(), epoch);
      Carry(from, [this, from, to, answer = members_[to].view->epoch()] {
        members_[from].presence.Heard(NodeId(to), time_.now_ns(), answer);
      });
    });
  }

  void Fetch(uint64_t id, uint64_t from) {
    Member& member = members_[id];
    member.fetching = true;
    time_.In(kAnswerWithinNs, [&member] { member.fetching = false; });
    Carry(from, [this, id, from] {
      Carry(id, [this, id, view = members_[from].view] {
        Take(id, view);
        members_[id].fetching = false;
      });
    });
  }

  void Tend(uint64_t id) {
    time_.In(kTendEveryNs, [this, id] { Tend(id); });
    Member& member = members_[id];
    if (!member.up || !member.controller) return;
    cluster::Observations seen;
    seen.view = member.view;
    seen.now_ns = time_.now_ns();
    seen.TakeFrom(member.presence);
    const cluster::Actions actions = member.controller->Step(seen);
    if (actions.fetch_map_from && !member.fetching) Fetch(id, actions.fetch_map_from->value());
    for (const NodeId asked : actions.beat) Beat(id, asked.value());
  }

  // Virtual time until all that are up go by the newest map.
  double SecondsUntilAllHaveIt() {
    const int64_t begin_ns = time_.now_ns();
    const auto has_it = [this](const Member& member) {
      return !member.view || !member.up || member.view->epoch() == newest_->epoch();
    };
    while (!std::ranges::all_of(members_, has_it) && time_.now_ns() < begin_ns + 60 * kSecond) {
      time_.Run(10 * kMillisecond);
    }
    return static_cast<double>(time_.now_ns() - begin_ns) / kSecond;
  }

  Random random_{1};
  VirtualTime time_;
  std::vector<Member> members_;  // by id; there is no node 0
  std::shared_ptr<const MapView> newest_;
  size_t map_bytes_ = 0;
  uint64_t messages_ = 0;
};

TEST_F(ThousandNodes, AllHaveANewMapWithinFiveSeconds) {
  time_.Run(3 * kSecond);
  placement::ClusterMap joined = newest_->map();
  joined.nodes[500].weight *= 2;
  Change(joined);
  const double changed = SecondsUntilAllHaveIt();
  EXPECT_LE(changed, 5);
  // Two of those that are asked die, and a node leaves.
  members_[1].up = members_[2].up = false;
  time_.Run(kSecond);
  placement::ClusterMap left = newest_->map();
  left.nodes[700].state = placement::NodeState::kLeaving;
  Change(left);
  const double with_dead = SecondsUntilAllHaveIt();
  EXPECT_LE(with_dead, 5);
  std::cout << "all have a new map of " << map_bytes_ << " B after " << changed
            << " s, with two of "
            << "five control nodes dead after " << with_dead << " s\n";
}

TEST_F(ThousandNodes, ANodeFindsTheMapAfterAllItsControlNodesWereRemoved) {
  placement::ClusterMap later = newest_->map();
  for (const NodeId id : cluster::ControlNodes(later)) {
    later.nodes[id.value() - 1].state = placement::NodeState::kRemoved;
  }
  ++later.epoch;
  later.tokens = AllocateTokens(later);
  Publish(later);
  // The others only answer.
  for (uint64_t id = 1; id <= kNodes; ++id) {
    members_[id].up = id > cluster::kControlNodesMax;
    if (id == 500) continue;
    Take(id, newest_);
    members_[id].controller.reset();
  }
  EXPECT_LE(SecondsUntilAllHaveIt(), 20);
}

TEST_F(ThousandNodes, WatchingCostsLittle) {
  constexpr int64_t kSeconds = 3;
  time_.Run(kSecond);
  messages_ = 0;
  const double begin = ProcessorSeconds();
  time_.Run(kSeconds * kSecond);
  const double each = (ProcessorSeconds() - begin) / (kSeconds * kNodes);
  const double messages = static_cast<double>(messages_) / (kSeconds * kNodes);
  std::cout << "a node a second: " << messages << " messages, " << each * 1e6
            << " us of a processor\n";
  // Its own questions and their answers; those with the map answer all others.
  EXPECT_LE(messages, 2 * cluster::kControlNodesMax);
  for (uint64_t id = 1; id <= cluster::kControlNodesMax; ++id) {
    const cluster::PeerState& last = members_[id].controller->peers().back();
    EXPECT_EQ(last.node, NodeId(kNodes));
    EXPECT_TRUE(last.is_expected);
    EXPECT_EQ(last.health.liveness, cluster::Liveness::kAlive);
  }
}

TEST_F(ThousandNodes, ANewMapSaysWhatToDo) {
  constexpr uint64_t kPlans = 100;
  const double begin = ProcessorSeconds();
  for (uint64_t id = 1; id <= kPlans; ++id) {
    const cluster::ConvergenceWork work = cluster::PlanConvergence(
        {*newest_, NodeId(id), [](GroupId) { return std::nullopt; }, [](NodeId) { return true; }});
    const size_t of_map = id <= cluster::kControlNodesMax ? 1 : 0;
    EXPECT_EQ(work.create.size(), newest_->ring().SlotsOf(NodeId(id), 3).size() + of_map);
  }
  std::cout << "a plan takes " << (ProcessorSeconds() - begin) / kPlans * 1e3 << " ms\n";
}

// More nodes than ask each other for heartbeats, so only control nodes can judge the others.
class LargeCluster : public testing::Test {
 protected:
  static constexpr int kSpares = 3;
  static constexpr uint64_t kRacks = 8;

  static void AddNodes(cluster::ClusterState& state, int first, int last) {
    for (auto id = static_cast<uint64_t>(first); std::cmp_less_equal(id, last); ++id) {
      state.map.nodes.push_back(SimMembers::NodeOf(NodeId(id), std::to_string(id % kRacks)));
      if (!state.map.classes.empty()) state.map.nodes.back().state = placement::NodeState::kJoining;
    }
    state.map.tokens = AllocateTokens(state.map);
  }

  void Found(int nodes, uint32_t ring_size) {
    members_.reset();
    nodes_ = nodes;
    cluster_ = std::make_unique<SimCluster>(nodes + kSpares, 1, [](NodeId) {
      NodeOptions options;
      options.log = SmallLogOptions();
      options.engine.raft.jitter_ticks = 1;
      options.engine.sleep.is_allowed = [] { return true; };
      return options;
    });
    for (const auto& [id, node] : cluster_->nodes) node->Start();
    members_ =
        std::make_unique<SimMembers>(SimMembers::Parts{*cluster_, invariants_, kSecond, ring_size,
                                                       [](SimNode& node) { node.Crash(); }},
                                     1);
    cluster_->time.Run(3 * kSecond);
    members_->Change([nodes](cluster::ClusterState& state) {
      state.map.nodes[0].rack = "1";
      state.map.policy.heal_after_ms = 10'000;
      AddNodes(state, 2, nodes);
      return true;
    });
    Settle();
    members_->Change([](cluster::ClusterState& state) {
      return AddKeyspace(state, "ks", {}, {NodeId(1), NodeId(2), NodeId(3)}).has_value();
    });
    Settle();
  }

  void Settle() {
    constexpr int kSecondsMax = 600;
    int seconds = 0;
    do {
      cluster_->time.Run(kSecond);
    } while (!members_->WhyUnsettled().empty() && ++seconds < kSecondsMax);
    EXPECT_EQ(members_->WhyUnsettled(), "");
    EXPECT_EQ(invariants_.broken(), "");
  }

  // Of a node that is no control node, per second. It counts heartbeats and Raft messages.
  double IdleMessages() {
    constexpr int64_t kSeconds = 30;  // in which every sleeping pair has one heartbeat
    cluster_->time.Run(10 * kSecond);
    const auto sent = [this] {
      uint64_t sum = 0;
      for (int id = cluster::kControlNodesMax + 1; id <= nodes_; ++id) {
        sum += cluster_->network.sent_by[NodeId(static_cast<uint64_t>(id))];
      }
      return static_cast<double>(sum) / (nodes_ - static_cast<int>(cluster::kControlNodesMax));
    };
    const double before = sent();
    cluster_->time.Run(kSeconds * kSecond);
    return (sent() - before) / kSeconds;
  }

  bool IsLedByARunningNode(GroupId group) {
    return std::ranges::any_of(members_->MembersOf(group), [&](const strong::MemberStatus& each) {
      SimNode& node = cluster_->At(each.node);
      return node.up() && node.engine().reads().Of(group).led_term != raft::Term();
    });
  }

  // The simulated network reports no broken connection, as when a machine loses power.
  double SecondsToFailOver(NodeId victim) {
    cluster_->time.Run(10 * kSecond + Lag{0, kSecond}.Draw(random_));
    const int64_t begin_ns = cluster_->time.now_ns();
    cluster_->At(victim).Crash();
    std::vector<GroupId> waiting = members_->Groups();
    while (!waiting.empty() && cluster_->time.now_ns() < begin_ns + 100 * kSecond) {
      cluster_->time.Run(20 * kMillisecond);
      std::erase_if(waiting, [this](GroupId group) { return IsLedByARunningNode(group); });
    }
    return static_cast<double>(cluster_->time.now_ns() - begin_ns) / kSecond;
  }

  // Two control nodes and another node die for good, one after the other. Then new nodes join, and
  // a node is removed.
  void HealJoinAndRemove() {
    for (const uint64_t id : {1U, 2U, 19U}) {
      EXPECT_LE(SecondsToFailOver(NodeId(id)), 3) << "node " << id;
      Settle();
    }
    EXPECT_EQ(members_->counts().marked_out, 3U);
    EXPECT_EQ(members_->MembersOf(cluster::kMapGroup).size(), cluster::kControlNodesMax);
    members_->Change([this](cluster::ClusterState& state) {
      AddNodes(state, nodes_ + 1, nodes_ + kSpares);
      return true;
    });
    Settle();
    EXPECT_FALSE(cluster_->At(NodeId(static_cast<uint64_t>(nodes_) + 1)).engine().Groups().empty());
    members_->Change([](cluster::ClusterState& state) {
      return BeginRemoval(state.map, NodeId(3), placement::Force::kNo);
    });
    Settle();
    EXPECT_EQ(members_->counts().removed, 1U);
    EXPECT_EQ(members_->counts().marked_out, 3U) << "a running node was marked out";
  }

  Random random_{1};
  int nodes_ = 0;
  Invariants invariants_;
  std::unique_ptr<SimCluster> cluster_;
  std::unique_ptr<SimMembers> members_;
};

TEST_F(LargeCluster, TwentyFourNodesHealJoinAndDrain) {
  Found(24, 96);
  HealJoinAndRemove();
}

TEST_F(LargeCluster, AnIdleNodeSendsLittleMoreThanItsHeartbeatsToTheControlNodes) {
  Found(24, 256);
  EXPECT_LE(IdleMessages(), cluster::kControlNodesMax + 2);
}

TEST_F(LargeCluster, IdleGroupsFailOverWithinThreeSeconds) {
  Found(24, 96);
  for (uint64_t id = 10; id < 20; ++id) {
    EXPECT_LE(SecondsToFailOver(NodeId(id)), 3) << "node " << id;
    cluster_->At(NodeId(id)).Start();
    Settle();
  }
}

TEST_F(LargeCluster, EveryNodeKnowsWhichNodesAreDown) {
  Found(24, 48);
  cluster_->At(NodeId(20)).Crash();
  cluster_->time.Run(4 * kSecond);
  for (const cluster::PeerState& peer : members_->PeersOf(NodeId(10))) {
    const bool is_down = peer.node == NodeId(20);
    EXPECT_EQ(peer.reported, is_down ? cluster::Liveness::kSuspect : cluster::Liveness::kAlive);
  }
}

// The soak suite runs it.
TEST_F(LargeCluster, DISABLED_AThousandNodesHealJoinAndDrain) {
  Found(100, 2048);
  const double of_hundred = IdleMessages();
  Found(1000, 2048);
  const double of_thousand = IdleMessages();
  std::cout << "messages of an idle node per second: " << of_hundred << " at 100 nodes, "
            << of_thousand << " at 1,000\n";
  EXPECT_LE(of_thousand, of_hundred);
  HealJoinAndRemove();
}

}  // namespace
}  // namespace metaring::sim
