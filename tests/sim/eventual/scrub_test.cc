// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "kvnode/eventual/rows.h"
#include "kvnode/placement/node_changes.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr NodeId kScrubbed{1};

enum class Defect : uint8_t { kValue, kDigest, kKey, kMissingRow };
constexpr Defect kDefects[] = {Defect::kValue, Defect::kDigest, Defect::kKey, Defect::kMissingRow};

Settings WithoutScrub(Settings setup = {}) {
  setup.options.scrub_interval_ms = 0;
  return setup;
}

SlotId SlotOfKey(const World& world, ByteView key) {
  return placement::SlotOf(world.map().keyspaces[0], key, world.map().ring_size);
}

// Damages the record of "key" while the node is down.
void Damage(World& world, NodeId id, Defect defect) {
  store::Store& store = world.node(id).store();
  ASSERT_TRUE(store.Flush());
  world.node(id).Crash();
  const SlotId slot = SlotOfKey(world, "key");
  Bytes row = eventual::RowKey({kKeyspace, slot}, eventual::RowKind::kRecord, "key");
  const uint64_t applied = store.applied();
  {
    const auto txn = store.Begin().value();
    Bytes value(txn->Get(row).value().value());
    txn->Delete(row);
    if (defect == Defect::kValue) value.back() ^= 1;
    if (defect == Defect::kDigest) value.front() ^= 1;
    if (defect == Defect::kKey) row.back() ^= 1;
    if (defect != Defect::kMissingRow) txn->Put(row, value);
    txn->Commit(applied + 1);
  }
  ASSERT_TRUE(store.Flush());
  world.node(id).Start();
}

eventual::KeyspaceStatus StatusAt(World& world, NodeId id) {
  return world.node(id).driver().status().keyspaces.front();
}

eventual::RepairProgress RepairAt(World& world, NodeId id) {
  EXPECT_TRUE(world.node(id).driver().StartRepair(kKeyspace));
  EXPECT_TRUE(world.RunUntil([&] { return StatusAt(world, id).repair.finished(); }));
  return StatusAt(world, id).repair;
}

void SetReplicas(World& world, uint32_t count) {
  world.EditMap([=](placement::ClusterMap& map) { map.keyspaces[0].options.replicas = count; });
}

