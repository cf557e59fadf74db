// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/replicated_kv.h"

#include <gtest/gtest.h>

#include <set>

#include "kvnode/cluster/groups.h"
#include "kvnode/fiber/fiber.h"
#include "tests/unit/server/alone_replicas.h"

namespace metaring::server {
namespace {

using placement::Placement;
using state::Op;

constexpr uint32_t kRingSize = 8;

class ReplicatedKvTest : public testing::Test {
 protected:
  ReplicatedKv Of(Placement placement, uint32_t id = 5) {
    return {replicas_.parts(), AloneReplicas::KeyspaceOf("ks", id, placement)};
  }
  static uint64_t Put(const ReplicatedKv& kv, const Bytes& key, const Bytes& value) {
    const auto version = kv.Put(key, {value, state::Codec::kNone}, std::nullopt);
    EXPECT_TRUE(version) << version.error().message;
    return version.value_or(0);
  }
  static state::Transaction PutsOf(const std::vector<Bytes>& keys) {
    state::Transaction transaction;
    for (const Bytes& key : keys) transaction.then_ops.emplace_back().key = key;
    return transaction;
  }
  static std::vector<Bytes> KeysOf(const state::ScanPage& page) {
    std::vector<Bytes> keys;
    for (const state::ScanItem& item : page.items) keys.push_back(item.key);
    return keys;
  }

