// SPDX-License-Identifier: Apache-2.0
//
// Each scenario stages the one situation that a safety mechanism exists for. It must pass as it is,
// and fail when a planted bug disables that mechanism.
#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <ostream>

#include "kvnode/base/plant.h"
#include "kvnode/placement/node_changes.h"
#include "tests/sim/eventual/random_run.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

using Values = std::vector<Bytes>;

Values Read(World& world, NodeId via, const Bytes& key, Level level) {
  const Result<state::Record> record = world.Get(via, key, level);
  return record ? ValuesOf(*record) : Values{"error: " + record.error().message};
}

Settings WithoutRepair(Settings setup) {
  setup.options.hinted_handoff = setup.options.read_repair = setup.options.anti_entropy = false;
  return setup;
}

void MarkOutAndMove(World& world, NodeId id) {
  world.EditMap([id](placement::ClusterMap& map) { placement::MarkOut(map, {id}); });
  world.Run(3'000);
  ASSERT_FALSE(world.map().eventual.next);
}

void AcknowledgedWritesSurviveAPowerCut() {
  World world({});
  for (const NodeId id : world.Members()) {
    world.node(id).sync_ms_max = 100;
    world.node(id).flushes = false;
  }
  ASSERT_TRUE(world.Put(NodeId(1), "k", "v", Level::kAll));
  for (const NodeId id : world.Members()) world.node(id).Crash();
  for (const NodeId id : world.Members()) {
    world.node(id).Start();
    EXPECT_EQ(Read(world, id, "k", Level::kOne), Values{"v"});
    world.node(id).Crash();
  }
}

void QuorumsOverlap() {
  World world(WithoutRepair({}));
  world.Isolate(NodeId(3));
  ASSERT_TRUE(world.Put(NodeId(1), "k", "v", Level::kQuorum));
  world.Run(1'000);
  world.Heal();
  world.node(NodeId(1)).Crash();
  EXPECT_EQ(Read(world, NodeId(3), "k", Level::kQuorum), Values{"v"});
}

void AWriteDuringAMoveNeedsTheNextReplicas() {
  World world(WithoutRepair({.replicas = 1}));
  const NodeId old_replica = world.ReplicasOf("k").front();
  world.ends_moves = false;
  world.EditMap([](placement::ClusterMap& map) { map.keyspaces.front().options.replicas = 3; });
  world.Run(3'000);
  world.Isolate(old_replica);
  world.Run(200);
  const bool is_acknowledged = world.Put(old_replica, "k", "v", Level::kQuorum).has_value();
  world.ends_moves = true;
  world.Run(1'000);
  EXPECT_EQ(Read(world, world.ReplicasOf("k").back(), "k", Level::kQuorum),
            is_acknowledged ? Values{"v"} : Values{});
}

void ADeleteOutlastsAnyDowntime() {
  World world({});
  const std::vector<NodeId> replicas = world.ReplicasOf("k");
  ASSERT_TRUE(world.Put(replicas[0], "k", "v", Level::kAll));
  world.Run(2'000);
  world.node(replicas[2]).Crash();
  ASSERT_TRUE(world.Delete(replicas[0], "k", Level::kQuorum));
  world.Run(100 * world.setup().options.tombstone_age_min_ms);
  world.node(replicas[2]).Start();
  world.Run(5'000);
  EXPECT_EQ(Read(world, replicas[2], "k", Level::kAll), Values{});
  EXPECT_EQ(world.Totals().records, 0U);
}

void ADelayedPacketDoesNotUndoAPurge() {
  World world({});
  world.Run(2'000);
  world.route = [](NodeId, NodeId to) { return to == NodeId(3) ? 8'000 : 2; };
  ASSERT_TRUE(world.Put(NodeId(1), "k", "v", Level::kQuorum));
  world.route = nullptr;
  ASSERT_TRUE(world.Delete(NodeId(1), "k", Level::kAll));
  world.Run(5'000);
  ASSERT_EQ(world.Totals().records, 0U);
  world.Run(5'000);
  EXPECT_EQ(Read(world, NodeId(1), "k", Level::kAll), Values{});
}

void ANodeThatWasOutBringsNoDeletedValueBack() {
  World world({.nodes = 4});
  const std::vector<NodeId> replicas = world.ReplicasOf("k");
  ASSERT_TRUE(world.Put(replicas[0], "k", "v", Level::kAll));
  world.node(replicas[2]).Crash();
  MarkOutAndMove(world, replicas[2]);
  ASSERT_TRUE(world.Delete(replicas[0], "k", Level::kAll));
  world.Run(8'000);
  world.node(replicas[2]).Start();
  world.Run(8'000);
  EXPECT_EQ(Read(world, replicas[0], "k", Level::kAll), Values{});
  EXPECT_EQ(world.Totals().records, 0U);
}

void ANodeThatWasOutDeliversItsOnlyCopy() {
  World world({.nodes = 4});
  const std::vector<NodeId> replicas = world.ReplicasOf("k");
  world.Isolate(replicas[2]);
  ASSERT_TRUE(world.Put(replicas[2], "k", "v", Level::kOne));
  world.node(replicas[2]).Crash();
  world.Heal();
  MarkOutAndMove(world, replicas[2]);
  world.node(replicas[2]).Start();
  ASSERT_TRUE(world.RunUntil([&world] { return world.IsSettled(); }));
  EXPECT_EQ(Read(world, replicas[0], "k", Level::kOne), Values{"v"});
  EXPECT_EQ(world.Totals().records, 3U);
}

void AWipedReplicaIsNotReadUntilItIsRefilled() {
  World world({});
  world.Isolate(NodeId(3));
  ASSERT_TRUE(world.Put(NodeId(1), "k", "v", Level::kQuorum));
  world.node(NodeId(1)).Crash();
  world.Wipe(NodeId(2));
  world.Heal();
  world.Run(2'000);
  const Result<state::Record> early = world.Get(NodeId(3), "k", Level::kQuorum);
  ASSERT_FALSE(early);
  EXPECT_NE(early.error().message.find("node 2 is still being refilled"), std::string::npos);
  EXPECT_FALSE(world.node(NodeId(2)).driver().TryGet({kKeyspace, Level::kOne}, "k"));
  world.node(NodeId(1)).Start();
  ASSERT_TRUE(world.RunUntil([&world] { return world.IsSettled(); }));
  EXPECT_EQ(Read(world, NodeId(2), "k", Level::kOne), Values{"v"});
}

void ARetryDoesNotOverwriteALaterWrite() {
  World world({});
  eventual::WriteRequest first{.target = {kKeyspace, Level::kAll}, .key = "k", .value = "first"};
  first.order.stamp_min = world.node(NodeId(1)).stamp();
  first.order.stamp_max = first.order.stamp_min + 1'000;
  ASSERT_TRUE(world.Write(NodeId(1), first));
  ASSERT_TRUE(world.Put(NodeId(2), "k", "later", Level::kAll));
  const Result<state::Written> delayed = world.Write(NodeId(3), first);
  ASSERT_FALSE(delayed);
  EXPECT_EQ(delayed.error().code, ErrorCode::kConflict);
  first.order.replay = true;
  ASSERT_TRUE(world.Write(NodeId(3), first));
  EXPECT_EQ(Read(world, NodeId(1), "k", Level::kAll), Values{"later"});

  ASSERT_TRUE(world.Delete(NodeId(2), "k", Level::kAll));
  ASSERT_TRUE(world.RunUntil([&world] { return world.Totals().records == 0; }));
  const Result<state::Written> after_purge = world.Write(NodeId(3), first);
  ASSERT_FALSE(after_purge);
  EXPECT_EQ(after_purge.error().code, ErrorCode::kUnknownOutcome);
}

void ConcurrentWritesBecomeSiblings() {
  World world({.conflict = placement::Conflict::kSiblings});
  const Result<state::Written> base = world.Put(NodeId(1), "k", "base", Level::kAll);
  ASSERT_TRUE(base);
  world.Isolate(NodeId(3));
  ASSERT_TRUE(world.Put(NodeId(3), "k", "c", Level::kOne, base->context));
  ASSERT_TRUE(world.Put(NodeId(1), "k", "a", Level::kQuorum, base->context));
  const auto second = world.Put(NodeId(1), "k", "b", Level::kQuorum, base->context);
  ASSERT_TRUE(second);
  world.Heal();
  const Result<state::Record> all = world.Get(NodeId(2), "k", Level::kAll);
  ASSERT_TRUE(all);
  EXPECT_EQ(ValuesOf(*all), (Values{"a", "b", "c"}));
  // The context of a put does not cover the siblings that its client never saw.
  ASSERT_TRUE(world.Put(NodeId(2), "k", "d", Level::kAll, second->context));
  ASSERT_TRUE(world.Put(NodeId(3), "k", "merged", Level::kAll, all->versions->context));
  EXPECT_EQ(Read(world, NodeId(1), "k", Level::kOne), (Values{"d", "merged"}));
}

struct Guarantee {
  const char* name;
  void (*scenario)();
  Plant plant;
};
void PrintTo(const Guarantee& guarantee, std::ostream* out) {
  *out << guarantee.name;
}

class EventualGuarantee : public testing::TestWithParam<Guarantee> {};

INSTANTIATE_TEST_SUITE_P(
    All, EventualGuarantee,
    testing::Values(
        Guarantee{"PowerCut", AcknowledgedWritesSurviveAPowerCut, Plant::kReplyBeforeSync},
        Guarantee{"Quorums", QuorumsOverlap, Plant::kQuorumTooSmall},
        Guarantee{"Move", AWriteDuringAMoveNeedsTheNextReplicas, Plant::kNextSetIgnored},
        Guarantee{"Downtime", ADeleteOutlastsAnyDowntime, Plant::kPurgeUnconfirmed},
        Guarantee{"DelayedPacket", ADelayedPacketDoesNotUndoAPurge, Plant::kPurgeUnfenced},
        Guarantee{"OutAndDeleted", ANodeThatWasOutBringsNoDeletedValueBack, Plant::kStraysIgnored},
        Guarantee{"OutWithOnlyCopy", ANodeThatWasOutDeliversItsOnlyCopy, Plant::kErasedUndelivered},
        Guarantee{"WipedDisk", AWipedReplicaIsNotReadUntilItIsRefilled, Plant::kEmptyReplicaRead},
        Guarantee{"Retry", ARetryDoesNotOverwriteALaterWrite, Plant::kRetryRestamped},
        Guarantee{"Siblings", ConcurrentWritesBecomeSiblings, Plant::kContextIgnored}),
    testing::PrintToStringParamName());

TEST_P(EventualGuarantee, Holds) {
  GetParam().scenario();
}

#ifdef METARING_PLANTS
Plant planted_bug = Plant::kNone;

TEST_P(EventualGuarantee, FailsWithItsPlantedBug) {
  testing::TestPartResultArray failures;
  {
    const testing::ScopedFakeTestPartResultReporter reporter(&failures);
    planted_bug = GetParam().plant;
    GetParam().scenario();
    planted_bug = Plant::kNone;
  }
  EXPECT_GT(failures.size(), 0);
}

// Part of the soak tests.
TEST_P(EventualGuarantee, DISABLED_RandomRunsFindItsPlantedBug) {
  planted_bug = GetParam().plant;
  RunReport report;
  uint64_t seed = 0;
  while (report.failure.empty() && seed < 2'000) report = RunRandomly(++seed);
  planted_bug = Plant::kNone;
  EXPECT_NE(report.failure, "");
  std::cout << GetParam().name << ": seed " << seed << ": " << report.failure << std::endl;
}
#endif

}  // namespace
}  // namespace metaring::sim::eventual_world

#ifdef METARING_PLANTS
bool metaring::IsPlanted(Plant plant) {
  return plant == sim::eventual_world::planted_bug;
}
#endif
