// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/placement/keyspace_history.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr NodeId kHistoryNode{1};

void KeepHistory(World& world, uint32_t versions, int64_t for_ms = 0) {
  world.EditMap([&](placement::ClusterMap& map) {
    EXPECT_TRUE(placement::AlterHistory(map, "data", {versions, for_ms}));
  });
  world.Run(100);
}

// The values, with "-" for a delete, or the name of the error.
std::string HistoryVia(World& world, NodeId via, Level level,
                       std::optional<uint64_t> at = std::nullopt) {
  std::optional<Result<state::HistoryPage>> page;
  world.node(via).driver().History(
      {kKeyspace, level}, {.key = "key", .at_version = at},
      [&page](Result<state::HistoryPage> answer) { page = std::move(answer); });
  world.node(via).Wake();
  EXPECT_TRUE(world.RunUntil([&page] { return page.has_value(); }));
  if (!*page) return std::string(ErrorCodeName(page->error().code));
  std::string text;
  for (const state::KeyVersion& each : (*page)->versions) {
    text += (each.kind == state::ChangeKind::kPut ? each.value : "-") + " ";
  }
  return text;
}

TEST(EventualHistory, ReplicasAgreeOnTheHighestStampsAfterPartitionsAWipeAndAMove) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    SCOPED_TRACE(seed);
    World world({.seed = seed});
    KeepHistory(world, 6);
    std::map<uint64_t, std::string, std::greater<>> written;
    for (int round = 0; round < 4; ++round) {
      world.Isolate(NodeId(1 + world.random().Below(3)));
      world.Run(200);
      for (int i = 0; i < 4; ++i) {
        const NodeId via(1 + world.random().Below(3));
        const Bytes value = world.random().OneIn(4) ? "-" : fmt::format("{}.{}", round, i);
        const auto done = value == "-" ? world.Delete(via, "key", Level::kOne)
                                       : world.Put(via, "key", value, Level::kOne);
        ASSERT_TRUE(done);
        written[done->stamp] = value;
        world.Run(2);
      }
      world.Heal();
      world.Run(200);
    }
    std::string expected;
    for (auto each = written.begin(); each != std::next(written.begin(), 6); ++each)
      expected += each->second + " ";
    ASSERT_TRUE(world.RunUntil([&] { return world.Totals().hints == 0; }));
    world.Wipe(NodeId(2));
    ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled(); }));
    world.Join();
    ASSERT_TRUE(world.RunUntil([&] { return world.IsSettled(); }));
    for (const NodeId node : world.ReplicasOf("key")) {
      EXPECT_EQ(HistoryVia(world, node, Level::kOne), expected);
    }
    EXPECT_TRUE(world.Agree(kHistoryNode, "key"));
    EXPECT_EQ(HistoryVia(world, kHistoryNode, Level::kAll, written.rbegin()->first), "trimmed");
  }
}

TEST(EventualHistory, AGetReturnsOneValue) {
  World world({});
  KeepHistory(world, 3);
  for (const char* value : {"1", "2"})
    ASSERT_TRUE(world.Put(kHistoryNode, "key", value, Level::kAll));
  for (const Level level : {Level::kOne, Level::kAll}) {
    EXPECT_EQ(ValuesOf(*world.Get(kHistoryNode, "key", level)), std::vector<Bytes>{"2"});
  }
}

