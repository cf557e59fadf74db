// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/eventual/rows.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/node_changes.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr NodeId kWriter{1};
constexpr NodeId kLagging{3};

Bytes NumberedKey(int number) {
  return fmt::format("dir/file{}", number);
}

Settings WithPaths(bool hints, bool read_repair, bool anti_entropy) {
  Settings setup;
  setup.options.hinted_handoff = hints;
  setup.options.read_repair = read_repair;
  setup.options.anti_entropy = anti_entropy;
  setup.options.tombstone_age_min_ms = 1'000'000;  // a purge would spread the tombstones too
  return setup;
}

void PutMany(World& world, int count, const Bytes& value, Level level) {
  int acknowledged = 0;
  for (int i = 0; i < count; ++i) {
    world.node(kWriter).driver().Write(
        {.target = {kKeyspace, level}, .key = NumberedKey(i), .value = value},
        [&acknowledged](const Result<state::Written>& written) {
          acknowledged += written ? 1 : 0;
        });
  }
  ASSERT_TRUE(world.RunUntil([&] { return acknowledged == count; }));
}

// One node misses the overwrite of ten keys, the creation of ten, and the delete of one.
void Diverge(World& world) {
  PutMany(world, 10, "old", Level::kAll);
  world.node(kLagging).Crash();
  PutMany(world, 20, "new", Level::kQuorum);
  ASSERT_TRUE(world.Delete(kWriter, NumberedKey(0), Level::kQuorum));
  world.Run(1'000);
  world.node(kWriter).Crash();
  world.node(kWriter).Start();
  world.node(kLagging).Start();
}

int KeysThatDiffer(World& world, int count = 20) {
  int differing = 0;
  for (int i = 0; i < count; ++i) differing += world.Agree(kWriter, NumberedKey(i)) ? 0 : 1;
  return differing;
}

eventual::RepairProgress Repair(World& world, NodeId id) {
  eventual::Driver& driver = world.node(id).driver();
  EXPECT_TRUE(driver.StartRepair(kKeyspace));
  EXPECT_TRUE(world.RunUntil([&] { return driver.status().keyspaces.front().repair.finished(); }));
  return driver.status().keyspaces.front().repair;
}

TEST(EventualRepair, WithoutAnyPathReplicasStayApartUntilAPassIsStarted) {
  World world(WithPaths(false, false, false));
  Diverge(world);
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(world.Get(kWriter, NumberedKey(i), Level::kAll));
  world.Run(5'000);
  EXPECT_EQ(KeysThatDiffer(world), 20);
  const eventual::RepairProgress progress = Repair(world, kWriter);
  EXPECT_EQ(progress.done, 16U);
  EXPECT_EQ(progress.records_sent, 20U);
  EXPECT_EQ(KeysThatDiffer(world), 0);
  world.node(kLagging).Crash();
  EXPECT_EQ(Repair(world, kWriter).failed, 8U);
}

TEST(EventualRepair, HintsAloneConverge) {
  World world(WithPaths(true, false, false));
  Diverge(world);
  EXPECT_EQ(world.node(kWriter).driver().status().hints.at(kLagging), 20U);
  world.Run(1'500);
  EXPECT_EQ(KeysThatDiffer(world), 0);
  EXPECT_EQ(world.Totals().hints, 0U);
}

TEST(EventualRepair, ReadRepairAloneConverges) {
  World world(WithPaths(false, true, false));
  Diverge(world);
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(world.Get(i % 2 == 0 ? kWriter : kLagging, NumberedKey(i), Level::kQuorum));
  }
  world.Run(100);
  EXPECT_EQ(KeysThatDiffer(world), 0);
}

TEST(EventualRepair, AntiEntropyAloneConverges) {
  World world(WithPaths(false, false, true));
  Diverge(world);
  const int64_t returned_ms = world.node(kLagging).WallNanos() / 1'000'000;
  world.Run(2'000);
  EXPECT_EQ(KeysThatDiffer(world), 0);
  EXPECT_GE(world.node(kLagging).driver().status().keyspaces.front().agreed_at_ms, returned_ms);
  world.Run(5'000);
  const state::Record record = world.Get(kLagging, NumberedKey(1), Level::kOne).value();
  EXPECT_GE(record.versions->settled, record.version);
}

TEST(EventualRepair, ARoundThatOutlastsItsIntervalStillReachesEverySlot) {
  Settings setup = WithPaths(false, false, true);
  setup.ring_size = 100;
  setup.options.anti_entropy_interval_ms = 1;
  World world(setup);
  world.Run(400);
  EXPECT_GT(world.node(kWriter).driver().status().keyspaces.front().agreed_at_ms, 0);
}

TEST(EventualRepair, HintsAreBoundedAndListedByKey) {
  Settings setup = WithPaths(true, false, true);
  setup.options.hint_bytes_max = 100;
  World world(setup);
  world.node(kLagging).Crash();
  world.Run(101);
  PutMany(world, 20, "v", Level::kQuorum);
  const eventual::DriverStatus status = world.node(kWriter).driver().status();
  EXPECT_EQ(status.hints.at(kLagging), 4U);
  EXPECT_GE(status.counters.hints_dropped, 16U);
  for (const eventual::ReplicaVersion& version : world.Inspect(kWriter, NumberedKey(0))) {
    EXPECT_EQ(version.answered, version.node != kLagging);
    EXPECT_EQ(version.hints_for.size(), version.node == kWriter ? 1U : 0U);
  }
  world.node(kLagging).Start();
  world.Run(2'000);
  EXPECT_EQ(KeysThatDiffer(world), 0);
}

// The density of 100 differing keys among a million, in one slot of ten times the usual size.
TEST(EventualRepair, OneKeyInTenThousandCostsUnderOnePercentOfTheData) {
  Settings setup = WithPaths(false, false, false);
  setup.nodes = setup.replicas = setup.ring_size = 2;
  World world(setup);
  PutMany(world, 10'000, Bytes(256, 'v'), Level::kAll);
  world.Isolate(kWriter);
  ASSERT_TRUE(world.Put(kWriter, NumberedKey(5'000), Bytes(256, 'w'), Level::kOne));
  world.Run(1'000);
  world.Heal();
  const uint64_t before = world.bytes_sent();
  Repair(world, NodeId(2));
  EXPECT_EQ(Repair(world, kWriter).records_sent, 1U);
  EXPECT_LT(world.bytes_sent() - before, 10'000U * 256 / 100);
  EXPECT_TRUE(world.Agree(kWriter, NumberedKey(5'000)));
}

TEST(EventualRepair, MovesAloneBringEachKeyToExactlyItsReplicas) {
  World world(WithPaths(false, false, false));
  PutMany(world, 60, "v", Level::kAll);
  const auto expect_copies = [&world](uint64_t copies) {
    ASSERT_TRUE(world.RunUntil([&world] { return world.IsSettled(); }));
    EXPECT_EQ(world.Totals().records, 60 * copies);
    EXPECT_EQ(KeysThatDiffer(world, 60), 0);
  };
  world.Join();
  world.Join();
  expect_copies(3);
  for (const uint32_t replicas : {5, 1, 2}) {
    world.EditMap(
        [=](placement::ClusterMap& map) { map.keyspaces[0].options.replicas = replicas; });
    expect_copies(replicas);
  }
  world.EditMap([](placement::ClusterMap& map) {
    EXPECT_TRUE(placement::BeginRemoval(map, kLagging, placement::Force::kNo));
  });
  expect_copies(2);
  EXPECT_EQ(world.Members().size(), 4U);
}

TEST(EventualRepair, ADroppedKeyspaceLeavesNoRows) {
  World world({});
  world.node(kLagging).Crash();
  PutMany(world, 50, "v", Level::kQuorum);
  world.Run(500);
  world.EditMap([](placement::ClusterMap& map) {
    map.keyspaces.clear();
    placement::PlaceEventualKeyspaces(map);
  });
  world.Run(500);
  EXPECT_EQ(world.Get(kWriter, "k", Level::kOne).error().code, ErrorCode::kNotFound);
  const auto view = world.node(kWriter).store().NewView();
  const auto cursor = view.value()->NewCursor();
  for (cursor->Seek("", {}); cursor->Valid(); cursor->Next()) {
    const bool is_mark_of_a_peer = cursor->key().starts_with('w') || cursor->key().starts_with('c');
    EXPECT_TRUE(cursor->key() == eventual::kMetaRow || is_mark_of_a_peer) << Escaped(cursor->key());
  }
}

// Flips a bit of a record in the store of a node that is down.
void Rot(World& world, NodeId id, const Bytes& key) {
  store::Store& store = world.node(id).store();
  ASSERT_TRUE(store.Flush());
  world.node(id).Crash();
  const SlotId slot = placement::SlotOf(world.map().keyspaces[0], key, world.map().ring_size);
  const Bytes row = eventual::RowKey({kKeyspace, slot}, eventual::RowKind::kRecord, key);
  const uint64_t applied = store.applied();
  const auto txn = store.Begin();
  Bytes rotten(txn.value()->Get(row).value().value());
  rotten.back() ^= 1;
  (*txn)->Put(row, rotten);
  (*txn)->Commit(applied + 1);
  ASSERT_TRUE(store.Flush());
}

TEST(EventualRepair, ADamagedRecordIsReplacedFromAnotherReplica) {
  World world({});
  ASSERT_TRUE(world.Put(kWriter, "k", "value", Level::kAll));
  Rot(world, kLagging, "k");
  world.node(kLagging).Start();
  EXPECT_FALSE(world.node(kLagging).driver().TryGet({kKeyspace, Level::kOne}, "k"));
  EXPECT_EQ(world.Get(kLagging, "k", Level::kOne).value().value, "value");
  world.Run(2'000);
  EXPECT_TRUE(world.IsSettled());
  EXPECT_TRUE(world.Agree(kWriter, "k"));
}

TEST(EventualRepair, TheOnlyCopyOfADamagedRecordFailsUntilItIsWritten) {
  World world({.nodes = 1, .replicas = 1});
  ASSERT_TRUE(world.Put(kWriter, "k", "value", Level::kAll));
  Rot(world, kWriter, "k");
  world.node(kWriter).Start();
  EXPECT_EQ(world.Get(kWriter, "k", Level::kOne).error().code, ErrorCode::kCorrupt);
  ASSERT_TRUE(world.Put(kWriter, "k", "again", Level::kOne));
  EXPECT_EQ(world.Get(kWriter, "k", Level::kOne).value().value, "again");
}

void PurgeKey(World& world, NodeId via, const Bytes& key) {
  ASSERT_TRUE(world.Delete(via, key, Level::kAll));
  ASSERT_TRUE(world.RunUntil([&world] { return world.Totals().records == 0; }));
}

TEST(EventualRepair, AReadOfAllReplicasReportsAPurgedTombstoneAsSettled) {
  for (const auto conflict : {placement::Conflict::kLww, placement::Conflict::kSiblings}) {
    World world({.conflict = conflict});
    ASSERT_TRUE(world.Put(kWriter, "k", "value", Level::kAll));
    const uint64_t stamp = world.Delete(kWriter, "k", Level::kAll).value().stamp;
    ASSERT_TRUE(world.RunUntil([&world] { return world.Totals().records == 0; }));
    EXPECT_GE(world.Get(kWriter, "k", Level::kAll).value().versions->settled, stamp);
  }
}

TEST(EventualRepair, AnOldCopyOfAStoreStopsBeforeItSpreadsDeletedKeys) {
  for (const auto conflict : {placement::Conflict::kLww, placement::Conflict::kSiblings}) {
    for (const size_t index : {0, 2}) {  // the replica that purges, and another
      World world({.conflict = conflict});
      const NodeId witness = world.ReplicasOf("k")[1];
      const NodeId old = world.ReplicasOf("k")[index];
      if (index != 0) PurgeKey(world, witness, "k");  // so that the copy is not of generation 0
      ASSERT_TRUE(world.Put(witness, "k", "v", Level::kAll));
      const StoreCopy copy = world.node(old).CopyStore();
      PurgeKey(world, witness, "k");

      std::string failure;
      world.on_failure = [&failure](const Error& error) { failure = error.message; };
      world.node(old).StartFrom(copy);
      const Result<state::Record> early = world.Get(witness, "k", Level::kAll);
      EXPECT_TRUE(!early || early->versions->deleted);
      world.Run(3'000);
      EXPECT_NE(failure.find("older copy"), std::string::npos) << failure;
      for (const NodeId id : world.Members()) EXPECT_EQ(world.node(id).is_up(), id != old);
      EXPECT_EQ(world.Totals().records, 0U);
    }
  }
}

TEST(EventualRepair, AWipedNodeThatWritesBeforeItHearsOfAPurgeIsNoOldCopy) {
  World world({});
  PurgeKey(world, kWriter, "k");
  world.Isolate(kLagging);
  world.Wipe(kLagging);
  world.node(kLagging).clock_offset_ms = -60'000;
  ASSERT_TRUE(world.Put(kLagging, "k", "v", Level::kOne));
  world.node(kLagging).clock_offset_ms = 0;
  world.Heal();
  world.Run(3'000);
  EXPECT_EQ(world.Totals().records, 3U);
}

TEST(EventualRepair, ADamagedLogMakesTheNodeRefill) {
  World world(WithPaths(false, false, true));
  Node& node = world.node(kLagging);
  node.flushes = false;
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(world.Put(kWriter, NumberedKey(i), Bytes(1'000, 'v'), Level::kAll));
  }
  node.Crash();
  const std::vector<std::string> files = node.disk().List().value();
  node.disk().Damage(*std::ranges::min_element(files), 12'000, 0xff);
  node.Start();
  EXPECT_EQ(world.Totals().slots_filling, 8U);
  world.Run(2'000);
  node.Crash();
  node.Start();
  EXPECT_EQ(world.Totals().slots_filling, 0U);
  EXPECT_EQ(KeysThatDiffer(world), 0);
}

}  // namespace
}  // namespace metaring::sim::eventual_world