  AloneReplicas replicas_{kRingSize};
};

TEST_F(ReplicatedKvTest, KeysAreSpreadOverSlotsAndReadBack) {
  const ReplicatedKv kv = Of(Placement::kKey);
  std::set<SlotId> slots;
  std::vector<Bytes> keys;
  for (int i = 0; i < 50; ++i) {
    keys.push_back("k" + std::to_string(i));
    EXPECT_GT(Put(kv, keys.back(), "v" + std::to_string(i)), 0U);
    slots.insert(*kv.SlotOf(keys.back()));
  }
  EXPECT_EQ(slots.size(), kRingSize);
  const auto one = kv.TryGet("k7", ReadMode::kReadIndex);
  ASSERT_TRUE(one && *one && **one);
  EXPECT_EQ((**one)->value, "v7");
  keys.push_back("missing");
  const auto all = kv.MultiGet(keys, ReadMode::kLease);
  ASSERT_TRUE(all);
  for (size_t i = 0; i < 50; ++i) EXPECT_EQ((*all)[i]->value, "v" + std::to_string(i));
  EXPECT_FALSE(all->back());
  EXPECT_TRUE(*kv.Delete("k7", std::nullopt));
  EXPECT_FALSE(*kv.Delete("k7", std::nullopt));
  EXPECT_FALSE(*kv.Get("k7", ReadMode::kStale));
}

TEST_F(ReplicatedKvTest, ScansMergeSlotsInTheOrderOfKeys) {
  const ReplicatedKv kv = Of(Placement::kKey);
  std::set<Bytes> keys;
  for (int i = 0; i < 100; ++i) keys.insert("k" + std::to_string(i));
  for (const Bytes& key : keys) Put(kv, key, key);
  state::ScanRequest request;
  request.limit = 7;
  std::vector<Bytes> seen;
  do {
    const auto page = kv.Scan(request, std::nullopt, ReadMode::kReadIndex);
    ASSERT_TRUE(page) << page.error().message;
    ASSERT_LE(page->items.size(), 7U);
    for (const Bytes& key : KeysOf(*page)) seen.push_back(key);
    request.cursor = page->cursor;
  } while (!request.cursor.empty());
  EXPECT_EQ(seen, std::vector<Bytes>(keys.begin(), keys.end()));
}

TEST_F(ReplicatedKvTest, AScanOfSomeSlotsHasTheirKeysAlone) {
  const ReplicatedKv kv = Of(Placement::kKey);
  for (int i = 0; i < 40; ++i) Put(kv, "k" + std::to_string(i), "v");
  const std::vector<SlotId> some{SlotId(1), SlotId(6)};
  const auto page = kv.Scan({}, some, ReadMode::kReadIndex);
  ASSERT_TRUE(page);
  EXPECT_FALSE(page->items.empty());
  for (const Bytes& key : KeysOf(*page)) {
    EXPECT_TRUE(*kv.SlotOf(key) == some[0] || *kv.SlotOf(key) == some[1]) << key;
  }
  EXPECT_TRUE(kv.Scan({}, std::vector<SlotId>(), ReadMode::kReadIndex)->items.empty());
}

TEST_F(ReplicatedKvTest, AScanOfASlotOutsideTheRingIsRefused) {
  const std::vector<SlotId> slots{SlotId(1), SlotId(kRingSize)};
  const auto page = Of(Placement::kKey).Scan({}, slots, ReadMode::kReadIndex);
  ASSERT_FALSE(page);
  EXPECT_EQ(page.error().code, ErrorCode::kInvalidArgument);
}

TEST_F(ReplicatedKvTest, ATransactionHasItsKeysAnywhere) {
  const ReplicatedKv by_key = Of(Placement::kKey);
  const auto several = by_key.Transact(PutsOf({"a", "b", "c", "d"}));
  ASSERT_TRUE(several) << several.error().message;
  EXPECT_TRUE(several->succeeded);
  EXPECT_EQ(by_key.Scan({}, std::nullopt, ReadMode::kReadIndex)->items.size(), 4U);
  EXPECT_TRUE(by_key.Transact(PutsOf({"a", "a"})));
  const ReplicatedKv by_parent = Of(Placement::kParent, 6);
  EXPECT_TRUE(by_parent.Transact(PutsOf({"/d/a", "/d/b", "/d/c"})));
  const ReplicatedKv whole = Of(Placement::kWhole, 7);
  EXPECT_TRUE(whole.Transact(PutsOf({"a", "b", "c", "/d/e/f", ""})));
  EXPECT_EQ(whole.Scan({}, std::nullopt, ReadMode::kReadIndex)->items.size(), 5U);
}

TEST_F(ReplicatedKvTest, TheFirstFailedCompareIsNamedAlthoughItsKeyIsStillLocked) {
  const ReplicatedKv kv = Of(Placement::kParent);
  const SlotId locked = *kv.SlotOf("/a/");
  Bytes directory = "/b/";
  while (*kv.SlotOf(directory) == locked) ++directory[1];
  const SlotId other = *kv.SlotOf(directory);
  const TransactionGround ground{cluster::ClassIdOf(1, placement::WriteAck::kMajority),
                                 KeyspaceId(5)};
  const auto apply = [&](SlotId slot, const auto& step) {
    return replicas_.parts().steps.DoOne(CommandOf(ground, slot, 0, step)).value().succeeded;
  };
  // A transaction has committed the key, but has not released its lock yet.
  state::Decide decide;
  decide.id = {1, 1};
  decide.others = {locked};
  Put(kv, "/a/leader", "");
  Put(kv, directory + "leader", "");
  ASSERT_TRUE(apply(locked, state::Prepare{decide.id, other, PutsOf({"/a/key"})}));
  ASSERT_TRUE(apply(other, decide));

  state::Transaction transaction = PutsOf({"/a/written"});
  transaction.compares.resize(2);
  transaction.compares[0].kind = state::Compare::Kind::kAbsent;
  transaction.compares[0].key = "/a/key";
  transaction.compares[1].kind = state::Compare::Kind::kExists;
  transaction.compares[1].key = directory + "missing";
  state::TransactReply reply = kv.Transact(transaction).value();
  EXPECT_FALSE(reply.succeeded);
  EXPECT_EQ(reply.failed_compare, 0U);

  transaction.compares[0].kind = state::Compare::Kind::kExists;
  reply = kv.Transact(transaction).value();
  EXPECT_FALSE(reply.succeeded);
  EXPECT_EQ(reply.failed_compare, 1U);
  EXPECT_FALSE(kv.Get("/a/written", ReadMode::kReadIndex).value());
}

TEST_F(ReplicatedKvTest, ARangeIsComparedWhereItsKeysAreTogether) {
  state::Transaction transaction = PutsOf({"/d/a"});
  state::Compare& range = transaction.compares.emplace_back();
  range.kind = state::Compare::Kind::kRangeEmpty;
  range.key = "/d/";
  const auto refused = Of(Placement::kKey).Transact(transaction);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnsupported);
  const ReplicatedKv by_parent = Of(Placement::kParent, 6);
  EXPECT_TRUE(by_parent.Transact(transaction)->succeeded);
  EXPECT_FALSE(by_parent.Transact(transaction)->succeeded);
  for (const char* end : {"/d/b", "/d0"}) {
    range.end = end;
    EXPECT_FALSE(by_parent.Transact(transaction).value().succeeded);
  }
  range.key = "/a/";
  EXPECT_FALSE(by_parent.Transact(transaction));
}

TEST_F(ReplicatedKvTest, WhoDoesNotLeadSaysSo) {
  // The class of three replicas has no groups here.
  placement::KeyspaceInfo info = AloneReplicas::KeyspaceOf("ks", 9, Placement::kKey);
  info.options.replicas = 3;
  const ReplicatedKv kv(replicas_.parts(), info);
  const auto put = kv.Put("k", {"v", state::Codec::kNone}, std::nullopt);
  ASSERT_FALSE(put);
  EXPECT_EQ(put.error().code, ErrorCode::kUnavailable);
  EXPECT_EQ(put.error().ask, "");
  EXPECT_EQ(kv.Get("k", ReadMode::kReadIndex).error().code, ErrorCode::kUnavailable);
  EXPECT_EQ(kv.Get("k", ReadMode::kStale).error().code, ErrorCode::kUnavailable);
}

TEST_F(ReplicatedKvTest, AReadThatOverlapsADropDoesNotReportMissingKeys) {
  const ReplicatedKv dropped = Of(Placement::kKey, 4);  // the map has used this id, and lacks it
  EXPECT_FALSE(dropped.Get("k", ReadMode::kLease));
  EXPECT_FALSE(dropped.MultiGet(std::vector<Bytes>{"k"}, ReadMode::kStale));
  EXPECT_FALSE(dropped.Scan({}, std::nullopt, ReadMode::kReadIndex));
}

TEST_F(ReplicatedKvTest, AStaleReadIsRepeatedIfASnapshotWasInstalledMeanwhile) {
  const ReplicatedKv kv = Of(Placement::kKey);
  Put(kv, "k", "v");
  const GroupId group = kv.GroupOf(*kv.SlotOf("k"));
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): the test acts as the engine
  auto& table = const_cast<strong::ReadTable&>(replicas_.loop().reads());
  int attempts = 0;
  const auto body = [&](const store::View& /*view*/) -> Result<int> {
    if (++attempts > 2) return attempts;
    const raft::LogIndex applied = table.Applied(group);
    table.Close(group);
    table.PublishApplied(group, applied);
    return 0;
  };
  const GroupReads& reads = replicas_.parts().reads;
  EXPECT_FALSE(reads.Try<int>(group, ReadMode::kStale, body).has_value());
  EXPECT_EQ(reads.Read<int>(std::span(&group, 1), ReadMode::kStale, body).value_or(0), 3);
}

TEST_F(ReplicatedKvTest, DroppedKeyspacesAreErasedAndNoOther) {
  const ReplicatedKv kept = Of(Placement::kKey, 5);
  const ReplicatedKv gone = Of(Placement::kKey, 6);
  for (int i = 0; i < 20; ++i) {
    Put(kept, "k" + std::to_string(i), "v");
    Put(gone, "k" + std::to_string(i), Bytes(1000, 'x'));
  }
  fiber::Baton ended;
  bool all = false;
  replicas_.loop().Post([&](strong::Engine& engine) {
    all = engine.EraseKeyspaces([](KeyspaceId id) { return id == KeyspaceId(6); }).value();
    ended.Post();
  });
  ended.Wait();
  EXPECT_TRUE(all);
  EXPECT_TRUE(gone.Scan({}, std::nullopt, ReadMode::kReadIndex)->items.empty());
  EXPECT_EQ(kept.Scan({}, std::nullopt, ReadMode::kReadIndex)->items.size(), 20U);
}

}  // namespace
}  // namespace metaring::server