TEST(EventualHistory, ATombstoneIsPurgedOnlyWhenItsHistoryHasAged) {
  World world({});
  KeepHistory(world, 3);
  ASSERT_TRUE(world.Put(kHistoryNode, "key", "1", Level::kAll));
  ASSERT_TRUE(world.Delete(kHistoryNode, "key", Level::kAll));
  world.Run(20'000);
  EXPECT_EQ(HistoryVia(world, kHistoryNode, Level::kAll), "- 1 ");
  KeepHistory(world, 3, 40'000);
  world.Run(10'000);
  EXPECT_EQ(HistoryVia(world, kHistoryNode, Level::kAll), "- 1 ");
  ASSERT_TRUE(world.RunUntil([&] { return world.Totals().records == 0; }));
  EXPECT_EQ(HistoryVia(world, kHistoryNode, Level::kAll), "");
}

void SetRestoring(World& world, bool is_restoring) {
  world.EditMap([&](placement::ClusterMap& map) {
    map.keyspaces.front().options.filled_from = is_restoring ? 1 : 0;
  });
  world.Run(100);
}

Result<size_t> ImportOldest(World& world, NodeId via, const Bytes& key, Level level = Level::kAll) {
  std::optional<Result<size_t>> imported;
  world.node(via).driver().ImportVersions(
      {kKeyspace, level}, {{.key = key, .version = 1, .value = "old"}},
      [&imported](Result<size_t> answer) { imported = std::move(answer); });
  world.node(via).Wake();
  EXPECT_TRUE(world.RunUntil([&imported] { return imported.has_value(); }));
  return imported.value();
}

TEST(EventualImport, ADeleteOutlastsTheRestoreAndItsLateImports) {
  World world({.nodes = 4});  // one of them forwards
  SetRestoring(world, true);
  ASSERT_TRUE(world.Delete(kHistoryNode, "deleted", Level::kAll));
  world.Run(60'000);
  for (const NodeId via : world.Members()) {
    for (const char* key : {"deleted", "kept"}) ASSERT_TRUE(ImportOldest(world, via, key));
  }
  SetRestoring(world, false);
  ASSERT_TRUE(world.RunUntil([&] { return world.Totals().records == 3; }));
  EXPECT_FALSE(ImportOldest(world, kHistoryNode, "deleted"));
  EXPECT_TRUE(ValuesOf(world.Get(kHistoryNode, "deleted", Level::kAll).value()).empty());
  EXPECT_EQ(world.Get(kHistoryNode, "kept", Level::kAll).value().value, "old");
}

// A session would take the absence of the key for a later delete.
TEST(EventualImport, AReplicaThatMissedAnImportDoesNotCallItsStampSettled) {
  constexpr NodeId kBehind{3};
  World world({});
  const auto settled = [&] {
    return world.Get(kBehind, "key", Level::kOne).value().versions->settled;
  };
  SetRestoring(world, true);
  world.Run(60'000);
  world.Isolate(kBehind);
  ASSERT_TRUE(ImportOldest(world, kHistoryNode, "key", Level::kQuorum));
  EXPECT_EQ(settled(), 0U);
  SetRestoring(world, false);
  world.Run(60'000);
  EXPECT_EQ(settled(), 0U);
  world.Heal();
  world.Run(60'000);
  EXPECT_GT(settled(), 0U);
}

TEST(EventualImport, ARestoreFromBeforeTheUpgradeCannotUndoAPurgedDelete) {
  World world({.version = placement::kClusterVersion2});
  SetRestoring(world, true);
  EXPECT_FALSE(ImportOldest(world, kHistoryNode, "key"));
  ASSERT_TRUE(world.Delete(kHistoryNode, "key", Level::kAll));
  world.Run(60'000);
  world.EditMap([](placement::ClusterMap& map) { map.version = placement::kClusterVersion3; });
  world.Run(100);
  const Result<size_t> imported = ImportOldest(world, kHistoryNode, "key");
  ASSERT_FALSE(imported);
  EXPECT_NE(imported.error().message.find("purged deletes"), std::string::npos);
}

size_t StoredBytes(World& world) {
  size_t bytes = 0;
  for (const NodeId id : world.Members()) {
    const auto view = world.node(id).store().NewView();
    const auto cursor = view.value()->NewCursor();
    for (cursor->Seek("", {}); cursor->Valid(); cursor->Next()) bytes += cursor->value().size();
  }
  return bytes;
}

TEST(EventualHistory, ALowerLimitFreesSpaceOnAFullClusterWithoutAWrite) {
  constexpr size_t kVersionBytes = 10'000;
  World world({});
  KeepHistory(world, 10);
  for (char letter = 'a'; letter < 'k'; ++letter) {
    ASSERT_TRUE(world.Put(kHistoryNode, "key", Bytes(kVersionBytes, letter), Level::kAll));
  }
  for (const NodeId id : world.Members()) world.node(id).SetFull(true);
  const auto versions_stored = [&world] { return StoredBytes(world) / kVersionBytes; };
  ASSERT_EQ(versions_stored(), 3U * 10);

  world.node(NodeId(3)).Crash();  // it learns of the change only after a restart
  KeepHistory(world, 4);
  world.node(NodeId(3)).Start();
  world.Run(1'000);
  EXPECT_EQ(versions_stored(), 3U * 4);
  KeepHistory(world, 4, 5'000);
  EXPECT_EQ(versions_stored(), 3U * 4);
  world.Run(10'000);
  EXPECT_EQ(versions_stored(), 3U);
  EXPECT_TRUE(world.Agree(kHistoryNode, "key"));
  EXPECT_EQ(world.Get(kHistoryNode, "key", Level::kAll).value().value.front(), 'j');
}

}  // namespace
}  // namespace metaring::sim::eventual_world
