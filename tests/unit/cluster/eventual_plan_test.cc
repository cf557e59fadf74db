// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/eventual_plan.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/cluster/map_record.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/node_changes.h"
#include "kvnode/placement/slot_lists.h"

namespace metaring::cluster {
namespace {

class EventualMap : public testing::Test {
 protected:
  static constexpr uint32_t kSlots = 64;

  static placement::ClusterNode NodeNumbered(uint64_t id) {
    const std::string name = "n" + std::to_string(id);
    return {NodeId(id), name, name + ":1", name + ":2", "rack" + std::to_string(id % 3)};
  }
  void Start(uint64_t nodes) {
    state_ = *FirstState(std::string(32, 'a'), kSlots, NodeNumbered(1));
    for (uint64_t id = 2; id <= nodes; ++id) ASSERT_TRUE(PutNode(state_, NodeNumbered(id)));
  }
  Result<placement::KeyspaceInfo> Create(const std::string& name, uint32_t replicas) {
    placement::KeyspaceOptions options;
    options.mode = placement::Mode::kEventual;
    options.replicas = replicas;
    return AddKeyspace(state_, name, options, {});
  }
  placement::ClusterMap& map() { return state_.map; }

  // Every node is alive and has done its part, except those that are dead.
  std::vector<PeerState> Reports(const std::set<uint64_t>& dead = {}) {
    std::vector<PeerState> nodes;
    for (const placement::ClusterNode& node : map().nodes) {
      PeerState& peer = nodes.emplace_back(PeerState{node.id, {}});
      if (dead.contains(node.id.value())) peer.health.liveness = Liveness::kDead;
      peer.report.eventual = {map().epoch, 0, true, false};
    }
    return nodes;
  }
  EventualStep Step(const std::vector<PeerState>& nodes) {
    MapChange change;
    change.epoch = map().epoch;
    const EventualPlan plan = PlanEventual(MapView(state_), nodes);
    change.eventual = plan.step;
    change.stuck = plan.stuck;
    change.strays = plan.strays;
    if (*ApplyMapChange(state_, change)) ++map().epoch;
    const Result<ClusterState> stored = DecodeMap(EncodeMap(state_));
    EXPECT_TRUE(stored && stored->map.eventual == map().eventual);
    return change.eventual;
  }

