// SPDX-License-Identifier: Apache-2.0
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>

#include "kvnode/placement/node_changes.h"
#include "kvnode/quorum/record.h"
#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

constexpr NodeId kFirst{1};
constexpr NodeId kSecond{2};
constexpr NodeId kThird{3};

template <typename T>
std::string Outcome(const Result<T>& result) {
  if (result) return "ok";
  return fmt::format("{}: {}", ErrorCodeName(result.error().code), result.error().message);
}

template <typename T>
std::string_view CodeOf(const Result<T>& result) {
  return result ? "ok" : ErrorCodeName(result.error().code);
}

TEST(EventualRequests, AnyNodeCoordinatesAtEveryLevel) {
  World world({.nodes = 5});
  for (const Level level : {Level::kOne, Level::kQuorum, Level::kAll}) {
    for (const NodeId via : world.Members()) {
      const Bytes value = fmt::format("{}", world.now_ms());
      const auto written = world.Put(via, "", value, level);
      ASSERT_EQ(Outcome(written), "ok");
      world.Run(20);
      const state::Record record = world.Get(via, "", level).value();
      EXPECT_EQ(record.value, value);
      EXPECT_EQ(record.version, written->stamp);
    }
  }
  ASSERT_TRUE(world.Put(kFirst, "empty", "", Level::kAll));
  EXPECT_TRUE(world.Delete(kFirst, "", Level::kAll).value().existed);
  EXPECT_FALSE(world.Delete(kSecond, "", Level::kAll).value().existed);
  const auto records = world.MultiGet(kThird, {"", "empty", "never", "empty"}, Level::kQuorum);
  ASSERT_EQ(records.value().size(), 4U);
  EXPECT_TRUE((*records)[0].versions->deleted);
  EXPECT_EQ(ValuesOf((*records)[1]), std::vector<Bytes>{""});
  EXPECT_EQ((*records)[2].version, 0U);
  EXPECT_EQ((*records)[3].version, (*records)[1].version);
}

TEST(EventualRequests, AnUnmetLevelFailsAtOnceAndSaysWhetherTheWriteWasApplied) {
  World world({});
  world.node(kSecond).Crash();
  world.node(kThird).Crash();
  const int64_t start = world.now_ms();
  EXPECT_EQ(Outcome(world.Put(kFirst, "a", "v", Level::kQuorum)),
            "unknown_outcome: needed 2, alive 1");
  EXPECT_EQ(Outcome(world.Put(kFirst, "b", "v", Level::kAll)), "unavailable: needed 3, alive 1");
  EXPECT_EQ(Outcome(world.Get(kFirst, "a", Level::kQuorum)), "unavailable: needed 2, alive 1");
  EXPECT_LT(world.now_ms() - start, 150);
  EXPECT_TRUE(world.Get(kFirst, "b", Level::kOne).value().versions->deleted);

  world.node(kFirst).Crash();
  world.node(kFirst).Start();
  ASSERT_TRUE(world.Put(kFirst, "b", "alone", Level::kOne));
  EXPECT_EQ(world.Get(kFirst, "b", Level::kOne).value().value, "alone");
  EXPECT_EQ(world.node(kFirst).driver().TryGet({kKeyspace, Level::kOne}, "b").value().value,
            "alone");
  EXPECT_FALSE(world.node(kFirst).driver().TryGet({kKeyspace, Level::kQuorum}, "b"));
}

