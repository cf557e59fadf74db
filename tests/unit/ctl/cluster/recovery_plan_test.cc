// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/recovery_plan.h"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/fence.h"
#include "tests/unit/placement/maps.h"

namespace metaring::ctl {
namespace {

using client::RecoveryAction;
using placement::WriteAck;

// Five nodes, one slot, one keyspace. The survivors are nodes 1 and 2.
class RecoveryPlanTest : public testing::Test {
 protected:
  static std::vector<NodeId> Ids(const std::vector<uint64_t>& numbers) {
    return {numbers.begin(), numbers.end()};
  }

  void Keyspace(uint32_t replicas, WriteAck write_ack = WriteAck::kMajority) {
    map.version = placement::kClusterVersion2;
    map.keyspaces = {{"ks", KeyspaceId(1), {.replicas = replicas, .write_ack = write_ack}}};
    map.keyspace_id_next = KeyspaceId(2);
    map.classes = {
        {.replicas = replicas, .write_ack = write_ack, .founders = Ids({1}), .founded = true}};
    group = GroupIdOf(placement::SharedClassId(replicas, write_ack), 0);
  }

  client::ReplicaReport& Replica(uint64_t node, GroupId of, const std::vector<uint64_t>& voters,
                                 uint64_t last_term, uint64_t last_index) {
    client::ReplicaReport& report = lists[NodeId(node)].replicas.emplace_back();
    report.group = of;
    report.term = report.last_term = last_term;
    report.last_index = last_index;
    report.voters = report.in_sync = Ids(voters);
    return report;
  }

  RecoveryPlan Plan() const { return PlanRecovery(map, Ids({3, 4, 5}), lists); }
  Loss Verdict() const { return Plan().keyspaces.at(0).worst(); }

  placement::ClusterMap map = placement::Allocated(1, 5);
  ReplicaLists lists{{NodeId(1), {}}, {NodeId(2), {}}};
  GroupId group;
};

TEST_F(RecoveryPlanTest, AGroupWithAMajorityIsLeftAloneAndLosesNothing) {
  Keyspace(3);
  Replica(1, group, {1, 2, 3}, 1, 10);
  Replica(2, group, {1, 2, 3}, 1, 7);
  EXPECT_TRUE(Plan().orders.empty());
  EXPECT_EQ(Verdict(), Loss::kNone);
}

TEST_F(RecoveryPlanTest, AnEventualSlotNeedsEnoughIntactSurvivors) {
  const KeyspaceId id(1);
  map = placement::Allocated(64, 5);
  map.keyspaces = {{"ks",
                    id,
                    {.mode = placement::Mode::kEventual,
                     .replicas = 5,
                     .placement = placement::Placement::kWhole}}};
  EXPECT_EQ(Plan().stranded, 1U);
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);

  lists[NodeId(3)] = {};
  EXPECT_EQ(PlanRecovery(map, Ids({4, 5}), lists).stranded, 0U);
  placement::EventualNodes wiped;
  wiped[NodeId(1)].unfilled.Add(id, {placement::SlotOf(map.keyspaces[0], "", map.ring_size)});
  EXPECT_EQ(PlanRecovery(map, Ids({4, 5}), lists, wiped).stranded, 1U);
  wiped[NodeId(2)] = wiped[NodeId(3)] = wiped[NodeId(1)];
  EXPECT_EQ(PlanRecovery(map, Ids({4, 5}), lists, wiped).keyspaces.at(0).worst(),
            Loss::kEverything);
}

TEST_F(RecoveryPlanTest, AnIncomingOrFormerEventualReplicaMayHaveTheOnlyCopy) {
  const KeyspaceId id(1);
  map.keyspaces = {{"ks", id, {.mode = placement::Mode::kEventual, .replicas = 1}}};
  const auto layout_on = [&](uint64_t node) {
    placement::EventualLayout layout = placement::WantedLayout(map);
    layout.tokens.at(0).node = NodeId(node);
    return layout;
  };
  map.eventual.current = layout_on(1);
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);  // former replicas are not tracked
  map.eventual.strays.emplace();
  EXPECT_EQ(Verdict(), Loss::kNone);

  map.eventual.next = layout_on(2);
  EXPECT_EQ(Verdict(), Loss::kNone);
  map.eventual.next = layout_on(3);
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);

  map.eventual.next.reset();
  map.eventual.strays->Add(id, {{SlotId(0), Ids({3})}});
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
}

TEST_F(RecoveryPlanTest, TheLaterTermWinsOverTheLongerLog) {
  Keyspace(5);
  Replica(1, group, {1, 2, 3, 4, 5}, 1, 99).term = 7;
  Replica(2, group, {1, 2, 3, 4, 5}, 2, 10);
  const RecoveryPlan plan = Plan();
  ASSERT_EQ(plan.orders.size(), 1u);
  const std::vector<client::RecoveryOrder> expected{
      {group, RecoveryAction::kForce, 10, 2, 7, Ids({1})}};
  EXPECT_EQ(plan.orders.at(NodeId(2)), expected);
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
}