  ClusterState state_;
};

TEST_F(EventualMap, ReplicasAreTheRingsSuccessorsAndFoundNoGroups) {
  Start(14);
  const placement::KeyspaceInfo wide = *Create("wide", 12);
  EXPECT_TRUE(map().classes.empty());
  const MapView view(state_);
  for (uint16_t slot = 0; slot < kSlots; ++slot) {
    const placement::ReplicaSets sets = view.eventual().Of(wide.id, SlotId(slot));
    EXPECT_EQ(std::set(sets.current.begin(), sets.current.end()).size(), 12U);
    EXPECT_TRUE(sets.next.empty());
    const auto first = view.ring().ReplicasOf(SlotId(slot), placement::kReplicasMax);
    EXPECT_TRUE(std::equal(first.begin(), first.end(), sets.current.begin()));
    EXPECT_EQ((std::set{first[0].value() % 3, first[1].value() % 3, first[2].value() % 3}).size(),
              3U);
  }
}

TEST_F(EventualMap, TheReleasedFieldKeepsItsRange) {
  Start(14);
  wire::Keyspace sent = client::ToWire(*Create("wide", 12));
  EXPECT_EQ(sent.replicas, 9);
  EXPECT_EQ(client::FromWire(std::move(sent))->options.replicas, 12U);
}

TEST_F(EventualMap, CreationNeedsTheNodesAndVersionTwo) {
  Start(4);
  EXPECT_EQ(Create("ks", 5).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(Create("ks", 0).error().code, ErrorCode::kInvalidArgument);
  ASSERT_TRUE(Create("ks", 4));
  EXPECT_EQ(placement::AlterReplicas(map(), "ks", 5).error().code, ErrorCode::kInvalidArgument);
  map().version = placement::kClusterVersion1;
  EXPECT_EQ(Create("other", 3).error().code, ErrorCode::kUnsupported);
}

TEST_F(EventualMap, AtVersionTwoAMoveEndsOnlyWhenEveryNodeHasCopiedForThisMap) {
  Start(4);
  map().version = placement::kClusterVersion2;
  const KeyspaceId id = Create("ks", 2)->id;
  EXPECT_EQ(Step(Reports()), EventualStep::kNone);
  ASSERT_TRUE(placement::AlterReplicas(map(), "ks", 4));
  EXPECT_TRUE(placement::EventualRing(map()).Of(id, SlotId(0)).next.empty());
  const std::vector<PeerState> outdated = Reports();
  EXPECT_EQ(Step(Reports()), EventualStep::kBeginMove);
  const placement::ReplicaSets moving = placement::EventualRing(map()).Of(id, SlotId(0));
  EXPECT_EQ(moving.current.size(), 2U);
  EXPECT_EQ(moving.next.size(), 4U);

  EXPECT_EQ(Step(outdated), EventualStep::kNone);
  EXPECT_EQ(Step(Reports({2})), EventualStep::kNone);
  std::vector<PeerState> copying = Reports();
  copying[3].report.eventual.copied = false;
  EXPECT_EQ(Step(copying), EventualStep::kNone);
  EXPECT_GT(PlanEventual(MapView(state_), copying).unplaced, 0U);
  EXPECT_EQ(Step(Reports()), EventualStep::kFinishMove);
  EXPECT_EQ(placement::EventualRing(map()).Of(id, SlotId(0)).current, moving.next);
  EXPECT_EQ(PlanEventual(MapView(state_), Reports()).unplaced, 0U);
}

TEST_F(EventualMap, AMoveFollowsFurtherChangesAndKeyspaces) {
  Start(4);
  ASSERT_TRUE(Create("ks", 2));
  const placement::EventualLayout first = map().eventual.current;
  ASSERT_TRUE(placement::AlterReplicas(map(), "ks", 4));
  EXPECT_EQ(Step(Reports()), EventualStep::kBeginMove);
  ASSERT_TRUE(Create("late", 3));
  EXPECT_TRUE(placement::ValidateMap(map()));
  EXPECT_FALSE(placement::NeedsEventualMove(map()));
  ASSERT_TRUE(DropKeyspace(state_, "late"));
  ASSERT_TRUE(placement::AlterReplicas(map(), "ks", 2));
  EXPECT_EQ(Step(Reports()), EventualStep::kBeginMove);
  EXPECT_TRUE(placement::IsEventualSettled(map()));
  EXPECT_EQ(map().eventual.current, first);
  ASSERT_TRUE(DropKeyspace(state_, "ks"));
  EXPECT_EQ(map().eventual, placement::EventualPlacement());
}

TEST_F(EventualMap, AtVersionTwoASlotOnADeadNodeHoldsUpTheWholeMove) {
  Start(4);
  map().version = placement::kClusterVersion2;
  ASSERT_TRUE(Create("three", 3));
  ASSERT_TRUE(Create("single", 1));
  placement::MarkOut(map(), {NodeId(4)});
  EXPECT_EQ(Step(Reports({4})), EventualStep::kBeginMove);
  EXPECT_EQ(Step(Reports({4})), EventualStep::kNone);
  ASSERT_TRUE(DropKeyspace(state_, "single"));
  EXPECT_EQ(Step(Reports({4})), EventualStep::kFinishMove);
}

TEST_F(EventualMap, ADeadNodeIsNotLeftBehindWithAWriteQuorum) {
  Start(4);
  const KeyspaceId three = Create("three", 3)->id;
  const KeyspaceId single = Create("single", 1)->id;
  const placement::EventualRing before(map());
  placement::MarkOut(map(), {NodeId(4)});
  EXPECT_EQ(Step(Reports({4})), EventualStep::kBeginMove);
  EXPECT_EQ(Step(Reports({4})), EventualStep::kFinishMove);
  EXPECT_EQ(Step(Reports({4})), EventualStep::kNone);
  const placement::EventualRing after(map());
  for (uint16_t number = 0; number < kSlots; ++number) {
    const SlotId slot(number);
    const bool was_alone = before.Of(single, slot).Contains(NodeId(4));
    EXPECT_EQ(after.Of(single, slot).Contains(NodeId(4)), was_alone);
    EXPECT_EQ(after.Of(single, slot).next.empty(), !was_alone);
    EXPECT_FALSE(after.Of(three, slot).Contains(NodeId(4)));
    EXPECT_EQ(map().eventual.strays->Contains(three, slot),
              before.Of(three, slot).Contains(NodeId(4)));
  }
  EXPECT_TRUE(HoldsEventualData(map(), Reports({4})[3]));
  ASSERT_TRUE(DropKeyspace(state_, "single"));
  EXPECT_EQ(Step(Reports({4})), EventualStep::kFinishMove);
  EXPECT_TRUE(placement::IsEventualSettled(map()));
  EXPECT_FALSE(HoldsEventualData(map(), Reports({4})[3]));
}

TEST_F(EventualMap, AStuckSlotIsPinnedUntilItsReplicaIsDone) {
  Start(4);
  const KeyspaceId id = Create("ks", 2)->id;
  ASSERT_TRUE(placement::AlterReplicas(map(), "ks", 4));
  const std::vector<PeerState> outdated = Reports();
  EXPECT_EQ(Step(Reports()), EventualStep::kBeginMove);
  EXPECT_EQ(Step(outdated), EventualStep::kNone);
  std::vector<PeerState> copying = Reports();
  copying[3].report.eventual.copied = false;
  EXPECT_EQ(Step(copying), EventualStep::kNone);
  const auto one_is_stuck = [&] {
    std::vector<PeerState> nodes = Reports();
    nodes[0].report.eventual.copied = false;
    nodes[0].report.eventual.stuck.Add(id, {SlotId(7)});
    return nodes;
  };
  EXPECT_EQ(Step(one_is_stuck()), EventualStep::kFinishMove);
  EXPECT_EQ(Step(one_is_stuck()), EventualStep::kNone);
  EXPECT_EQ(placement::EventualRing(map()).Of(id, SlotId(7)).current.size(), 2U);
  EXPECT_EQ(placement::EventualRing(map()).Of(id, SlotId(8)).current.size(), 4U);
  EXPECT_EQ(Step(Reports()), EventualStep::kFinishMove);
  EXPECT_TRUE(placement::IsEventualSettled(map()));
}

TEST_F(EventualMap, AfterAnUpgradeStraysAreListedOnceNoNodeHasAny) {
  Start(4);
  map().version = placement::kClusterVersion2;
  ASSERT_TRUE(Create("ks", 3));
  Step(Reports());
  EXPECT_FALSE(map().eventual.strays);
  map().version = placement::kClusterVersion3;
  Step(Reports({4}));
  EXPECT_FALSE(map().eventual.strays);
  Step(Reports());
  EXPECT_TRUE(map().eventual.strays);
}

TEST_F(EventualMap, InvalidListsOfSlotsAreRefused) {
  Start(3);
  const KeyspaceId id = Create("ks", 3)->id;
  const std::pair<KeyspaceId, placement::SlotNodes> lists[] = {
      {KeyspaceId(77), {{SlotId(0), {NodeId(1)}}}},
      {id, {{SlotId(kSlots), {NodeId(1)}}}},
      {id, {{SlotId(0), {NodeId(9)}}}},
      {id, {{SlotId(0), {NodeId(1), NodeId(1)}}}}};
  for (const auto& [keyspace, slots] : lists) {
    map().eventual.strays.emplace().Add(keyspace, slots);
    EXPECT_FALSE(placement::ValidateMap(map()));
  }
  const Bytes valid = placement::EncodeSlotList(*map().eventual.strays);
  EXPECT_EQ(placement::DecodeSlotNodes("list", valid).value(), map().eventual.strays);
  EXPECT_FALSE(placement::DecodeSlotNodes("list", valid + valid));
  for (size_t size = 1; size < valid.size(); ++size) {
    EXPECT_FALSE(placement::DecodeSlotNodes("list", valid.substr(0, size)));
  }
}

TEST_F(EventualMap, ALeavingNodeStaysUntilItHasHandedEverythingOver) {
  Start(4);
  ASSERT_TRUE(Create("ks", 3));
  ASSERT_TRUE(placement::BeginRemoval(map(), NodeId(4), placement::Force::kNo));
  EXPECT_TRUE(HoldsEventualData(map(), Reports()[3]));
  EXPECT_EQ(Step(Reports()), EventualStep::kBeginMove);
  EXPECT_TRUE(HoldsEventualData(map(), Reports({4})[3]));
  EXPECT_EQ(Step(Reports()), EventualStep::kFinishMove);
  PeerState leaving = Reports()[3];
  EXPECT_FALSE(HoldsEventualData(map(), leaving));
  leaving.report.eventual.stray = true;
  EXPECT_TRUE(HoldsEventualData(map(), leaving));
  leaving.health.liveness = Liveness::kSuspect;
  EXPECT_TRUE(HoldsEventualData(map(), leaving));
  leaving.health.liveness = Liveness::kDead;
  EXPECT_FALSE(HoldsEventualData(map(), leaving));
}

TEST_F(EventualMap, InvalidLayoutsAreRefused) {
  Start(3);
  const KeyspaceId id = Create("ks", 3)->id;
  std::vector<placement::EventualLayout> layouts(6, map().eventual.current);
  layouts[0].tokens.clear();
  layouts[1].tokens.back().slot = SlotId(kSlots);
  layouts[2].tokens.front().node = NodeId(9);
  layouts[3].tokens.push_back(layouts[3].tokens.front());
  layouts[4].replicas[id] = 101;
  layouts[5].replicas = {{KeyspaceId(77), 3}};
  for (const placement::EventualLayout& layout : layouts) {
    map().eventual.next = layout;
    EXPECT_FALSE(placement::ValidateMap(map()));
  }
}

}  // namespace
}  // namespace metaring::cluster