TEST(EventualScrub, RepairsARecordThatNoClientReads) {
  for (const Defect defect : kDefects) {
    SCOPED_TRACE(static_cast<int>(defect));
    World world({});
    ASSERT_TRUE(world.Put(kScrubbed, "key", "value", Level::kAll));
    Damage(world, kScrubbed, defect);
    world.Run(3'000);
    EXPECT_TRUE(world.IsSettled());
    EXPECT_TRUE(world.Agree(kScrubbed, "key"));
    EXPECT_EQ(StatusAt(world, kScrubbed).damaged, 0U);
    EXPECT_EQ(world.Scan(kScrubbed, {}, Level::kAll).value().items.size(), 1U);
  }
}

TEST(EventualScrub, ARepairReportsDamageOnce) {
  World world(WithoutScrub());
  ASSERT_TRUE(world.Put(kScrubbed, "key", "value", Level::kAll));
  Damage(world, kScrubbed, Defect::kValue);
  world.Run(2'000);
  EXPECT_EQ(RepairAt(world, kScrubbed).check.damage_found, 1U);
  world.Run(2'000);
  const eventual::RepairProgress again = RepairAt(world, kScrubbed);
  EXPECT_EQ(again.check.records, 1U);
  EXPECT_EQ(again.check.damage_found + again.unrepaired, 0U);
}

TEST(EventualScrub, WritesDuringACheckAreNoDamage) {
  Settings setup{.nodes = 1, .replicas = 1, .ring_size = 1};
  setup.options.scrub_interval_ms = 1;
  setup.options.scrub_bytes_per_second = 4 << 20;
  World world(setup);
  for (int i = 0; i < 600; ++i) {
    const Bytes key = fmt::format("{}", world.random().Below(100));
    ASSERT_TRUE(world.random().OneIn(4)
                    ? world.Delete(kScrubbed, key, Level::kOne)
                    : world.Put(kScrubbed, key, Bytes(20'000, 'v'), Level::kOne));
    if (i % 100 == 99) {
      EXPECT_EQ(RepairAt(world, kScrubbed).check.damage_found, 0U);
    }
  }
  EXPECT_GT(world.node(kScrubbed).driver().status().counters.scrubbed_bytes, 4U << 20);
  EXPECT_TRUE(world.IsSettled());
}

TEST(EventualScrub, FewerReplicasKeepAnIntactCopy) {
  for (const Defect defect : kDefects) {
    SCOPED_TRACE(static_cast<int>(defect));
    World world(WithoutScrub());
    ASSERT_TRUE(world.Put(kScrubbed, "key", "value", Level::kAll));
    const NodeId survivor = world.ReplicasOf("key").front();
    Damage(world, survivor, defect);
    SetReplicas(world, 1);
    ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled() && world.Totals().records == 1; }));
    ASSERT_EQ(world.ReplicasOf("key"), std::vector<NodeId>{survivor});
    const Result<state::Record> record = world.Get(survivor, "key", Level::kOne);
    ASSERT_TRUE(record) << record.error().message;
    EXPECT_EQ(record->value, "value");
  }
}

TEST(EventualScrub, AKeyThatIsDamagedEverywhereFailsUntilItIsWritten) {
  for (const uint32_t replicas : {1, 3}) {
    World world({.nodes = replicas, .replicas = replicas});
    Bytes neighbour = "other";
    while (SlotOfKey(world, neighbour) != SlotOfKey(world, "key")) neighbour += '+';
    ASSERT_TRUE(world.Put(kScrubbed, "key", "v", Level::kAll));
    ASSERT_TRUE(world.Put(kScrubbed, neighbour, "v", Level::kAll));
    for (const NodeId id : world.Members()) Damage(world, id, Defect::kValue);
    world.Run(3'000);
    EXPECT_FALSE(world.Get(kScrubbed, "key", Level::kOne));
    EXPECT_TRUE(world.Get(kScrubbed, neighbour, Level::kAll));
    EXPECT_EQ(StatusAt(world, kScrubbed).damaged_key, "key");
    EXPECT_EQ(RepairAt(world, kScrubbed).unrepaired, 1U);
    ASSERT_TRUE(world.Put(kScrubbed, "key", "again", Level::kAll));
    EXPECT_EQ(world.Get(kScrubbed, "key", Level::kAll).value().value, "again");
    EXPECT_EQ(RepairAt(world, kScrubbed).unrepaired, 0U);
  }
}

void ExpectThatDamageCanBeDeleted(const Settings& setup, Level level, int64_t pause_ms) {
  World world(WithoutScrub(setup));
  ASSERT_TRUE(world.Put(kScrubbed, "key", "v", Level::kAll));
  for (const NodeId id : world.Members()) Damage(world, id, Defect::kValue);
  world.Run(1'000);
  EXPECT_EQ(world.Get(kScrubbed, "key", level).error().code, ErrorCode::kCorrupt);
  world.Run(pause_ms);
  const auto deleted = world.Delete(kScrubbed, "key", level);
  ASSERT_TRUE(deleted) << deleted.error().message;
  EXPECT_TRUE(deleted->existed);
  world.Run(3'000);
  EXPECT_TRUE(ValuesOf(world.Get(kScrubbed, "key", Level::kAll).value()).empty());
  for (const NodeId id : world.Members()) EXPECT_EQ(RepairAt(world, id).unrepaired, 0U);
}

TEST(EventualScrub, AKeyThatIsDamagedEverywhereCanBeDeleted) {
  for (const auto conflict : {placement::Conflict::kLww, placement::Conflict::kSiblings}) {
    for (const Level level : {Level::kOne, Level::kQuorum, Level::kAll}) {
      ExpectThatDamageCanBeDeleted({.nodes = 1, .replicas = 1, .conflict = conflict}, level, 0);
      ExpectThatDamageCanBeDeleted({.conflict = conflict}, level, 0);
      ExpectThatDamageCanBeDeleted({.conflict = conflict}, level, 3'000);
    }
  }
}

TEST(EventualScrub, ADamagedKeyIsNotDeletedWhileItsIntactSiblingsAreDown) {
  World world(WithoutScrub({.conflict = placement::Conflict::kSiblings}));
  ASSERT_TRUE(world.Put(kScrubbed, "key", "v", Level::kAll));
  world.node(NodeId(3)).Crash();
  for (const NodeId id : {kScrubbed, NodeId(2)}) Damage(world, id, Defect::kValue);
  world.Run(1'000);
  EXPECT_FALSE(world.Delete(kScrubbed, "key", Level::kQuorum));
}

TEST(EventualScrub, APutDoesNotHideThatAllSiblingsAreDamaged) {
  for (const uint32_t count : {1, 3}) {
    World world(WithoutScrub(
        {.nodes = count, .replicas = count, .conflict = placement::Conflict::kSiblings}));
    ASSERT_TRUE(world.Put(kScrubbed, "key", "v", Level::kAll));
    for (const NodeId id : world.Members()) Damage(world, id, Defect::kValue);
    world.Run(1'000);
    const auto put = world.Put(kScrubbed, "key", "w", Level::kQuorum);
    ASSERT_FALSE(put);
    EXPECT_EQ(put.error().code, ErrorCode::kCorrupt);
    ASSERT_TRUE(world.Delete(kScrubbed, "key", Level::kAll));
    EXPECT_TRUE(world.Put(kScrubbed, "key", "w", Level::kAll));
  }
}

TEST(EventualScrub, ARetriedPutDoesNotReplaceADamagedTombstone) {
  World world(WithoutScrub({.nodes = 1, .replicas = 1}));
  eventual::WriteRequest put{.target = {kKeyspace, Level::kAll}, .key = "key", .value = "old"};
  put.order.stamp_min = world.node(kScrubbed).stamp();
  ASSERT_TRUE(world.Write(kScrubbed, put));
  ASSERT_TRUE(world.Delete(kScrubbed, "key", Level::kAll));
  Damage(world, kScrubbed, Defect::kValue);
  put.order.replay = true;
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto retried = world.Write(kScrubbed, put);
    ASSERT_FALSE(retried);
    EXPECT_EQ(retried.error().code, ErrorCode::kCorrupt) << retried.error().message;
    world.Run(100);
  }
  EXPECT_TRUE(world.Put(kScrubbed, "key", "new", Level::kAll));
}

TEST(EventualScrub, APutGoesToTheReplicaWithIntactSiblings) {
  World world(WithoutScrub({.conflict = placement::Conflict::kSiblings}));
  ASSERT_TRUE(world.Put(kScrubbed, "key", "v", Level::kAll));
  for (const NodeId id : {kScrubbed, NodeId(2)}) Damage(world, id, Defect::kValue);
  world.Run(1'000);
  ASSERT_TRUE(world.Put(kScrubbed, "key", "w", Level::kAll));
  world.Run(3'000);
  for (const NodeId id : world.Members())
    EXPECT_EQ(ValuesOf(world.Get(id, "key", Level::kOne).value()).size(), 2U);
}

// "new" is on nodes 1 and 2, and node 3 has "old".
void WriteWithoutTheThird(World& world) {
  ASSERT_TRUE(world.Put(kScrubbed, "key", "old", Level::kAll));
  world.node(NodeId(3)).Crash();
  world.Run(200);
  ASSERT_TRUE(world.Put(kScrubbed, "key", "new", Level::kQuorum));
}

TEST(EventualScrub, AnOlderVersionDoesNotSilentlyReplaceADamagedOne) {
  for (const bool is_second_wiped : {false, true}) {
    SCOPED_TRACE(is_second_wiped);
    World world({});
    WriteWithoutTheThird(world);
    Damage(world, kScrubbed, Defect::kValue);
    is_second_wiped ? world.Wipe(NodeId(2)) : Damage(world, NodeId(2), Defect::kValue);
    world.Run(2'000);
    world.node(NodeId(3)).Start();
    for (int round = 0; round < 20; ++round) {
      for (const NodeId via : world.Members()) EXPECT_FALSE(world.Get(via, "key", Level::kQuorum));
      world.Run(200);
    }
    EXPECT_GT(world.Health().front().lost, 0U);
    world.GiveUpLostSlots(kScrubbed);
    ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled(); }));
    EXPECT_EQ(world.Get(kScrubbed, "key", Level::kQuorum).value().value, "old");
  }
}

TEST(EventualScrub, TwoDamagedCopiesAreRepairedFromAThirdThatIsUpToDate) {
  World world({});
  ASSERT_TRUE(world.Put(kScrubbed, "key", "value", Level::kAll));
  for (const NodeId id : {kScrubbed, NodeId(2)}) Damage(world, id, Defect::kValue);
  world.Run(3'000);
  EXPECT_TRUE(world.IsSettled());
  EXPECT_EQ(world.Get(kScrubbed, "key", Level::kAll).value().value, "value");
}

TEST(EventualScrub, TheOnlyReplicaNeverReportsALostKeyAsAbsent) {
  for (const Defect defect : kDefects) {
    SCOPED_TRACE(static_cast<int>(defect));
    World world({.nodes = 2, .replicas = 1});
    ASSERT_TRUE(world.Put(kScrubbed, "key", "value", Level::kAll));
    const NodeId holder = world.ReplicasOf("key").front();
    Damage(world, holder, defect);
    world.Run(100);
    EXPECT_FALSE(world.Get(holder, "key", Level::kOne));
    EXPECT_FALSE(world.Scan(holder, {}, Level::kOne));
    world.EditMap([holder](placement::ClusterMap& map) {
      EXPECT_TRUE(placement::BeginRemoval(map, holder, placement::Force::kYes));
    });
    world.Run(10'000);
    EXPECT_FALSE(world.Get(NodeId(3 - holder.value()), "key", Level::kOne));
  }
}

TEST(EventualScrub, FindsAFutureStampAfterARestart) {
  World world({.nodes = 1, .replicas = 1});
  Node& node = world.node(kScrubbed);
  node.clock_offset_ms = 86'400'000;
  const uint64_t stamp = world.Put(kScrubbed, "key", "value", Level::kOne).value().stamp;
  EXPECT_EQ(StatusAt(world, kScrubbed).future_stamp_ms, 0);
  node.Crash();
  node.clock_offset_ms = 0;
  node.Start();
  world.Run(100);
  EXPECT_EQ(StatusAt(world, kScrubbed).future_stamp_ms, static_cast<int64_t>(stamp / 1'000));
}

}  // namespace
}  // namespace metaring::sim::eventual_world
