// SPDX-License-Identifier: Apache-2.0
//
// Who was away: from the log as long as it has what is missed, else by a snapshot. And the log: it
// goes, whatever its groups do.
#include <gtest/gtest.h>

#include <set>
#include <utility>

#include "kvnode/strong/snapshot/snapshot_format.h"
#include "tests/unit/strong/cluster.h"

namespace metaring::strong {
namespace {

EngineOptions SmallLog() {
  EngineOptions options;
  options.log_keep_bytes = 200'000;
  options.install_bytes_max = 100'000;
  return options;
}

// So much that the log is truncated more than once.
void WriteMuch(Cluster& cluster, uint64_t leader, int count = 300) {
  for (int i = 0; i < count; ++i) {
    const auto put = cluster.Put(leader, "key" + std::to_string(i % 100),
                                 Bytes(20'000, static_cast<char>('a' + i % 26)));
    ASSERT_TRUE(put) << put.error().message;
    if (i % 50 == 0) {
      ASSERT_TRUE(cluster.node(leader).store().Flush());
    }
  }
  cluster.Run(1'000);
}

void ExpectEqualData(Cluster& cluster, uint64_t a, uint64_t b) {
  const auto left = SnapshotSource::Open(cluster.node(a).store(), kGroup);
  const auto right = SnapshotSource::Open(cluster.node(b).store(), kGroup);
  ASSERT_TRUE(left && right);
  EXPECT_EQ((*left)->head().index, (*right)->head().index);
  EXPECT_TRUE(*(*left)->Next(UINT64_MAX) == *(*right)->Next(UINT64_MAX));
}

TEST(Truncation, TheLogOfABusyGroupGoes) {
  Cluster cluster(1, SmallLog());
  cluster.Create({1});
  cluster.Leader();
  const log::Lsn before = cluster.node(1).log().begin();
  WriteMuch(cluster, 1, 2'000);
  EXPECT_GT(cluster.node(1).log().begin(), before);
  EXPECT_GT(cluster.engine(1).Look(kGroup)->log_base, raft::LogIndex(100));
  cluster.node(1).Crash();
  cluster.node(1).Start();
  ASSERT_EQ(cluster.node(1).fatal(), "");
  EXPECT_EQ(cluster.Leader(), 1u);
  EXPECT_EQ(cluster.Stored(1, "key99"), Bytes(20'000, static_cast<char>('a' + 1'999 % 26)));
}

TEST(Truncation, KeepsTheRecordOfAGroupThatIsBeingCreated) {
  constexpr GroupId kNew = GroupOf(ClassId(2), SlotId(8));
  Cluster cluster(1);
  cluster.Create({1});
  cluster.Leader();
  sim::SimNode& node = cluster.node(1);
  Engine& engine = cluster.engine(1);
  cluster.Run(500);
  ASSERT_TRUE(node.store().Flush());
  engine.StoreFlushed();
  node.syncs_held = node.flushes_held = true;
  engine.CreateGroup(kNew, raft::WriteAck::kMajority, raft::Configuration::OfVoters({NodeId(1)}),
                     [](const Status&) {});
  for (int i = 0; i < 16; ++i) {
    engine.Propose(kGroup, PutCommand("k", Bytes(200'000, 'v')), log::SpaceUse::kNormal,
                   [](const Result<state::Applied>&) {});
  }
  cluster.Run(5);
  engine.TrimLog();
  cluster.Run(5);
  node.syncs_held = false;
  ASSERT_TRUE(cluster.Put(cluster.Leader(kNew), "new", "value", kNew));
  node.Crash();
  node.Start();
  ASSERT_EQ(node.fatal(), "");
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(1, "new", kNew) == "value"; }));
}

TEST(Truncation, SharedSegmentsGoEarlyUnlessAMemberStillNeedsThem) {
  EngineOptions options;
  options.allows_value_files = [] { return true; };
  for (const Bytes third : {"follows", "is down", "gets no entries"}) {
    SCOPED_TRACE(third);
    Cluster cluster(3, options);
    cluster.Create({1, 2, 3});
    const uint64_t leader = cluster.Leader();
    const uint64_t other = leader % 3 + 1;
    if (third == "is down") cluster.node(other).Crash();
    cluster.network.filter = [&](NodeId, NodeId to, PeerMessage& message) {
      if (third == "gets no entries" && to == NodeId(other)) message.groups.clear();
      return true;
    };
    WriteMuch(cluster, leader, 500);
    ASSERT_GT(cluster.node(leader).log().stats().shared_end, log::Lsn());
    cluster.Run(50'000);
    EXPECT_EQ(cluster.node(leader).log().stats().shared_end == log::Lsn(), third == "follows");
  }
}

TEST(Truncation, AGroupThatCannotCommitPinsNothing) {
  Cluster cluster(3, SmallLog());
  const GroupId stuck = GroupOf(ClassId(2), kSlot);
  cluster.Create({1, 2, 3}, stuck);
  const uint64_t leader = cluster.Leader(stuck);
  cluster.Create({leader});
  cluster.Run(1'000);
  // Entries of `stuck` wait for ever; its leader steps down, and keeps them.
  cluster.Isolate(leader);
  cluster.engine(leader).Propose(stuck, PutCommand("stuck", "1"), log::SpaceUse::kNormal,
                                 [](const auto&) {});
  cluster.Run(100);
  const raft::LogIndex last = cluster.engine(leader).Look(stuck)->last_index;
  const log::Lsn before = cluster.node(leader).log().begin();
  WriteMuch(cluster, leader, 2'000);
  ASSERT_GT(cluster.node(leader).log().begin(), before);
  EXPECT_GT(cluster.engine(leader).counters().records_rewritten, 0u);
  cluster.node(leader).Crash();
  cluster.node(leader).Start();
  ASSERT_EQ(cluster.node(leader).fatal(), "");
  EXPECT_EQ(cluster.engine(leader).Look(stuck)->last_index, last);
}

TEST(CatchUp, FromTheLogWhenItHasWhatWasMissed) {
  Cluster cluster(3);
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 100);
  cluster.Isolate(away, false);
  cluster.Run(3'000);
  ExpectEqualData(cluster, leader, away);
  EXPECT_EQ(cluster.engine(away).counters().snapshots_installed, 0u);
}

TEST(CatchUp, ReadsBackWhatIsNoLongerInMemory) {
  EngineOptions options;
  options.payload_bytes_max = 100'000;
  Cluster cluster(3, options);
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 100);
  cluster.Isolate(away, false);
  cluster.Run(5'000);
  ExpectEqualData(cluster, leader, away);
  EXPECT_GT(cluster.engine(leader).counters().entries_read_back, 50u);
}

// What one round reads is bounded for the sake of others; the next round goes on, not the next
// tick.
TEST(CatchUp, ReadsALittleInEachRoundAndWaitsForNoTick) {
  EngineOptions options;
  options.payload_bytes_max = 100'000;
  options.read_back_bytes_max = 30'000;
  Cluster cluster(3, options);
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 200);
  const raft::LogIndex last = cluster.engine(leader).Look(kGroup)->commit_index;
  cluster.Isolate(away, false);
  const uint64_t rounds = cluster.engine(leader).counters().rounds;
  const auto has = [&](uint64_t entries) {
    return cluster.engine(away).Look(kGroup)->applied_index.value() + 200 >= last.value() + entries;
  };
  ASSERT_TRUE(cluster.RunUntil([&] { return has(20); }));
  EXPECT_TRUE(cluster.RunUntil([&] { return has(200); }, 1'000)) << "two entries a tick take 8 s";
  EXPECT_GT(cluster.engine(leader).counters().rounds - rounds, 50u);
}

class SnapshotTest : public testing::TestWithParam<uint64_t> {};

TEST_P(SnapshotTest, BringsBackWhoMissedMoreThanTheLogHas) {
  EngineOptions options = SmallLog();
  options.install_bytes_max = GetParam();
  Cluster cluster(3, options);
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  ASSERT_TRUE(cluster.Put(leader, "gone later", "x"));
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 2'000);
  cluster.Isolate(away, false);
  cluster.Run(10'000);
  EXPECT_GE(cluster.engine(away).counters().snapshots_installed, 1u);
  // The expirer looks for the timers that came with the snapshot.
  const std::vector<state::Scope> due = cluster.engine(away).reads().dues().Take(1);
  ASSERT_EQ(due.size(), 1u);
  EXPECT_EQ(std::pair(due[0].slot, due[0].keyspace), std::pair(kScope.slot, kScope.keyspace));
  ExpectEqualData(cluster, leader, away);
  ASSERT_TRUE(cluster.Put(leader, "after", "x"));
  cluster.Run(1'000);
  ExpectEqualData(cluster, leader, away);
  // The spool is empty again, and what was installed is there after a crash.
  EXPECT_TRUE(cluster.node(away).spool().List()->empty());
  EXPECT_TRUE(cluster.node(leader).spool().List()->empty());
  cluster.node(away).Crash();
  cluster.node(away).Start();
  ASSERT_EQ(cluster.node(away).fatal(), "");
  cluster.Run(3'000);
  ExpectEqualData(cluster, leader, away);
}

INSTANTIATE_TEST_SUITE_P(Sizes, SnapshotTest, testing::Values(4 << 20, 100'000),
                         [](const auto& size) {
                           return size.param > 1'000'000 ? "InOneTxn" : "InSeveralTxns";
                         });

TEST(Snapshot, ACrashInTheMiddleOfItLeavesAnEmptyReplicaThatComesBack) {
  Cluster cluster(3, SmallLog());
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 2'000);
  cluster.Isolate(away, false);
  ASSERT_TRUE(cluster.StepUntil([&] {
    const auto view = cluster.node(away).store().NewView();
    return (*ReadGroupRecord(**view, kGroup))->state == GroupState::kErasing;
  }));
  const ReadTicket stale{kGroup, ReadMode::kStale, {}};
  const ReadTable& table = cluster.engine(away).reads();
  EXPECT_EQ(table.Judge(stale, table.Applied(kGroup)), raft::ReadVerdict::kBehind);
  ASSERT_TRUE(cluster.node(away).store().Flush());  // else the crash leaves what was there before
  cluster.node(away).Crash();
  cluster.node(away).Start();
  ASSERT_EQ(cluster.node(away).fatal(), "");
  const auto status = cluster.engine(away).Look(kGroup);
  EXPECT_TRUE(status->damaged);
  EXPECT_EQ(status->applied_index, raft::LogIndex(0));
  EXPECT_EQ(cluster.Stored(away, "key1"), std::nullopt);
  cluster.Run(10'000);
  EXPECT_FALSE(cluster.engine(away).Look(kGroup)->damaged);
  ExpectEqualData(cluster, leader, away);
}

// Node 3 lacks more than the log of its leader, 1, has; and is back.
void MissMuch(Cluster& cluster) {
  cluster.Create({1, 2, 3});
  ASSERT_EQ(cluster.Leader(), 1u);
  cluster.Run(1'000);
  cluster.Isolate(3);
  WriteMuch(cluster, 1, 500);
  cluster.Isolate(3, false);
}

TEST(Snapshot, IsNotInstalledFromADamagedSpoolFile) {
  Cluster cluster(3, SmallLog());
  MissMuch(cluster);
  sim::SimNode& node = cluster.node(3);
  ASSERT_TRUE(cluster.StepUntil([&] { return node.spool().used_bytes() > 100'000; }));
  const std::string name = node.spool().List()->at(0);
  const Bytes received = node.spool().Open(name).value()->ReadAt(0, 100'000).value();
  node.spool().Damage(name, received.find("key10") + 4, 0x10);
  ASSERT_TRUE(cluster.RunUntil([&] { return !node.fatal().empty(); }));
  node.Crash();
  node.Start();
  cluster.Run(20'000);
  ExpectEqualData(cluster, 1, 3);
}

TEST(Snapshot, ALeaderThatIsTooFullToSendOneHandsOver) {
  Cluster cluster(3, SmallLog());
  cluster.node(1).spool_held = true;  // so that only the full store can make it hand over
  MissMuch(cluster);
  cluster.Run(3'000);
  cluster.node(1).store().full = true;
  cluster.Run(500);
  const auto refused = cluster.Put(1, "meanwhile", "x");
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnavailable);
  cluster.Run(30'000);
  ASSERT_EQ(cluster.Leader(), 2U);
  EXPECT_TRUE(cluster.Put(2, "meanwhile", "x"));
  cluster.Run(1'000);
  ExpectEqualData(cluster, 2, 3);
}

TEST(Snapshot, ALeaderWhoseSpoolIsFullHandsOver) {
  Cluster cluster(3, SmallLog());
  cluster.node(1).spool().SetCapacity(0);
  cluster.node(1).spool_held = true;
  MissMuch(cluster);
  cluster.node(1).spool_held = false;
  cluster.Run(30'000);
  ASSERT_EQ(cluster.Leader(), 2U);
  EXPECT_TRUE(cluster.Put(2, "meanwhile", "x"));
  cluster.Run(1'000);
  ExpectEqualData(cluster, 2, 3);
}

TEST(Snapshot, NoWriteWaitsForTheSpool) {
  Cluster cluster(3, SmallLog());
  cluster.node(1).spool_held = true;
  MissMuch(cluster);
  cluster.Run(3'000);
  EXPECT_TRUE(cluster.Put(1, "meanwhile", "x"));
  EXPECT_TRUE(cluster.node(1).spool().List()->empty());
  cluster.node(1).spool_held = false;
  cluster.Run(10'000);
  ExpectEqualData(cluster, 1, 3);
}

TEST(Snapshot, AGroupThatGoesWhileItIsCopiedLeavesNoFile) {
  Cluster cluster(3, SmallLog());
  cluster.node(1).spool_held = true;
  MissMuch(cluster);
  cluster.node(1).spool_held = false;
  ASSERT_TRUE(cluster.StepUntil([&] { return !cluster.node(1).spool().List()->empty(); }));
  cluster.engine(1).DestroyGroup(kGroup, [](const Status&) {});
  cluster.Run(1'000);
  EXPECT_TRUE(cluster.node(1).spool().List()->empty());
}

TEST(Snapshot, IsInstalledNoFasterThanItIsFlushed) {
  Cluster cluster(3, SmallLog());
  MissMuch(cluster);
  cluster.node(3).flushes_held = true;
  cluster.Run(5'000);
  EXPECT_TRUE(cluster.Stored(3, "key0"));
  EXPECT_FALSE(cluster.Stored(3, "key99"));
  cluster.node(3).flushes_held = false;
  cluster.Run(10'000);
  ExpectEqualData(cluster, 1, 3);
}

TEST(Snapshot, OneThatIsWantedAgainIsBegunAgainOnce) {
  Cluster cluster(3, SmallLog());
  MissMuch(cluster);
  cluster.node(3).flushes_held = true;
  ASSERT_TRUE(cluster.RunUntil([&] { return cluster.Stored(3, "key0").has_value(); }));
  ASSERT_TRUE(cluster.node(3).store().Flush());
  cluster.node(1).sync_lag = {50'000'000, 50'000'000};  // a copy takes longer than a tick
  cluster.node(3).Crash();
  cluster.node(3).flushes_held = false;
  cluster.node(3).Start();
  cluster.Run(20'000);
  ExpectEqualData(cluster, 1, 3);
}

TEST(Snapshot, OneThatIsInstalledSlowlyIsWaitedFor) {
  Cluster cluster(3, SmallLog());
  MissMuch(cluster);
  cluster.node(3).flushes_held = true;
  cluster.Run(60'000);
  ASSERT_TRUE(cluster.engine(3).Look(kGroup)->installing);
  EXPECT_EQ(cluster.engine(3).counters().snapshots_refused, 0u);
}

TEST(Snapshot, WhoCannotStoreOneMakesRoomForWhoCan) {
  EngineOptions options = SmallLog();
  options.snapshots_max = 1;
  Cluster cluster(4, options);
  MissMuch(cluster);
  cluster.node(3).flushes_held = cluster.node(3).store().full = true;
  cluster.Run(3'000);
  cluster.engine(4).CreateGroup(kGroup, raft::WriteAck::kMajority, {}, [](const Status&) {});
  ASSERT_TRUE(cluster.engine(1).SetVoters(kGroup, {NodeId(1), NodeId(2), NodeId(4)}));
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(4, "key99").has_value(); }));
}

TEST(Snapshot, APeerThatNeverRepliesDoesNotStarveAFullOne) {
  EngineOptions options = SmallLog();
  options.snapshots_max = 1;
  Cluster cluster(4, options);
  bool is_offered = false;
  cluster.network.filter = [&](NodeId, NodeId to, PeerMessage& message) {
    if (to == NodeId(4) && !message.chunks.empty()) is_offered = true;
    if (to == NodeId(3)) message.chunks.clear();
    return true;
  };
  MissMuch(cluster);
  cluster.Run(3'000);
  cluster.engine(4).CreateGroup(kGroup, raft::WriteAck::kMajority, {}, [](const Status&) {});
  cluster.node(4).store().full = true;
  cluster.Run(1'000);
  ASSERT_TRUE(cluster.engine(1).SetVoters(kGroup, {NodeId(1), NodeId(2), NodeId(4)}));
  EXPECT_TRUE(cluster.RunUntil([&] { return is_offered; }, 120'000));
}

TEST(Snapshot, WhoHasNoRoomForOneIsSeldomOfferedAnother) {
  Cluster cluster(3, SmallLog());
  cluster.node(3).spool().SetCapacity(0);
  MissMuch(cluster);
  cluster.node(3).store().full = true;
  cluster.Run(30'000);
  EXPECT_LE(cluster.engine(3).counters().snapshots_refused, 15u);
  cluster.node(3).spool().SetCapacity(UINT64_MAX);
  cluster.Run(10'000);
  ExpectEqualData(cluster, 1, 3);
}

TEST(Snapshot, OneThatTakesLongIsNotBegunAnew) {
  Cluster cluster(3, SmallLog());
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 2'000);
  // Each chunk is lost once, and waits half a second to be repeated.
  std::set<std::pair<uint64_t, uint64_t>> lost;
  std::set<uint64_t> transfers;
  cluster.network.filter = [&](NodeId, NodeId, PeerMessage& message) {
    std::erase_if(message.chunks, [&](const SnapshotChunk& chunk) {
      transfers.insert(chunk.transfer.number);
      return lost.emplace(chunk.transfer.number, chunk.offset).second;
    });
    return true;
  };
  cluster.Isolate(away, false);
  EXPECT_TRUE(cluster.RunUntil([&] {
    const auto status = cluster.engine(away).Look(kGroup);
    return status->applied_index == cluster.engine(leader).Look(kGroup)->last_index;
  }));
  // One that was begun while nobody was there, and one for what came since.
  EXPECT_LE(transfers.size(), 3u);
  ExpectEqualData(cluster, leader, away);
}

// One node lacks so much of two groups that it needs a snapshot of each, from another leader each.
struct BehindInTwo {
  explicit BehindInTwo(Cluster& cluster);

  const GroupId other = GroupOf(ClassId(2), kSlot);
  uint64_t leader = 0;  // of kGroup
  uint64_t second = 0;  // leads the other
  uint64_t away = 0;    // is isolated
};

BehindInTwo::BehindInTwo(Cluster& cluster) {
  cluster.Create({1, 2, 3});
  cluster.Create({1, 2, 3}, other);
  leader = cluster.Leader();
  second = leader % 3 + 1;
  away = second % 3 + 1;
  const uint64_t first_of_other = cluster.Leader(other);
  if (first_of_other != second) {
    EXPECT_TRUE(cluster.engine(first_of_other).TransferLeadership(other, NodeId(second)));
    EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Leader(other) == second; }));
  }
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 500);
  for (int i = 0; i < 500; ++i) {
    EXPECT_TRUE(cluster.Put(second, "key" + std::to_string(i % 50), Bytes(20'000, 'x'), other));
    if (i % 50 == 0) {
      EXPECT_TRUE(cluster.node(second).store().Flush());
    }
  }
}

TEST(Snapshot, WhoWaitsForAPlaceIsNotCopiedAgain) {
  EngineOptions options = SmallLog();
  options.snapshots_max = 1;
  Cluster cluster(3, options);
  const BehindInTwo behind(cluster);
  int waits = 0;
  cluster.network.filter = [&](NodeId, NodeId, PeerMessage& message) {
    for (const SnapshotReply& reply : message.snapshot_replies) {
      if (reply.answer == SnapshotAnswer::kContinue && reply.offset == 0) ++waits;
    }
    return true;
  };
  cluster.Isolate(behind.away, false);
  const Engine& away = cluster.engine(behind.away);
  EXPECT_TRUE(cluster.RunUntil([&] {
    return away.Look(kGroup)->applied_index > raft::LogIndex(400) &&
           away.Look(behind.other)->applied_index > raft::LogIndex(400);
  }));
  EXPECT_GT(waits, 0);
  EXPECT_GE(away.counters().snapshots_installed, 2u);
  EXPECT_EQ(away.counters().snapshots_refused, 0u);
}

TEST(Snapshot, OneThatIsSilentMakesRoomForOthers) {
  EngineOptions options = SmallLog();
  options.snapshots_max = 1;
  Cluster cluster(3, options);
  const BehindInTwo behind(cluster);
  // Of the first group nothing arrives but the beginning, and that before anything of the other.
  bool begun = false;
  cluster.network.filter = [&](NodeId, NodeId, PeerMessage& message) {
    std::erase_if(message.chunks, [&](const SnapshotChunk& chunk) {
      if (chunk.group != kGroup) return !begun;
      const bool first = !std::exchange(begun, true);
      return !first;
    });
    return true;
  };
  cluster.Isolate(behind.away, false);
  EXPECT_TRUE(cluster.RunUntil([&] {
    const auto status = cluster.engine(behind.away).Look(behind.other);
    return status->applied_index == cluster.engine(behind.second).Look(behind.other)->last_index;
  }));
  cluster.network.filter = nullptr;
  EXPECT_TRUE(cluster.RunUntil(
      [&] { return cluster.engine(behind.away).counters().snapshots_installed > 1; }, 60'000));
}

TEST(Snapshot, ALateChunkOfOneDoesNotEndTheNext) {
  Cluster cluster(3, SmallLog());
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  cluster.Run(1'000);
  PeerMessage late;
  cluster.network.filter = [&](NodeId, NodeId, PeerMessage& message) {
    if (!message.chunks.empty() && late.chunks.empty()) late.chunks = message.chunks;
    return true;
  };
  for (const bool again : {false, true}) {
    cluster.Isolate(away);
    WriteMuch(cluster, leader, 500);
    cluster.Isolate(away, false);
    if (!again) cluster.Run(10'000);
  }
  ASSERT_TRUE(cluster.StepUntil([&] { return cluster.engine(away).Look(kGroup)->installing; }));
  cluster.network.Send(NodeId(leader), NodeId(away), std::move(late));
  cluster.Run(10'000);
  EXPECT_FALSE(cluster.engine(away).Look(kGroup)->installing);
  ExpectEqualData(cluster, leader, away);
}

TEST(Snapshot, OneThatWasBentOnTheWayIsDiscarded) {
  Cluster cluster(3, SmallLog());
  cluster.Create({1, 2, 3});
  const uint64_t leader = cluster.Leader();
  const uint64_t away = leader % 3 + 1;
  ASSERT_TRUE(cluster.Put(leader, "old", "state"));
  cluster.Run(1'000);
  cluster.Isolate(away);
  WriteMuch(cluster, leader, 2'000);
  bool bend = true;
  cluster.network.filter = [&](NodeId, NodeId, PeerMessage& message) {
    for (SnapshotChunk& chunk : message.chunks) {
      Bytes data = *chunk.data;
      if (bend && data.size() > 100) data[data.size() - 50] ^= 1;
      chunk.data = std::make_shared<const Bytes>(std::move(data));
    }
    return true;
  };
  cluster.Isolate(away, false);
  ASSERT_TRUE(
      cluster.RunUntil([&] { return cluster.engine(away).counters().snapshots_refused > 1; }));
  EXPECT_EQ(cluster.Stored(away, "old"), "state");
  EXPECT_EQ(cluster.engine(away).counters().snapshots_installed, 0u);
  bend = false;
  cluster.Run(10'000);
  ExpectEqualData(cluster, leader, away);
}

}  // namespace
}  // namespace metaring::strong