TEST(EventualRequests, ASlowReplicaDelaysNoQuorum) {
  World world({});
  world.route = [](NodeId, NodeId to) { return to == kSecond ? 10'000 : 2; };
  const int64_t start = world.now_ms();
  ASSERT_TRUE(world.Put(kFirst, "k", "v", Level::kQuorum));
  ASSERT_TRUE(world.Get(kFirst, "k", Level::kQuorum));
  ASSERT_TRUE(world.Scan(kFirst, {}, Level::kQuorum));
  EXPECT_LT(world.now_ms() - start, 30);
  EXPECT_EQ(Outcome(world.Get(kFirst, "k", Level::kAll)),
            "unavailable: needed 3, alive 2; the other replicas did not answer in time");
}

TEST(EventualRequests, ScansMergeReplicasAndSkipTombstones) {
  Settings setup{.nodes = 4};
  setup.options.hinted_handoff = setup.options.anti_entropy = false;
  setup.options.tombstone_age_min_ms = 1'000'000;
  World world(setup);
  std::map<Bytes, Bytes> model;
  for (int i = 0; i < 150; ++i) {
    world.Heal();
    world.Isolate(NodeId(2 + world.random().Below(3)));
    world.Run(101);
    const Bytes key = fmt::format("{}/{}", world.random().Below(3), world.random().Below(20));
    if (world.random().OneIn(2)) {
      model.erase(key);
      ASSERT_TRUE(world.Delete(kFirst, key, Level::kQuorum));
    } else {
      ASSERT_TRUE(world.Put(kFirst, key, model[key] = fmt::format("{}", i), Level::kQuorum));
    }
  }
  for (const size_t limit : {1, 3, 1000}) {
    state::ScanRequest request;
    request.begin = "1/";
    request.limit = limit;
    std::vector<std::pair<Bytes, Bytes>> scanned;
    do {
      const state::ScanPage page = world.Scan(kFirst, request, Level::kQuorum).value();
      EXPECT_LE(page.items.size(), limit);
      EXPECT_TRUE(!page.items.empty() || page.cursor.empty());
      for (const auto& item : page.items) scanned.emplace_back(item.key, item.record.value);
      request.cursor = page.cursor;
    } while (!request.cursor.empty());
    EXPECT_EQ(scanned, decltype(scanned)(model.lower_bound("1/"), model.lower_bound("2/")));
  }
}

TEST(EventualRequests, TheLargestKeyAndValueReplicateAndSurviveACrash) {
  World world({.nodes = 3, .replicas = 2});
  const Bytes key(state::kKeyBytesMax, 'k');
  Bytes value(state::kValueBytesMax, 'v');
  value.back() = 'w';
  const std::vector<NodeId> replicas = world.ReplicasOf(key);
  const NodeId outsider(6 - replicas[0].value() - replicas[1].value());
  world.node(replicas[1]).flushes = false;
  ASSERT_EQ(Outcome(world.Put(outsider, key, value, Level::kAll)), "ok");
  world.node(replicas[1]).Crash();
  world.node(replicas[1]).Start();
  EXPECT_TRUE(world.Get(replicas[1], key, Level::kOne).value().value == value);
  EXPECT_EQ(CodeOf(world.MultiGet(replicas[1], {key, key}, Level::kOne)), "too_big");
  EXPECT_EQ(CodeOf(world.Put(outsider, key + "k", "", Level::kOne)), "invalid_argument");
  EXPECT_EQ(CodeOf(world.Put(outsider, "k", value + "v", Level::kOne)), "invalid_argument");

  world.node(replicas[1]).flushes = true;
  ASSERT_TRUE(world.Delete(outsider, key, Level::kAll));
  ASSERT_TRUE(world.RunUntil([&] {
    return world.Totals().records == 0 && world.node(replicas[1]).log().stats().segments <= 2;
  }));
}

TEST(EventualRequests, StampsBeyondTheSkewLimitAreRefused) {
  World world({});
  world.Run(100);  // the first write would wait for the clocks of the others
  eventual::WriteRequest ahead{.target = {kKeyspace, Level::kOne}, .key = "k", .value = "v"};
  ahead.order.stamp_min = world.node(kFirst).stamp() + 201'000;
  EXPECT_EQ(CodeOf(world.Write(kFirst, ahead)), "invalid_argument");

  // A majority confirms the coordinator's clock, and the replica that is behind refuses.
  world.node(kSecond).clock_offset_ms = -3'600'000;
  const std::string outcome = Outcome(world.Put(kFirst, "k", "future", Level::kAll));
  EXPECT_NE(outcome.find("too far ahead"), std::string::npos) << outcome;
  EXPECT_TRUE(world.Get(kSecond, "k", Level::kOne).value().versions->deleted);
  world.node(kSecond).clock_offset_ms = 0;
  EXPECT_TRUE(world.Put(kFirst, "other", "v", Level::kAll));
}

TEST(EventualRequests, ANodeWhoseClockDiffersFromTheOthersCoordinatesNoWrite) {
  World world({});
  world.Run(100);
  for (const int64_t offset_ms : {3'600'000, -3'600'000}) {
    world.node(kFirst).clock_offset_ms = offset_ms;
    EXPECT_EQ(CodeOf(world.Put(kFirst, "k", "v", Level::kOne)), "unavailable");
    world.Run(1'100);
    EXPECT_TRUE(world.Put(kSecond, "other", "v", Level::kQuorum));
    EXPECT_TRUE(world.Get(kFirst, "k", Level::kAll).value().versions->deleted);
  }
  for (const NodeId id : world.Members()) world.node(id).clock_offset_ms = 60'000;
  world.Run(1'100);
  EXPECT_TRUE(world.Put(kFirst, "k", "v", Level::kAll));
}

TEST(EventualRequests, AWriteFollowsWhatItsCoordinatorHasSeenDespiteASlowClock) {
  World world({});
  world.node(kSecond).clock_offset_ms = -150;
  ASSERT_TRUE(world.Put(kFirst, "k", "first", Level::kAll));
  ASSERT_TRUE(world.Put(kSecond, "k", "second", Level::kAll));
  EXPECT_EQ(world.Get(kThird, "k", Level::kOne).value().value, "second");
}

TEST(EventualRequests, ForgedContextsAreRefused) {
  World world({.conflict = placement::Conflict::kSiblings});
  const state::Written written = world.Put(kFirst, "k", "v", Level::kAll).value();
  const auto put_with = [&](quorum::Actor actor, quorum::Stamp stamp) {
    quorum::VersionVector forged;
    forged.Raise(actor, stamp);
    return world.Put(kFirst, "k", "w", Level::kAll, quorum::EncodeContext(kKeyspace, "k", forged));
  };
  EXPECT_EQ(CodeOf(put_with(written.dot->actor, written.stamp + 1)), "invalid_argument");
  EXPECT_EQ(CodeOf(put_with(77, written.stamp + 1'000'000)), "invalid_argument");
  EXPECT_EQ(CodeOf(world.Put(kFirst, "x", "w", Level::kAll, written.context)), "invalid_argument");
  EXPECT_EQ(ValuesOf(world.Get(kFirst, "k", Level::kAll).value()), std::vector<Bytes>{"v"});
}

TEST(EventualRequests, TheSiblingLimitLeavesAWayOut) {
  World world({.conflict = placement::Conflict::kSiblings});
  for (size_t i = 0; i < quorum::kSiblingsMax; ++i) {
    ASSERT_TRUE(world.Put(kFirst, "k", fmt::format("{}", i), Level::kAll));
  }
  EXPECT_EQ(CodeOf(world.Put(kSecond, "k", "more", Level::kAll)), "too_big");
  const state::Record record = world.Get(kSecond, "k", Level::kQuorum).value();
  EXPECT_EQ(ValuesOf(record).size(), quorum::kSiblingsMax);
  ASSERT_TRUE(world.Put(kSecond, "k", "merged", Level::kAll, record.versions->context));
  ASSERT_TRUE(world.Put(kThird, "k", "blind", Level::kAll));
  EXPECT_TRUE(world.Delete(kFirst, "k", Level::kAll).value().existed);
  EXPECT_TRUE(world.Get(kThird, "k", Level::kOne).value().versions->deleted);
}

TEST(EventualRequests, SiblingsThatExceedOneReplyAreResolvedInTurn) {
  World world({.nodes = 2, .replicas = 2, .conflict = placement::Conflict::kSiblings});
  world.Isolate(kFirst);
  world.Run(101);
  ASSERT_TRUE(world.Put(kFirst, "k", Bytes(9 << 20, 'a'), Level::kOne));
  ASSERT_TRUE(world.Put(kSecond, "k", Bytes(9 << 20, 'b'), Level::kOne));
  world.Heal();
  const state::Record older = world.Get(kFirst, "k", Level::kAll).value();
  EXPECT_EQ(older.value.front(), 'a');
  ASSERT_EQ(older.versions->others.size(), 1U);
  EXPECT_EQ(older.versions->others.front().version, 0U);  // withheld
  ASSERT_TRUE(world.Delete(kFirst, "k", Level::kAll, older.versions->context));
  EXPECT_EQ(world.Get(kSecond, "k", Level::kOne).value().value.front(), 'b');
}

TEST(EventualRequests, AScanWithoutValuesGivesNoContext) {
  World world({.conflict = placement::Conflict::kSiblings});
  for (const char* value : {"a", "b"}) ASSERT_TRUE(world.Put(kFirst, "k", value, Level::kAll));
  state::ScanRequest request;
  request.keys_only = true;
  const state::ScanPage page = world.Scan(kFirst, request, Level::kAll).value();
  ASSERT_EQ(page.items.size(), 1U);
  EXPECT_EQ(page.items[0].record.versions->context, "");
  EXPECT_EQ(page.items[0].record.versions->dots.size(), 1U);
}

TEST(EventualRequests, AFullDiskRefusesPutsButNotDeletes) {
  World world({});
  ASSERT_TRUE(world.Put(kFirst, "old", "v", Level::kAll));
  world.node(kThird).SetFull(true);
  EXPECT_EQ(CodeOf(world.Put(kThird, "k", "v", Level::kAll)), "no_space");
  EXPECT_EQ(Outcome(world.Put(kFirst, "k", "v", Level::kAll)),
            "unknown_outcome: needed 3, alive 2; node 3 is out of disk space");
  EXPECT_TRUE(world.Delete(kThird, "old", Level::kAll));
  world.node(kThird).SetFull(false);
  world.Run(2'000);
  EXPECT_TRUE(world.Agree(kFirst, "k"));
}

TEST(EventualRequests, AFullNodePassesAPutToAReplicaWithSpace) {
  for (const auto conflict : {placement::Conflict::kLww, placement::Conflict::kSiblings}) {
    World world({.nodes = 4, .conflict = conflict});
    const std::vector<NodeId> replicas = world.ReplicasOf("k");
    const auto expect_everywhere = [&world](Level level, std::string_view code) {
      for (const NodeId via : world.Members()) {
        EXPECT_EQ(CodeOf(world.Put(via, "k", fmt::format("{}", world.now_ms()), level)), code);
      }
    };
    world.node(replicas[0]).SetFull(true);
    expect_everywhere(Level::kQuorum, "ok");
    world.node(replicas[1]).SetFull(true);
    world.Run(30);
    expect_everywhere(Level::kOne, "ok");
    world.node(replicas[2]).SetFull(true);
    world.Run(30);
    expect_everywhere(Level::kOne, "no_space");
  }
}

TEST(EventualRequests, AFullClusterDeletesOneOfTwoSiblings) {
  World world({.conflict = placement::Conflict::kSiblings});
  const Bytes first = world.Put(kFirst, "k", "first", Level::kAll).value().context;
  ASSERT_TRUE(world.Put(kSecond, "k", "second", Level::kAll));
  for (const NodeId id : world.Members()) world.node(id).SetFull(true);
  world.Run(30);
  EXPECT_EQ(Outcome(world.Delete(kThird, "k", Level::kAll, first)), "ok");
  for (const NodeId via : world.Members()) {
    EXPECT_EQ(ValuesOf(world.Get(via, "k", Level::kOne).value()), std::vector<Bytes>{"second"});
  }
}

TEST(RetriedLww, ALateFirstAttemptDoesNotUndoALaterDelete) {
  World world({});
  world.Run(300);
  eventual::WriteRequest put{.target = {kKeyspace, Level::kQuorum}, .key = "k", .value = "v"};
  put.order.stamp_min = world.node(kFirst).stamp();
  put.order.stamp_max = put.order.stamp_min + 1'000'000;
  eventual::WriteRequest replay = put;
  replay.order.replay = true;
  ASSERT_TRUE(world.Write(kSecond, replay));
  ASSERT_TRUE(world.Delete(kThird, "k", Level::kQuorum));
  EXPECT_EQ(CodeOf(world.Write(kFirst, put)), "conflict");
  EXPECT_TRUE(ValuesOf(world.Get(kSecond, "k", Level::kAll).value()).empty());
}

// A put of "draft" as the client libraries send it.
class RetriedSibling : public testing::Test {
 protected:
  explicit RetriedSibling(uint32_t version = placement::kClusterVersion3, uint32_t nodes = 3)
      : world_({.nodes = nodes, .conflict = placement::Conflict::kSiblings, .version = version}) {
    world_.Run(300);
    put_.order.stamp_min = world_.node(kFirst).stamp();
    put_.order.stamp_max = put_.order.stamp_min + 1'000'000;
  }

  eventual::WriteRequest Replay() const {
    eventual::WriteRequest replay = put_;
    replay.order.replay = true;
    return replay;
  }
  void ReplaceVia(NodeId via, Level level) {
    const Bytes context = world_.Get(via, "k", level).value().versions->context;
    ASSERT_TRUE(world_.Put(via, "k", "final", level, context));
  }
  std::vector<Bytes> Values() { return ValuesOf(world_.Get(kSecond, "k", Level::kAll).value()); }

  World world_;
  eventual::WriteRequest put_{.target = {kKeyspace, Level::kQuorum}, .key = "k", .value = "draft"};
};

TEST_F(RetriedSibling, DoesNotReturnAfterItWasReplacedOrDeleted) {
  const state::Written first = world_.Write(kFirst, put_).value();
  ReplaceVia(kSecond, Level::kAll);
  for (const NodeId via : world_.Members()) {
    const state::Written again = world_.Write(via, Replay()).value();
    EXPECT_EQ(again.dot, first.dot);
    // Its context does not cover the value that its client has not seen.
    ASSERT_TRUE(world_.Delete(via, "k", Level::kAll, again.context));
    EXPECT_EQ(Values(), std::vector<Bytes>{"final"});
  }
  world_.Isolate(kThird);  // keeps the tombstone
  ASSERT_TRUE(world_.Delete(kSecond, "k", Level::kQuorum));
  EXPECT_EQ(Outcome(world_.Write(kSecond, Replay())), "ok");
  world_.Heal();
  EXPECT_TRUE(Values().empty());
}

TEST_F(RetriedSibling, IsAppliedOnceIfTheFirstAttemptComesLate) {
  ASSERT_TRUE(world_.Put(kFirst, "k", "other", Level::kAll));
  ASSERT_EQ(Outcome(world_.Write(kSecond, Replay())), "ok");
  EXPECT_EQ(Values(), (std::vector<Bytes>{"draft", "other"}));
  ReplaceVia(kThird, Level::kAll);
  for (const NodeId via : world_.Members()) EXPECT_EQ(CodeOf(world_.Write(via, put_)), "conflict");
  EXPECT_EQ(Values(), std::vector<Bytes>{"final"});
}

TEST_F(RetriedSibling, TwoRetriesAtOnceAddAtMostOneValue) {
  for (const NodeId via : {kFirst, kSecond}) {
    world_.node(via).driver().Write(Replay(), [](const Result<state::Written>&) {});
    world_.node(via).Wake();
  }
  world_.Run(100);
  ASSERT_EQ(Outcome(world_.Write(kThird, Replay())), "ok");
  EXPECT_EQ(Values(), std::vector<Bytes>{"draft"});
}

TEST_F(RetriedSibling, SucceedsWithoutItsCoordinatorWhileTheValueIsThere) {
  ASSERT_TRUE(world_.Write(kFirst, put_));
  world_.node(kFirst).Crash();
  EXPECT_EQ(Outcome(world_.Write(kSecond, Replay())), "ok");
  ReplaceVia(kSecond, Level::kQuorum);
  EXPECT_EQ(CodeOf(world_.Write(kSecond, Replay())), "unknown_outcome");
  world_.node(kFirst).Start();
  world_.Run(1'200);
  for (const NodeId via : {kSecond, kFirst}) {
    EXPECT_EQ(CodeOf(world_.Write(via, Replay())), "unknown_outcome");
  }
  EXPECT_EQ(Values(), std::vector<Bytes>{"final"});
}

TEST(EventualRequests, ASiblingIsNotPutAgainWhileAFormerReplicaMayHaveItsFirstAttempt) {
  World world({.nodes = 4, .conflict = placement::Conflict::kSiblings});
  ASSERT_TRUE(world.Put(kFirst, "k", "first", Level::kAll));
  const NodeId former = world.ReplicasOf("k").front();
  world.node(former).Crash();
  world.EditMap([former](placement::ClusterMap& map) { placement::MarkOut(map, {former}); });
  world.Run(10'000);
  ASSERT_FALSE(world.map().eventual.next);

  const NodeId via = world.ReplicasOf("k").front();
  eventual::WriteRequest retry{.target = {kKeyspace, Level::kOne}, .key = "k", .value = "draft"};
  retry.order = {.stamp_min = world.node(via).stamp(), .replay = true};
  EXPECT_EQ(CodeOf(world.Write(via, retry)), "unknown_outcome");
  world.Fence(former);
  world.Run(10'000);
  retry.order.stamp_min = world.node(via).stamp();
  EXPECT_EQ(Outcome(world.Write(via, retry)), "ok");
}

// Four nodes, of which three have the key.
class RetriedSiblingInAMove : public RetriedSibling {
 protected:
  RetriedSiblingInAMove() : RetriedSibling(placement::kClusterVersion3, /*nodes=*/4) {}

  void WithholdMaps(bool withheld) { world_.map_delay_ms_max = withheld ? 1'000'000'000 : 10; }
  Result<state::Written> PutCutOff(NodeId via) {
    world_.Isolate(via);
    world_.Run(300);
    put_.target.level = Level::kOne;
    put_.order.stamp_min = world_.node(via).stamp();
    put_.order.stamp_max = put_.order.stamp_min + 1'000'000;
    return world_.Write(via, put_);
  }
};

TEST_F(RetriedSiblingInAMove, DoesNotReturnAfterAFormerReplicaHasHandedItOver) {
  const NodeId former = world_.ReplicasOf("k").front();
  world_.node(former).Crash();
  world_.EditMap([former](placement::ClusterMap& map) { placement::MarkOut(map, {former}); });
  world_.Run(10'000);
  WithholdMaps(true);
  world_.node(former).Start();
  ASSERT_EQ(Outcome(PutCutOff(former)), "ok");
  world_.Heal();
  WithholdMaps(false);
  ASSERT_TRUE(world_.RunUntil([this] { return world_.map().eventual.strays.value().empty(); }));
  world_.Run(20);
  ASSERT_EQ(std::ranges::count(world_.ReplicasOf("k"), former), 0);

  const NodeId via = world_.ReplicasOf("k").front();
  ReplaceVia(via, Level::kAll);
  const Result<state::Written> again = world_.Write(via, Replay());
  EXPECT_NE(Outcome(again).find("cannot tell"), std::string::npos) << Outcome(again);
  EXPECT_EQ(Values(), std::vector<Bytes>{"final"});
}

TEST_F(RetriedSiblingInAMove, IsStoredOnceIfOnlyTheNextReplicaKnowsOfTheMove) {
  const std::vector<NodeId> current = world_.ReplicasOf("k");
  std::vector<NodeId> others = world_.Members();
  std::erase_if(others, [&](NodeId id) { return std::ranges::count(current, id) > 0; });
  const NodeId next = others.front();
  WithholdMaps(true);
  world_.EditMap([](placement::ClusterMap& map) { map.keyspaces.front().options.replicas = 4; });
  ASSERT_TRUE(world_.RunUntil([this] { return world_.map().eventual.next.has_value(); }));
  world_.node(next).Tell(std::make_shared<placement::ClusterMap>(world_.map()));
  EXPECT_NE(Outcome(PutCutOff(next)).find("needs one of its old replicas"), std::string::npos);
  ASSERT_EQ(Outcome(world_.Write(current.front(), Replay())), "ok");
  world_.Heal();
  WithholdMaps(false);
  ASSERT_TRUE(world_.RunUntil([this] { return world_.IsSettled(); }));
  world_.Run(2'000);
  EXPECT_EQ(Values(), std::vector<Bytes>{"draft"});
}

TEST_F(RetriedSiblingInAMove, ANewReplicaRefusesALateFirstAttempt) {
  ASSERT_EQ(Outcome(world_.Write(kFirst, Replay())), "ok");
  world_.EditMap([](placement::ClusterMap& map) { map.keyspaces.front().options.replicas = 4; });
  ASSERT_TRUE(world_.RunUntil([this] { return world_.map().eventual.next.has_value(); }));
  ASSERT_TRUE(world_.RunUntil([this] { return !world_.map().eventual.next; }));
  world_.Run(world_.map_delay_ms_max);
  put_.order.stamp_max = world_.node(kFirst).stamp() + 150'000;  // it has not expired yet
  ReplaceVia(kFirst, Level::kAll);
  for (const NodeId via : world_.Members()) EXPECT_EQ(CodeOf(world_.Write(via, put_)), "conflict");
  EXPECT_EQ(Values(), std::vector<Bytes>{"final"});
}

TEST_F(RetriedSiblingInAMove, APutWithoutStampMaxIsNotRefusedAfterIt) {
  put_.order.stamp_max.reset();
  world_.EditMap([](placement::ClusterMap& map) { map.keyspaces.front().options.replicas = 2; });
  ASSERT_TRUE(world_.RunUntil([this] { return world_.map().eventual.next.has_value(); }));
  ASSERT_TRUE(world_.RunUntil([this] { return world_.IsSettled(); }));
  for (const NodeId via : world_.Members()) EXPECT_EQ(Outcome(world_.Write(via, put_)), "ok");
}

TEST_F(RetriedSiblingInAMove, ANextReplicaPassesItOn) {
  world_.ends_moves = false;
  world_.EditMap([](placement::ClusterMap& map) { map.keyspaces.front().options.replicas = 4; });
  world_.Run(1'000);
  ASSERT_TRUE(world_.map().eventual.next);
  put_.order.stamp_min = world_.node(kFirst).stamp();
  for (const NodeId via : world_.Members()) EXPECT_EQ(Outcome(world_.Write(via, Replay())), "ok");
  EXPECT_EQ(Values(), std::vector<Bytes>{"draft"});
  for (const NodeId via : world_.Members()) ReplaceVia(via, Level::kAll);
  EXPECT_EQ(Values(), std::vector<Bytes>{"final"});
}

class RetriedSiblingBeforeUpgrade : public RetriedSibling {
 protected:
  RetriedSiblingBeforeUpgrade() : RetriedSibling(placement::kClusterVersion2) {}
};

TEST_F(RetriedSiblingBeforeUpgrade, OnlyItsCoordinatorKnowsTheOutcome) {
  ASSERT_TRUE(world_.Write(kFirst, put_));
  ReplaceVia(kSecond, Level::kAll);
  EXPECT_EQ(Outcome(world_.Write(kFirst, Replay())), "ok");
  EXPECT_EQ(CodeOf(world_.Write(kSecond, Replay())), "unknown_outcome");
  EXPECT_EQ(Values(), std::vector<Bytes>{"final"});
}

// Writes the key while all clocks are a day ahead, and then corrects them.
state::Written PutInTheFuture(World& world, Level level) {
  for (const NodeId id : world.Members()) world.node(id).clock_offset_ms = 86'400'000;
  world.Run(1'100);
  state::Written written = world.Put(kFirst, "k", "future", level).value();
  world.Run(10);
  for (const NodeId id : world.Members()) world.node(id).clock_offset_ms = 0;
  world.Run(1'100);
  return written;
}

TEST(EventualRequests, AKeyWithAFutureStampIsWrittenMovedAndDeleted) {
  for (const auto conflict : {placement::Conflict::kLww, placement::Conflict::kSiblings}) {
    World world({.conflict = conflict});
    const state::Written future = PutInTheFuture(world, Level::kAll);
    eventual::WriteRequest put{.target = {kKeyspace, Level::kAll}, .key = "k", .value = "now"};
    put.order = {world.node(kSecond).stamp(), world.node(kSecond).stamp() + 100'000, false,
                 future.context};
    ASSERT_EQ(Outcome(world.Write(kSecond, put)), "ok");
    EXPECT_LT(world.Put(kSecond, "other", "v", Level::kAll).value().stamp,
              future.stamp - 1'000'000);

    const NodeId joined = world.Join();
    world.EditMap([](placement::ClusterMap& map) {
      EXPECT_TRUE(placement::BeginRemoval(map, kFirst, placement::Force::kNo));
    });
    ASSERT_TRUE(world.RunUntil([&world] { return world.IsSettled(); }));
    const state::Record moved = world.Get(joined, "k", Level::kOne).value();
    EXPECT_EQ(ValuesOf(moved), std::vector<Bytes>{"now"});

    // A session asks for a stamp above the one that it has read.
    ASSERT_EQ(Outcome(world.Write(joined, {.target = {kKeyspace, Level::kAll},
                                           .key = "k",
                                           .order = {.stamp_min = moved.version + 1}})),
              "ok");
    EXPECT_TRUE(world.Get(kThird, "k", Level::kOne).value().versions->deleted);
  }
}

TEST(EventualRequests, AWriteThatLosesToAFutureStampIsNotAcknowledged) {
  Settings setup;
  setup.options.hinted_handoff = setup.options.anti_entropy = false;
  World world(setup);
  world.Isolate(kThird);
  PutInTheFuture(world, Level::kQuorum);
  world.Heal();
  EXPECT_EQ(CodeOf(world.Put(kThird, "k", "blind", Level::kQuorum)), "unknown_outcome");
  const eventual::WriteRequest retry{
      .target = {kKeyspace, Level::kOne},
      .key = "k",
      .value = "retried",
      .order = {.stamp_min = world.node(kFirst).stamp(), .replay = true}};
  EXPECT_EQ(CodeOf(world.Write(kFirst, retry)), "unknown_outcome");
}

TEST(EventualRequests, ASlowLargeReplyIsNotRequestedAgain) {
  constexpr size_t kValueBytes = 4 << 20;
  World world({});
  ASSERT_TRUE(world.Put(NodeId(1), "k", Bytes(kValueBytes, 'v'), Level::kAll));
  world.Run(2'000);
  world.route = [&world](NodeId, NodeId) { return world.setup().options.resend_ms; };
  const uint64_t before = world.bytes_sent();
  ASSERT_TRUE(world.Get(NodeId(1), "k", Level::kAll));
  world.Run(2'000);
  EXPECT_EQ((world.bytes_sent() - before) / kValueBytes, 2U);
}

TEST(EventualRequests, OnlyLargeValuesMayTakeLongerThanTheTimeout) {
  World world({});
  ASSERT_TRUE(world.Put(NodeId(1), "small", "v", Level::kAll));
  world.route = [&world](NodeId, NodeId) { return world.setup().options.request_timeout_ms; };
  EXPECT_TRUE(world.Put(NodeId(1), "large", Bytes(4 << 20, 'v'), Level::kAll));
  EXPECT_TRUE(world.Get(NodeId(1), "large", Level::kAll));
  EXPECT_FALSE(world.Get(NodeId(1), "small", Level::kAll));
}

TEST(EventualRequests, ABackloggedReplicaSkipsLateReadsButKeepsWrites) {
  constexpr size_t kValueBytes = 1 << 20;
  World world({});
  world.queued_ms = world.setup().options.request_timeout_ms + 1;
  ASSERT_TRUE(world.Put(NodeId(1), "k", Bytes(kValueBytes, 'v'), Level::kAll));
  world.Run(2'000);
  const uint64_t before = world.bytes_sent();
  EXPECT_FALSE(world.Get(NodeId(1), "k", Level::kAll));
  EXPECT_LT(world.bytes_sent() - before, kValueBytes);
  EXPECT_TRUE(world.Get(NodeId(2), "k", Level::kOne));
  --world.queued_ms;
  EXPECT_TRUE(world.Get(NodeId(1), "k", Level::kAll));
}

}  // namespace
}  // namespace metaring::sim::eventual_world