TEST_F(RecoveryPlanTest, AnInSyncSurvivorIsNoProof) {
  Keyspace(3, WriteAck::kAllInSync);
  client::ReplicaReport& survivor = Replica(1, group, {1, 3, 4}, 1, 10);
  EXPECT_EQ(Verdict(), Loss::kNoneIfInSync);
  survivor.damaged = true;
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
  survivor.damaged = false;
  survivor.in_sync = Ids({3, 4});
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
}

TEST_F(RecoveryPlanTest, OneOfTwoReplicasIsNoProof) {
  Keyspace(2);
  Replica(1, group, {1, 3}, 1, 10);
  EXPECT_EQ(Verdict(), Loss::kNoneIfInSync);
}

TEST_F(RecoveryPlanTest, DamagedAndEmptyReplicasMakeNoMajority) {
  Keyspace(3);
  Replica(1, group, {1, 2, 3}, 1, 10);
  client::ReplicaReport& other = Replica(2, group, {1, 2, 3}, 1, 10);
  other.damaged = true;
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
  EXPECT_TRUE(Plan().orders.contains(NodeId(1)));
  other = {};
  other.group = group;
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
}

TEST_F(RecoveryPlanTest, AStoppedGroupIsLeftToTheOperator) {
  Keyspace(3);
  Replica(1, group, {1, 2, 3}, 1, 10);
  Replica(2, group, {1, 2, 3}, 1, 9).stopped = true;
  EXPECT_TRUE(Plan().orders.empty());
  EXPECT_EQ(Plan().stopped, 1u);
}

TEST_F(RecoveryPlanTest, AStoppedMapIsLeftToTheOperator) {
  Keyspace(3);
  Replica(1, kClusterMapGroup, {1, 2, 3}, 1, 10).stopped = true;
  EXPECT_TRUE(Plan().map_orders.empty());
  EXPECT_TRUE(Plan().is_map_stopped);
}

TEST_F(RecoveryPlanTest, AnOutdatedConfigurationMakesNoMajority) {
  Keyspace(3);
  Replica(1, group, {1, 2, 3}, 1, 10);
  Replica(2, group, {2, 3, 4}, 1, 20);
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
  EXPECT_TRUE(Plan().orders.contains(NodeId(2)));
}

TEST_F(RecoveryPlanTest, ASlotWithoutACopyStartsEmptyOnceItHasAReplica) {
  Keyspace(1);
  EXPECT_EQ(Verdict(), Loss::kEverything);
  EXPECT_TRUE(Plan().orders.empty());
  Replica(2, group, {}, 0, 0);
  EXPECT_EQ(Verdict(), Loss::kEverything);
  EXPECT_TRUE(Plan().orders.contains(NodeId(2)));
}

TEST_F(RecoveryPlanTest, ARepeatedRunDoesNotCallAForcedGroupComplete) {
  Keyspace(3);
  Replica(1, group, {1}, 3, 12).leads = true;
  ASSERT_TRUE(*placement::FenceLost(map, Ids({3, 4, 5})));
  EXPECT_TRUE(Plan().orders.empty());
  EXPECT_EQ(Verdict(), Loss::kUnknown);
}

TEST_F(RecoveryPlanTest, TheMapIsRecreatedIfNoSurvivorHasAReplica) {
  Keyspace(3);
  EXPECT_EQ(Plan().map_node, NodeId(1));
  EXPECT_EQ(Plan().map_orders.size(), 1u);
  Replica(2, kClusterMapGroup, {2, 3, 4}, 1, 5);
  EXPECT_EQ(Plan().map_node, NodeId(2));
}

TEST_F(RecoveryPlanTest, ASurvivorThatMissedASplitKeepsItsDataOnlyAsTheLastCopy) {
  Keyspace(3);
  ASSERT_TRUE(placement::AlterReplicas(map, "ks", 5));
  const GroupId child = GroupIdOf(256, 0);
  client::ReplicaReport& parent = Replica(1, group, {1}, 3, 12);
  parent.leads = true;
  parent.unsplit = {256};
  client::ReplicaReport& joined = Replica(2, child, {}, 0, 0);
  ASSERT_EQ(Plan().orders.size(), 1u);
  EXPECT_EQ(Plan().orders.at(NodeId(1)).at(0).action, RecoveryAction::kSplitKeep);
  EXPECT_EQ(Verdict(), Loss::kRecentWrites);
  joined.last_index = 30;
  EXPECT_EQ(Plan().orders.at(NodeId(1)).at(0).action, RecoveryAction::kSplitDiscard);
  EXPECT_EQ(Plan().orders.at(NodeId(2)).at(0).action, RecoveryAction::kForce);
}

}  // namespace
}  // namespace metaring::ctl
