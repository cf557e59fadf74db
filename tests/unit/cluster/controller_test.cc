// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/controller.h"

#include <gtest/gtest.h>

#include "kvnode/placement/node_changes.h"
#include "tests/unit/placement/maps.h"

namespace metaring::cluster {
namespace {

// Node 1 leads the map. A step takes a second, in which every node that is not down reports.
class ControllerTest : public testing::Test {
 protected:
  void Begin(uint32_t nodes) {
    state_.map = placement::Allocated(16, nodes);
    state_.map.version = placement::kClusterVersion2;
    state_.map.policy.heal_after_ms = 60'000;
  }

  void Run(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      Observations seen;
      seen.view = std::make_shared<const MapView>(state_);
      seen.now_ns = now_ns_ += 1'000'000'000;
      seen.wall_ms = now_ns_ / 1'000'000;
      seen.leads_map = leads_;
      for (const NodeId node : OtherNodes(*seen.view, NodeId(1))) {
        if (down_.contains(node.value())) continue;
        seen.signs.push_back({node, now_ns_, state_.map.epoch});
        seen.reports[node] = reports_[node.value()];
        seen.reports[node].map_epoch = state_.map.epoch;
      }
      seen.founded = founded_;
      const Actions actions = controller_.Step(seen);
      if (actions.map_change && *ApplyMapChange(state_, *actions.map_change)) ++state_.map.epoch;
    }
  }

  std::string_view StateOf(uint64_t id) const {
    return NodeStateName(*FindNode(state_.map, NodeId(id)));
  }

