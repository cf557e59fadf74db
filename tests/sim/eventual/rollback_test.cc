// SPDX-License-Identifier: Apache-2.0
//
// A node starts from an old copy of its store.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kvnode/placement/cluster_version.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

// The values, "absent", or "error".
std::string ReadOf(World& world, NodeId via, Level level) {
  const Result<state::Record> record = world.Get(via, "k", level);
  if (!record) return "error";
  std::string values;
  for (const Bytes& value : ValuesOf(*record)) values += (values.empty() ? "" : " ") + value;
  return values.empty() ? "absent" : values;
}

uint64_t Rollbacks(World& world, NodeId id) {
  return world.node(id).driver().status().counters.rollbacks;
}

// Replaces "old" by "new" after a copy was taken on the key's first replica.
StoreCopy CopyBeforeAWrite(World& world, Level level) {
  const NodeId holder = world.ReplicasOf("k").front();
  EXPECT_TRUE(world.Put(holder, "k", "old", level));
  StoreCopy copy = world.node(holder).CopyStore();
  EXPECT_TRUE(world.Put(holder, "k", "new", level));
  return copy;
}

TEST(EventualRollback, TheOnlyReplicaFailsFromItsFirstReadUntilItsLossIsAccepted) {
  for (const uint32_t version : {placement::kClusterVersion2, placement::kClusterVersion3}) {
    World world({.replicas = 1, .version = version});
    const NodeId holder = world.ReplicasOf("k").front();
    const StoreCopy copy = CopyBeforeAWrite(world, Level::kOne);
    world.Run(1'100);
    world.node(holder).StartFrom(copy);
    if (version == placement::kClusterVersion2) {
      EXPECT_EQ(ReadOf(world, holder, Level::kOne), "old") << "it sends no marks";
      continue;
    }
    EXPECT_FALSE(world.node(holder).driver().TryGet({kKeyspace, Level::kOne}, "k"));
    EXPECT_EQ(ReadOf(world, holder, Level::kOne), "error");
    world.Run(3'000);
    EXPECT_EQ(Rollbacks(world, holder), 1U);
    world.node(holder).Crash();
    world.node(holder).Start();
    for (const NodeId via : world.Members()) EXPECT_EQ(ReadOf(world, via, Level::kOne), "error");
    world.GiveUpLostSlots(holder);
    EXPECT_EQ(ReadOf(world, holder, Level::kOne), "old");
    EXPECT_EQ(Rollbacks(world, holder), 0U);
  }
}

TEST(EventualRollback, PeersHearOfAWriteToTheOnlyReplicaWithinATick) {
  World world({.replicas = 1});
  const NodeId holder = world.ReplicasOf("k").front();
  world.Run(200);
  const StoreCopy copy = CopyBeforeAWrite(world, Level::kOne);
  world.Run(2 * eventual::kPollIntervalMillis);
  world.node(holder).StartFrom(copy);
  EXPECT_EQ(ReadOf(world, holder, Level::kOne), "error");
}

TEST(EventualRollback, PeersThatHaveRestartedStillNoticeIt) {
  World world({.replicas = 1});
  const NodeId holder = world.ReplicasOf("k").front();
  const StoreCopy copy = CopyBeforeAWrite(world, Level::kOne);
  world.Run(2'200);
  for (const NodeId id : world.Members()) world.node(id).Crash();
  for (const NodeId id : world.Members()) {
    if (id != holder) world.node(id).Start();
  }
  world.Run(2'000);
  world.node(holder).StartFrom(copy);
  EXPECT_EQ(ReadOf(world, holder, Level::kOne), "error");
}

TEST(EventualRollback, ItFormsNoQuorumWithALaggingReplica) {
  Settings setup;
  setup.options.hinted_handoff = false;
  World world(setup);
  const std::vector<NodeId> replicas = world.ReplicasOf("k");
  world.Run(100);
  world.node(replicas[2]).Crash();
  const StoreCopy copy = CopyBeforeAWrite(world, Level::kQuorum);
  world.route = [&replicas](NodeId from, NodeId) { return from == replicas[1] ? 100 : 2; };
  world.node(replicas[2]).Start();
  world.node(replicas[0]).StartFrom(copy);
  EXPECT_EQ(ReadOf(world, replicas[0], Level::kQuorum), "new");
  ASSERT_TRUE(world.RunUntil([&world] { return world.IsSettled(); }));
  EXPECT_EQ(ReadOf(world, replicas[0], Level::kOne), "new");
}

TEST(EventualRollback, ItsFirstPutReplacesNoSiblingThatItHasForgotten) {
  World world({.conflict = placement::Conflict::kSiblings});
  const NodeId holder = world.ReplicasOf("k").front();
  const StoreCopy copy = CopyBeforeAWrite(world, Level::kAll);
  world.node(holder).StartFrom(copy);
  ASSERT_TRUE(world.Put(holder, "k", "third", Level::kAll));
  EXPECT_EQ(ReadOf(world, holder, Level::kQuorum), "new old third");
}

TEST(EventualRollback, APeerThatReturnsLaterStopsIt) {
  for (const uint32_t nodes : {3U, 18U}) {
    World world({.nodes = nodes, .replicas = 1, .ring_size = nodes == 3 ? 8U : 64U});
    const NodeId holder = world.ReplicasOf("k").front();
    const StoreCopy copy = CopyBeforeAWrite(world, Level::kOne);
    world.Run(1'100);
    world.Isolate(holder);
    world.node(holder).StartFrom(copy);
    world.Run(1'000);
    EXPECT_EQ(Rollbacks(world, holder), 0U);
    world.Heal();
    world.Run(1'100);
    EXPECT_EQ(ReadOf(world, holder, Level::kOne), "error") << nodes << " nodes";
  }
}

TEST(EventualRollback, ItIsNoticedAfterItHasOutgrownItsLossAndRestarted) {
  World world({.replicas = 1});
  const NodeId holder = world.ReplicasOf("k").front();
  const StoreCopy copy = CopyBeforeAWrite(world, Level::kOne);
  world.Run(1'100);
  world.Isolate(holder);
  world.node(holder).StartFrom(copy);
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(world.Put(holder, "k", "alone", Level::kOne));
  world.node(holder).Crash();
  world.node(holder).Start();
  world.Heal();
  world.Run(1'100);
  EXPECT_EQ(Rollbacks(world, holder), 1U);
  EXPECT_EQ(ReadOf(world, holder, Level::kOne), "error");
}

TEST(EventualRollback, ACopyFromBeforeTheFirstWriteIsNoticed) {
  World world({.replicas = 1});
  const NodeId holder = world.ReplicasOf("k").front();
  CopyBeforeAWrite(world, Level::kOne);
  world.Run(1'100);
  world.node(holder).StartFrom({});
  EXPECT_EQ(ReadOf(world, holder, Level::kOne), "error");
}

TEST(EventualRollback, CrashesAndWipesAreNone) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    World world({.seed = seed});
    world.route = [&world](NodeId, NodeId) { return 1 + world.random().Below(80); };
    for (int step = 0; step < 30; ++step) {
      const NodeId id(1 + world.random().Below(3));
      world.node(id).driver().Write({.target = {kKeyspace, Level::kOne}, .key = "k", .value = "v"},
                                    [](const Result<state::Written>&) {});
      world.node(id).Wake();
      world.Run(static_cast<int64_t>(world.random().Below(400)));
      EXPECT_EQ(Rollbacks(world, id), 0U) << "seed " << seed;
      world.node(id).Crash();
      world.random().OneIn(10) ? world.Wipe(id) : world.node(id).Start();
    }
  }
}

TEST(EventualRollback, AnIdleClusterStopsStoringMarks) {
  World world({});
  ASSERT_TRUE(world.Put(NodeId(1), "k", "v", Level::kAll));
  world.Run(5'000);
  const uint64_t commits = world.node(NodeId(1)).store().applied();
  world.Run(10'000);
  EXPECT_EQ(world.node(NodeId(1)).store().applied(), commits);
}

}  // namespace
}  // namespace metaring::sim::eventual_world
