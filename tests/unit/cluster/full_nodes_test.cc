// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/full_nodes.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "kvnode/cluster/groups.h"
#include "kvnode/placement/allocation.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/node_changes.h"
#include "tests/unit/placement/maps.h"

namespace metaring::cluster {
namespace {

// The last node has room for a few more slots than it holds, and is nearly full from the start.
class FullNodes : public testing::Test {
 protected:
  static constexpr uint32_t kSlots = 256;

  void Begin(uint32_t nodes) {
    state_.map = placement::Allocated(kSlots, nodes);
    state_.map.version = placement::kClusterVersion2;
    state_.map.classes = {{.replicas = 3, .founders = {}, .founded = true}};
    state_.map.keyspaces.resize(1);
    state_.map.keyspaces.front().options.replicas = 3;
    full_ = NodeId(nodes);
    held_ = Wanted();
    limit_ = held_.size() * 92 / 100;
  }

  std::set<SlotId> Wanted() const {
    const auto slots = placement::Ring(state_.map).SlotsOf(full_, 3);
    return {slots.begin(), slots.end()};
  }

  std::map<NodeId, uint32_t> Plan() const {
    std::map<NodeId, NodeReport> reports;
    for (const placement::ClusterNode& node : state_.map.nodes) {
      if (node.IsActive()) reports[node.id].nearly_full = also_full_.contains(node.id);
    }
    std::set<SlotId> replicas = Wanted();
    replicas.insert(held_.begin(), held_.end());
    reports[full_] = {
        .replicas = replicas.size() + std::ranges::count(ControlNodes(state_.map), full_),
        .incoming = replicas.size() - held_.size(),
        .nearly_full = held_.size() > limit_};
    return LowerFullNodes(MapView(state_), reports);
  }

  // The node hands over or takes one slot at a time. Returns how often its weight was lowered.
  int Converge() {
    int changes = 0;
    for (;;) {
      for (const auto& [node, weight] : Plan()) {
        for (placement::ClusterNode& each : state_.map.nodes) {
          if (each.id == node) each.weight = weight;
        }
        state_.map.tokens = placement::AllocateTokens(state_.map);
        ++changes;
      }
      const std::set<SlotId> wanted = Wanted();
      const auto surplus =
          std::ranges::find_if(held_, [&](SlotId s) { return !wanted.contains(s); });
      const auto missing =
          std::ranges::find_if(wanted, [&](SlotId s) { return !held_.contains(s); });
      if (missing != wanted.end() && held_.size() <= limit_) {
        held_.insert(*missing);
      } else if (surplus != held_.end()) {
        held_.erase(surplus);
      } else {
        return changes;
      }
    }
  }

  ClusterState state_;
  NodeId full_;
  std::set<NodeId> also_full_;
  std::set<SlotId> held_;
  size_t limit_ = 0;
};

TEST_F(FullNodes, HealingEndsAfterOneChangeThatKeepsMostOfTheNodesData) {
  for (const uint32_t nodes : {5, 6, 9}) {
    Begin(nodes);
    const size_t before = held_.size();
    placement::MarkOut(state_.map, {NodeId(1)});
    EXPECT_EQ(Converge(), 1) << nodes;
    EXPECT_EQ(held_, Wanted()) << nodes;
    EXPECT_GT(held_.size(), before * 2 / 3) << nodes;
  }
}

TEST_F(FullNodes, EventualSlotsCountOnceTheirMoveHasBegun) {
  Begin(5);
  state_.map.classes.clear();
  state_.map.keyspaces.front().options.mode = placement::Mode::kEventual;
  placement::PlaceEventualKeyspaces(state_.map);
  placement::MarkOut(state_.map, {NodeId(1)});
  const auto plan = [&] {
    return LowerFullNodes(
        MapView(state_),
        {{NodeId(2), {}}, {NodeId(3), {}}, {NodeId(4), {}}, {full_, {.nearly_full = true}}});
  };
  EXPECT_TRUE(plan().empty());
  placement::BeginEventualMove(state_.map);
  ASSERT_EQ(plan().size(), 1u);
  state_.map.nodes.back().weight = plan().at(full_);
  state_.map.tokens = placement::AllocateTokens(state_.map);
  placement::BeginEventualMove(state_.map);
  EXPECT_LT(Wanted().size(), held_.size());
  EXPECT_TRUE(plan().empty());
}

TEST_F(FullNodes, AWeightStaysWhileNoNodeIsOutOrLeaving) {
  Begin(5);
  held_.erase(held_.begin());
  EXPECT_TRUE(Plan().empty());
  state_.map.nodes.front().state = placement::NodeState::kLeaving;
  EXPECT_EQ(Plan().size(), 1u);
}

TEST_F(FullNodes, AWeightStaysIfTooFewNodesHaveSpace) {
  Begin(5);
  placement::MarkOut(state_.map, {NodeId(1)});
  also_full_ = {NodeId(2)};
  EXPECT_TRUE(Plan().empty());
}

TEST_F(FullNodes, AWeightStaysIfTheNodesRackNeedsIt) {
  Begin(5);
  placement::MarkOut(state_.map, {NodeId(1)});
  state_.map.nodes.back().rack = "alone";
  EXPECT_TRUE(Plan().empty());
}

}  // namespace
}  // namespace metaring::cluster