  ClusterState state_;
  Controller controller_{NodeId(1)};
  int64_t now_ns_ = 0;
  bool leads_ = true;
  std::set<uint64_t> down_;
  std::map<uint64_t, NodeReport> reports_;
  std::map<NodeId, std::vector<int32_t>> founded_;
};

TEST_F(ControllerTest, TheStartEpochIsThatOfTheFirstMapThatOthersConfirm) {
  Begin(3);
  const auto after_sign = [this](uint64_t node, int64_t its_epoch, int64_t own_epoch) {
    state_.map.epoch = own_epoch;
    Observations seen;
    seen.view = std::make_shared<const MapView>(state_);
    seen.now_ns = now_ns_ += 2'000'000'000;
    seen.signs = {{NodeId(node), now_ns_, its_epoch}};
    seen.converged.emplace();
    return controller_.Step(seen).converge.value().start_epoch;
  };
  EXPECT_EQ(after_sign(2, 5, 5), INT64_MAX) << "node 2 may lag";
  EXPECT_EQ(after_sign(3, 8, 5), INT64_MAX);
  EXPECT_EQ(after_sign(3, 8, 8), 8);
  EXPECT_EQ(after_sign(3, 9, 9), 8);
}

TEST_F(ControllerTest, TheStartEpochIsConfirmedAgainAfterARollback) {
  Begin(3);
  const auto step = [this](uint64_t rollbacks, int64_t its_epoch, int64_t own_epoch) {
    state_.map.epoch = own_epoch;
    Observations seen;
    seen.view = std::make_shared<const MapView>(state_);
    seen.now_ns = now_ns_ += 2'000'000'000;
    seen.signs = {{NodeId(2), now_ns_, its_epoch}};
    seen.converged.emplace().rollbacks = rollbacks;
    seen.converged->map_leader = NodeId(2);
    return controller_.Step(seen).converge.value();
  };
  step(0, 5, 5);
  EXPECT_EQ(step(0, 5, 5).StartEpochAfter(0), 5);
  EXPECT_EQ(step(0, 5, 5).StartEpochAfter(1), INT64_MAX);
  EXPECT_EQ(step(1, 8, 5).StartEpochAfter(1), INT64_MAX);
  EXPECT_EQ(step(1, 8, 8).StartEpochAfter(1), 8);
}

TEST_F(ControllerTest, ANodeIsOutAfterTheDelayAndBackOnceItIsSteady) {
  Begin(5);
  down_ = {4};
  Run(59);
  EXPECT_EQ(StateOf(4), "up");
  Run(3);
  EXPECT_EQ(StateOf(4), "out");
  down_ = {};
  Run(10);
  EXPECT_EQ(StateOf(4), "out");
  Run(10);
  EXPECT_EQ(StateOf(4), "up");
}

TEST_F(ControllerTest, NothingHealsWhenHealingIsOffOrTheClusterIsNotUpgraded) {
  Begin(5);
  down_ = {4};
  state_.map.policy.heal_after_ms = 0;
  Run(100);
  state_.map.policy.heal_after_ms = 60'000;
  state_.map.version = placement::kClusterVersion1;
  Run(100);
  EXPECT_EQ(state_.map.epoch, 1);
}

TEST_F(ControllerTest, ASlowPassIsFollowedByARest) {
  Begin(3);
  const auto starts_pass = [&](int64_t at_ms, int64_t ended_after_ms = 0) {
    Observations seen;
    seen.view = std::make_shared<const MapView>(state_);
    seen.now_ns = at_ms * 1'000'000;
    if (ended_after_ms > 0) {
      seen.converged = Converged();
      seen.converged->acted = true;
      seen.converged->took_ns = ended_after_ms * 1'000'000;
    }
    return controller_.Step(seen).converge.has_value();
  };
  EXPECT_TRUE(starts_pass(1'000));
  EXPECT_FALSE(starts_pass(1'010, 1));
  EXPECT_TRUE(starts_pass(1'020));
  EXPECT_FALSE(starts_pass(1'420, 400));
  EXPECT_FALSE(starts_pass(2'600));
  EXPECT_TRUE(starts_pass(2'620));
}

TEST_F(ControllerTest, ANewOrPausedLeaderListensBeforeItJudges) {
  Begin(5);
  down_ = {4};
  leads_ = false;
  Run(100);
  leads_ = true;
  Run(10);
  now_ns_ += 100'000'000'000;
  Run(10);
  EXPECT_EQ(StateOf(4), "up");
  Run(10);
  EXPECT_EQ(StateOf(4), "out");
}

TEST_F(ControllerTest, EachBrakeHolds) {
  Begin(6);
  down_ = {4, 5, 6};
  Run(100);
  EXPECT_EQ(controller_.hold(), HealingHold::kTooManyDown);
  down_ = {5, 6};
  state_.map.policy.maintenance_until_ms = 150'000;
  Run(40);
  EXPECT_EQ(controller_.hold(), HealingHold::kMaintenance);
  EXPECT_EQ(state_.map.epoch, 1);
  Run(20);
  EXPECT_EQ(StateOf(5), "out");
  down_ = {4, 5, 6};
  Run(100);
  down_ = {3, 4, 5, 6};
  Run(100);
  EXPECT_EQ(StateOf(4), "out");
  EXPECT_EQ(controller_.hold(), HealingHold::kTooFewNodes);
}

TEST_F(ControllerTest, ANodeIsRemovedOnlyWhenEveryGroupIsReportedOnce) {
  Begin(4);
  state_.map.ring_size = 1;
  state_.map.tokens.resize(1);
  state_.map.classes = {{3, placement::WriteAck::kMajority, {NodeId(1)}, true}};
  state_.map.keyspaces = {{"ks", KeyspaceId(1), {}}};
  state_.map.keyspace_id_next = KeyspaceId(2);
  ASSERT_TRUE(*BeginRemoval(state_.map, NodeId(4), placement::Force::kNo));
  const auto drained = [](GroupId group) {
    return NodeReport{.drained = 1, .drained_digest = GroupDigest(group)};
  };
  reports_[2] = reports_[3] = drained(kMapGroup);  // two believe that they lead it
  Run(10);
  EXPECT_EQ(StateOf(4), "leaving");
  reports_[3] = drained(strong::GroupOf(ClassIdOf(state_.map.classes[0]), SlotId(0)));
  reports_[4].replicas = 1;  // it is still erasing
  Run(10);
  EXPECT_EQ(StateOf(4), "leaving");
  down_ = {4};
  Run(10);
  EXPECT_EQ(StateOf(4), "removed");
}

TEST_F(ControllerTest, AClassIsFoundedWithoutADeadFounder) {
  Begin(5);
  state_.map.classes = {
      {3, placement::WriteAck::kMajority, {NodeId(2), NodeId(3), NodeId(4)}, false}};
  down_ = {4};
  founded_[NodeId(2)] = {ClassIdOf(state_.map.classes[0]).value()};
  Run(30);
  EXPECT_FALSE(state_.map.classes[0].founded) << "node 3 runs and has not made its part";
  founded_[NodeId(3)] = founded_[NodeId(2)];
  Run(2);
  EXPECT_TRUE(state_.map.classes[0].founded);
  EXPECT_EQ(state_.map.classes[0].absent_founders, std::vector{NodeId(4)});
}

TEST_F(ControllerTest, TheMapIsSpreadOverRacksAndLeavesNodesThatAreOut) {
  Begin(9);
  state_.map.nodes[7].rack = "b";
  state_.map.nodes[8].rack = "c";
  state_.map.nodes[1].out = true;
  EXPECT_EQ(ControlNodes(state_.map),
            (std::vector{NodeId(1), NodeId(3), NodeId(4), NodeId(8), NodeId(9)}));
}

TEST(NearlyFull, GoesByQuotaAndDiskWithHysteresis) {
  EXPECT_FALSE(IsNearlyFull({}, false));
  EXPECT_FALSE(IsNearlyFull({1000, 880}, false));
  EXPECT_TRUE(IsNearlyFull({1000, 880}, true));
  EXPECT_TRUE(IsNearlyFull({1000, 900}, false));
  EXPECT_TRUE(IsNearlyFull({0, 0, 1000, 99}, false));
  EXPECT_FALSE(IsNearlyFull({0, 0, uint64_t{1} << 40, uint64_t{4} << 30}, true));
}

}  // namespace
}  // namespace metaring::cluster
