// SPDX-License-Identifier: Apache-2.0
//
// Slots whose replicas are wiped, out or gone for good: what reads do, what waits for these slots,
// and what ends the wait.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/eventual_ring.h"
#include "kvnode/placement/node_changes.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr int kKeys = 40;

Bytes KeyNumbered(int number) {
  return fmt::format("key{}", number);
}

void PutKeys(World& world) {
  for (int i = 0; i < kKeys; ++i) {
    ASSERT_TRUE(world.Put(NodeId(1), KeyNumbered(i), "v", Level::kAll));
  }
}

// The value, "absent", or "error".
std::string Outcome(World& world, NodeId via, const Bytes& key, Level level = Level::kQuorum) {
  const Result<state::Record> record = world.Get(via, key, level);
  if (!record) return "error";
  return record->versions->deleted ? "absent" : record->value;
}

int CountKeys(World& world, NodeId via, const std::string& outcome) {
  int count = 0;
  for (int i = 0; i < kKeys; ++i) count += Outcome(world, via, KeyNumbered(i)) == outcome ? 1 : 0;
  return count;
}

KeyspaceId AddKeyspace(World& world, uint32_t replicas,
                       placement::Placement placed = placement::Placement::kKey) {
  const KeyspaceId id = world.map().keyspace_id_next;
  world.EditMap([=](placement::ClusterMap& map) {
    map.keyspaces.push_back(
        {fmt::format("keyspace{}", id.value()),
         id,
         {.mode = placement::Mode::kEventual, .replicas = replicas, .placement = placed}});
    map.keyspace_id_next = KeyspaceId(id.value() + 1);
    placement::PlaceEventualKeyspaces(map);
  });
  world.Run(200);
  return id;
}

void TakeOut(World& world, NodeId id) {
  world.node(id).Crash();
  world.EditMap([id](placement::ClusterMap& map) { placement::MarkOut(map, {id}); });
}

void BeginRemoval(World& world, NodeId id) {
  world.EditMap([id](placement::ClusterMap& map) {
    EXPECT_TRUE(placement::BeginRemoval(map, id, placement::Force::kYes));
  });
}

bool Settles(World& world) {
  return world.RunUntil([&world] { return world.IsSettled(); });
}

// The third replica of "k" is down, and only the first two have its new value.
std::vector<NodeId> WriteToTwoReplicas(World& world) {
  std::vector<NodeId> replicas = world.ReplicasOf("k");
  EXPECT_TRUE(world.Put(replicas[0], "k", "old", Level::kAll));
  world.Run(100);
  world.node(replicas[2]).Crash();
  EXPECT_TRUE(world.Put(replicas[0], "k", "new", Level::kQuorum));
  return replicas;
}

std::vector<NodeId> WipeOneAndTakeOutAnother(World& world) {
  std::vector<NodeId> replicas = WriteToTwoReplicas(world);
  TakeOut(world, replicas[1]);
  world.Wipe(replicas[0]);
  world.node(replicas[2]).Start();
  world.Run(10'000);
  return replicas;
}

TEST(EventualLoss, AWipedReplicaWaitsForOneThatIsOut) {
  for (const uint32_t version : {placement::kClusterVersion2, placement::kClusterVersion3}) {
    World world({.nodes = 5, .version = version});
    const std::vector<NodeId> replicas = WipeOneAndTakeOutAnother(world);
    EXPECT_EQ(Outcome(world, replicas[2], "k"), "error");
    EXPECT_FALSE(world.Scan(replicas[2], {}, Level::kQuorum));
    EXPECT_FALSE(world.node(replicas[0]).driver().TryGet({kKeyspace, Level::kOne}, "k"));
    EXPECT_EQ(world.Health().front().down, std::set{replicas[1]});
    world.node(replicas[1]).Start();
    ASSERT_TRUE(Settles(world));
    EXPECT_EQ(Outcome(world, replicas[2], "k"), "new");
  }
}

TEST(EventualLoss, ARecoveryEndsTheWaitForAReplicaThatIsOut) {
  World world({.nodes = 5});
  const std::vector<NodeId> replicas = WipeOneAndTakeOutAnother(world);
  world.Fence(replicas[1]);
  ASSERT_TRUE(Settles(world));
  EXPECT_EQ(Outcome(world, replicas[2], "k"), "old");
}

TEST(EventualLoss, TwoWipedReplicasDoNotRefillEachOther) {
  World world({});
  const std::vector<NodeId> replicas = WriteToTwoReplicas(world);
  world.Wipe(replicas[0]);
  world.Wipe(replicas[1]);
  world.node(replicas[2]).Start();
  world.Run(10'000);
  const Result<state::Record> read = world.Get(replicas[2], "k", Level::kQuorum);
  ASSERT_FALSE(read);
  EXPECT_NE(read.error().message.find("too few intact replicas"), std::string::npos);
  EXPECT_EQ(world.Health().front().emptied, (std::set{replicas[0], replicas[1]}));
  world.GiveUpLostSlots(replicas[0]);
  ASSERT_TRUE(Settles(world));
  EXPECT_EQ(Outcome(world, replicas[1], "k", Level::kOne), "old");
}

TEST(EventualLoss, ThreeOfFiveReplicasRefillAWipedOne) {
  World world({.nodes = 5, .replicas = 5});
  PutKeys(world);
  world.node(NodeId(5)).Crash();
  world.Wipe(NodeId(4));
  ASSERT_TRUE(world.RunUntil([&world] { return world.Totals().slots_filling == 0; }));
  EXPECT_EQ(Outcome(world, NodeId(4), KeyNumbered(0), Level::kOne), "v");
}

TEST(EventualLoss, AWipedSoleReplicaFailsReadsUntilItIsGivenUp) {
  World world({.replicas = 1});
  PutKeys(world);
  const NodeId wiped = world.ReplicasOf(KeyNumbered(0)).front();
  world.Wipe(wiped);
  ASSERT_TRUE(world.Put(wiped, KeyNumbered(0), "again", Level::kOne));
  world.Join();  // a move must not pass the empty slots on as complete
  world.Run(10'000);
  const int lost = CountKeys(world, wiped, "error");
  EXPECT_GT(lost, 1);
  EXPECT_EQ(CountKeys(world, wiped, "v"), kKeys - lost);
  EXPECT_FALSE(world.Scan(wiped, {}, Level::kOne));
  EXPECT_FALSE(world.node(wiped).driver().TryGet({kKeyspace, Level::kOne}, KeyNumbered(0)));
  world.GiveUpLostSlots(wiped);
  ASSERT_TRUE(Settles(world));
  EXPECT_EQ(CountKeys(world, wiped, "absent"), lost - 1);
  EXPECT_EQ(Outcome(world, wiped, KeyNumbered(0)), "again");
}

TEST(EventualLoss, LoweringTheFactorDoesNotLeaveAnUnfilledReplicaAlone) {
  World world({.nodes = 2, .replicas = 2});
  ASSERT_TRUE(world.Put(NodeId(1), "k", "v", Level::kAll));
  const NodeId kept = world.ReplicasOf("k").front();
  world.Wipe(kept);
  world.EditMap([](placement::ClusterMap& map) { map.keyspaces[0].options.replicas = 1; });
  ASSERT_TRUE(Settles(world));
  EXPECT_EQ(Outcome(world, kept, "k"), "v");
}

TEST(EventualLoss, SlotsWithoutKeysAreNotLost) {
  World world({});
  const KeyspaceId whole = AddKeyspace(world, 1, placement::Placement::kWhole);
  const SlotId slot = placement::SlotOf(world.map().keyspaces.back(), "", world.map().ring_size);
  const NodeId holder = placement::EventualRing(world.map()).Of(whole, slot).current.front();
  world.Wipe(NodeId(holder.value() % 3 + 1));
  EXPECT_TRUE(world.RunUntil([&world] { return world.Totals().slots_filling == 0; }));
}

TEST(EventualLoss, AStuckKeyspaceDoesNotKeepAnotherFromHealing) {
  World world({.nodes = 5, .ring_size = 16});
  AddKeyspace(world, 1);
  PutKeys(world);
  TakeOut(world, NodeId(5));
  world.Run(5'000);
  EXPECT_GT(world.Health().back().stranded, 0U);
  world.node(NodeId(4)).Crash();
  world.Run(200);
  EXPECT_EQ(CountKeys(world, NodeId(1), "v"), kKeys);
  EXPECT_EQ(world.Health().front().unreadable, 0U);
  world.node(NodeId(4)).Start();
  world.node(NodeId(5)).Start();
  ASSERT_TRUE(Settles(world));
  EXPECT_TRUE(world.map().eventual.pinned.empty());
}

TEST(EventualLoss, AFullNewNodeHoldsUpOnlyItsOwnSlots) {
  World world({.ring_size = 16});
  PutKeys(world);
  const NodeId full = world.Join();
  world.node(full).SetFull(true);
  world.Join();
  world.Run(8'000);
  const placement::EventualRing ring(world.map());
  for (uint16_t slot = 0; slot < 16; ++slot) {
    const std::vector<NodeId> next = ring.Of(kKeyspace, SlotId(slot)).next;
    EXPECT_TRUE(next.empty() || std::ranges::count(next, full) == 1) << slot;
  }
  EXPECT_FALSE(world.map().eventual.pinned.empty());
  world.node(full).SetFull(false);
  ASSERT_TRUE(Settles(world));
  EXPECT_EQ(world.Totals().records, 3U * kKeys);
}

TEST(EventualLoss, ALeavingNodeThatIsCutOffAcknowledgesNoWrite) {
  World world({.nodes = 4});
  const NodeId leaving = world.ReplicasOf("k").front();
  const NodeId staying = world.ReplicasOf("k").back();
  const NodeId slow = world.ReplicasOf("k")[1];
  world.node(slow).Crash();  // so that the move does not end
  BeginRemoval(world, leaving);
  world.Run(1'000);
  ASSERT_TRUE(world.Put(leaving, "k", "kept", Level::kOne));
  world.Isolate(leaving);
  EXPECT_FALSE(world.Put(leaving, "k", "lost", Level::kOne));
  world.Run(1'000);
  EXPECT_FALSE(world.Put(leaving, "k", "lost", Level::kOne));
  EXPECT_EQ(world.Get(staying, "k", Level::kOne).value().value, "kept");
}

TEST(EventualLoss, TwoDeadNodesAreRemovedOnlyByARecovery) {
  World world({.nodes = 5, .ring_size = 16});
  PutKeys(world);
  for (const NodeId id : {NodeId(4), NodeId(5)}) {
    world.node(id).Crash();
    BeginRemoval(world, id);
  }
  world.Run(10'000);
  EXPECT_EQ(world.Members().size(), 5U);
  const placement::EventualHealth health = world.Health().front();
  EXPECT_EQ(health.stranded, world.map().eventual.pinned.Find(kKeyspace)->size());
  EXPECT_EQ(health.unreadable, health.stranded);
  world.Fence(NodeId(4));
  world.Fence(NodeId(5));
  ASSERT_TRUE(Settles(world));
  EXPECT_EQ(CountKeys(world, NodeId(1), "v"), kKeys);
}

TEST(EventualLoss, ANodeThatIsOutKeepsTombstonesOnlyInItsOwnSlots) {
  World world({.nodes = 5, .ring_size = 16});
  AddKeyspace(world, 1);  // so that the move never ends
  PutKeys(world);
  uint64_t held = 0;
  for (int i = 0; i < kKeys; ++i) {
    held += std::ranges::count(world.ReplicasOf(KeyNumbered(i)), NodeId(5));
  }
  TakeOut(world, NodeId(5));
  world.Run(3'000);
  const KeyspaceId later = AddKeyspace(world, 3);
  for (int i = 0; i < kKeys; ++i) {
    ASSERT_TRUE(world.Delete(NodeId(1), KeyNumbered(i), Level::kAll));
    ASSERT_TRUE(world.Write(NodeId(1), {.target = {later, Level::kAll}, .key = KeyNumbered(i)}));
  }
  world.Run(5'000);
  EXPECT_EQ(world.Totals().tombstones, 3 * held);
  world.node(NodeId(5)).Start();
  ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled() && world.Totals().records == 0; }));
  EXPECT_EQ(CountKeys(world, NodeId(5), "absent"), kKeys);
}

TEST(EventualLoss, ANodeThatMissedACancelledMovePurgesNothing) {
  World world({.nodes = 4});
  const NodeId purger = world.ReplicasOf("k")[0];
  const NodeId writer = world.ReplicasOf("k")[1];
  ASSERT_TRUE(world.Put(writer, "k", "v", Level::kAll));
  world.node(purger).Crash();
  world.ends_moves = false;
  world.EditMap([](placement::ClusterMap& map) { map.keyspaces[0].options.replicas = 4; });
  world.Run(3'000);
  const NodeId stray = world.ReplicasOf("k").back();
  world.node(stray).Crash();
  world.EditMap([](placement::ClusterMap& map) { map.keyspaces[0].options.replicas = 3; });
  world.Run(1'000);

  const int64_t usual_delay = std::exchange(world.map_delay_ms_max, 1'000'000'000);
  world.node(purger).Start();
  ASSERT_TRUE(world.Delete(writer, "k", Level::kAll));
  world.Run(3'000);
  EXPECT_EQ(world.Totals().tombstones, 3U);

  world.map_delay_ms_max = usual_delay;
  world.node(stray).Start();
  EXPECT_TRUE(world.RunUntil([&] { return world.IsSettled() && world.Totals().records == 0; }));
}

// So that no retry is refused for its age alone.
Settings WithLongRetries(Settings settings) {
  settings.options.replay_age_max_ms = 60'000;
  return settings;
}

// Puts and deletes "k", and waits for the purge. Returns the retry of the put.
eventual::WriteRequest RetryOfAPurgedPut(World& world) {
  const NodeId via = world.ReplicasOf("k").front();
  eventual::WriteRequest put{.target = {kKeyspace, Level::kAll}, .key = "k", .value = "old"};
  put.order.stamp_min = world.node(via).stamp();
  EXPECT_TRUE(world.Write(via, put));
  EXPECT_TRUE(world.Delete(via, "k", Level::kAll));
  EXPECT_TRUE(world.RunUntil([&] { return world.Totals().tombstones == 0; }, 2'000));
  put.order.replay = true;
  return put;
}

TEST(EventualRetry, AWipedReplicaDoesNotRepeatAPutWhoseDeleteWasPurged) {
  World world(WithLongRetries({}));
  const NodeId wiped = world.ReplicasOf("k").back();
  const eventual::WriteRequest retry = RetryOfAPurgedPut(world);
  world.Wipe(wiped);
  EXPECT_FALSE(world.Write(wiped, retry));
  ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled(); }));
  EXPECT_FALSE(world.Write(wiped, retry));
  EXPECT_TRUE(ValuesOf(world.Get(wiped, "k", Level::kAll).value()).empty());
}

TEST(EventualRetry, ANextReplicaDoesNotRepeatAPutWhoseDeleteWasPurged) {
  World world(WithLongRetries({.nodes = 3, .replicas = 2}));
  const std::vector<NodeId> current = world.ReplicasOf("k");
  std::vector<NodeId> others = world.Members();
  std::erase_if(others, [&](NodeId id) { return std::ranges::count(current, id) > 0; });
  const NodeId next = others.front();
  eventual::WriteRequest retry = RetryOfAPurgedPut(world);
  retry.target.level = Level::kOne;
  world.Isolate(next);
  world.EditMap([](placement::ClusterMap& map) { map.keyspaces.front().options.replicas = 3; });
  ASSERT_TRUE(world.RunUntil([&] { return world.map().eventual.next.has_value(); }));
  world.node(next).Tell(std::make_shared<placement::ClusterMap>(world.map()));
  world.node(next).driver().Write(retry, [](const Result<state::Written>&) {});
  world.node(next).Wake();
  world.Run(20);
  world.Heal();
  ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled(); }));
  EXPECT_FALSE(world.Write(next, retry));
  EXPECT_TRUE(ValuesOf(world.Get(next, "k", Level::kAll).value()).empty());
}

TEST(EventualRetry, AWipedReplicaPassesARetriedPutOn) {
  World world({});
  const NodeId wiped = world.ReplicasOf("k").back();
  eventual::WriteRequest retry{.target = {kKeyspace, Level::kQuorum}, .key = "k", .value = "new"};
  retry.order.stamp_min = world.node(wiped).stamp();
  retry.order.replay = true;
  world.Wipe(wiped);
  EXPECT_TRUE(world.Write(wiped, retry));
  EXPECT_EQ(ValuesOf(world.Get(wiped, "k", Level::kQuorum).value()), std::vector<Bytes>{"new"});
}

TEST(EventualRetry, AtVersion2TheOnlyReplicaDoesNotRepeatAPutThatAFormerOneHandedOver) {
  World world({.nodes = 2,
               .replicas = 2,
               .conflict = placement::Conflict::kSiblings,
               .version = placement::kClusterVersion2});
  const NodeId only = world.ReplicasOf("k").front();
  const NodeId former = world.ReplicasOf("k").back();
  world.ends_moves = false;
  world.EditMap([](placement::ClusterMap& map) { map.keyspaces.front().options.replicas = 1; });
  world.Run(1'000);
  world.map_delay_ms_max = 1'000'000'000;
  world.ends_moves = true;
  ASSERT_TRUE(world.RunUntil([&] { return !world.map().eventual.next; }));
  ASSERT_EQ(world.ReplicasOf("k"), std::vector{only});
  world.node(only).Tell(std::make_shared<placement::ClusterMap>(world.map()));
  world.Run(300);

  eventual::WriteRequest put{.target = {kKeyspace, Level::kOne}, .key = "k", .value = "old"};
  put.order.stamp_min = world.node(former).stamp();
  world.node(former).driver().Write(put, [](const Result<state::Written>&) {});
  world.node(former).Wake();
  world.Run(20);
  put.order.replay = true;
  EXPECT_FALSE(world.Write(only, put));
  world.map_delay_ms_max = 10;
  ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled(); }));
  const Bytes context = world.Get(only, "k", Level::kAll).value().versions->context;
  ASSERT_TRUE(world.Put(only, "k", "new", Level::kAll, context));
  world.Run(1'500);  // for the census
  const Result<state::Written> again = world.Write(only, put);
  ASSERT_FALSE(again);
  EXPECT_NE(again.error().message.find("cannot tell"), std::string::npos) << again.error().message;
  EXPECT_EQ(ValuesOf(world.Get(only, "k", Level::kAll).value()), std::vector<Bytes>{"new"});
  put.order.stamp_min = world.node(only).stamp();
  EXPECT_TRUE(world.Write(only, put));
}

}  // namespace
}  // namespace metaring::sim::eventual_world
