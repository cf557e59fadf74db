// SPDX-License-Identifier: Apache-2.0
//
// A node starts from an old copy of its disk and forms a majority with a lagging node. Each seed
// draws the elections and writes of both histories, and what clients do when the two meet.
#include <gtest/gtest.h>

#include <string>

#include "kvnode/base/random.h"
#include "kvnode/raft/term.h"
#include "tests/unit/strong/integrity_fixture.h"

namespace metaring::strong {
namespace {

class OldCopy : public Integrity, public testing::WithParamInterface<uint64_t> {
 protected:
  OldCopy() : Integrity(WithTermIds()), random(GetParam()) {}

  // Each term begins with the same command in both histories, so fingerprints cannot tell them
  // apart. The last write is `value`, under "key-0".
  void MakeHistory(uint64_t one, uint64_t other, const Bytes& value) {
    for (const uint64_t id : {one, other}) cluster.node(id).Start();
    Write("same", 1);
    for (uint64_t elections = random.Below(3); elections > 0; --elections) {
      const uint64_t from = cluster.Leader();
      (void)cluster.engine(from).TransferLeadership(kGroup, NodeId(from == one ? other : one));
      cluster.Run(1'000);
      Write("same", 1);
    }
    Write(value, 1 + static_cast<int>(random.Below(20)));
    if (random.OneIn(4)) TrimLogs({one, other});
  }

  // A read that succeeds must return the last acknowledged write.
  void ReadEverywhere() {
    for (const uint64_t id : ids) {
      if (!cluster.node(id).up()) continue;
      for (const ReadMode mode : {ReadMode::kLease, ReadMode::kReadIndex}) {
        const auto value = cluster.Get(id, mode, "key-0");
        EXPECT_EQ(value.value_or("second"), "second") << "node " << id;
      }
    }
  }

  Random random;
};

TEST_P(OldCopy, DivergenceStopsTheGroupBeforeAReadIsWrong) {
  for (const uint64_t id : ids) Stop(id);
  const NodeImage image = ImageOf(second);
  MakeHistory(leader, second, "first");
  for (const uint64_t id : {leader, second}) Stop(id);
  Restore(second, image);
  MakeHistory(second, third, "second");
  if (random.OneIn(2)) Stop(random.OneIn(2) ? second : third);

  cluster.node(leader).Start();
  for (int round = 0; round < 100 && !Look(leader).diverged; ++round) {
    for (const uint64_t id : ids) {
      if (!cluster.node(id).up()) continue;
      (void)cluster.engine(id).TransferLeadership(kGroup, NodeId(leader));
      for (uint64_t puts = random.Below(30); puts > 0; --puts) {
        cluster.engine(id).Propose(kGroup, PutCommand("other", "v"), log::SpaceUse::kNormal,
                                   [](const Result<state::Applied>&) {});
      }
    }
    ReadEverywhere();
    cluster.Run(100);
  }
  for (const uint64_t id : ids) {
    if (!cluster.node(id).up()) cluster.node(id).Start();
  }
  ASSERT_TRUE(cluster.RunUntil([&] { return AllDiverged(); }));
  for (const uint64_t id : ids) {
    EXPECT_EQ(cluster.Stored(id, "key-0"), id == leader ? "first" : "second");
  }
  const uint64_t kept = random.OneIn(2) ? leader : third;
  Choose(kept);
  ExpectEverywhere(kept == leader ? "first" : "second");
}

INSTANTIATE_TEST_SUITE_P(Seeds, OldCopy, testing::Range<uint64_t>(1, 101));

TEST_F(Integrity, TheOnlyReplicaOfAGroupStopsOnAnOldCopyUntilItIsKept) {
  constexpr GroupId kSole = GroupOf(ClassId(2), SlotId(8));
  const auto is_stopped = [&] { return cluster.engine(second).Look(kSole)->stopped; };
  cluster.Create({second}, kSole);
  ASSERT_EQ(cluster.Leader(kSole), second);
  const NodeImage image = ImageOf(second);
  Write("new", 10);
  Stop(second);
  Restore(second, image);
  cluster.node(second).Start();
  ExpectEverywhere("new");
  EXPECT_TRUE(is_stopped());
  cluster.node(second).Crash();
  cluster.node(second).Start();
  EXPECT_TRUE(is_stopped());
  ASSERT_TRUE(cluster.engine(second).KeepCopy(kSole));
  EXPECT_EQ(cluster.Leader(kSole), second);
}

TEST_F(Integrity, TheChildOfASplitThatAnOldCopyReplaysLosesItsVote) {
  constexpr GroupId kSplitOff = GroupOf(ClassId(256), kSlot);
  sim::SimNode& node = cluster.node(second);
  ASSERT_TRUE(node.store().Flush());
  node.flushes_held = true;
  ASSERT_TRUE(cluster.engine(leader).Split({kGroup, kScope.keyspace, kSplitOff}));
  ASSERT_NE(cluster.Leader(kSplitOff), 0U);
  // This entry logs that the split is committed.
  cluster.engine(leader).Propose(kGroup, PutCommand("k", "v", {kSlot, KeyspaceId(6)}),
                                 log::SpaceUse::kNormal, [](const Result<state::Applied>&) {});
  cluster.Run(100);
  node.Crash();
  const NodeImage image = ImageOf(second);
  node.flushes_held = false;
  node.Start();
  ASSERT_TRUE(cluster.Put(cluster.Leader(kSplitOff), "key", "new", kSplitOff));
  cluster.Run(5'000);
  Stop(second);
  Restore(second, image);
  node.Start();
  node.flushes_held = true;
  cluster.Run(500);
  node.flushes_held = false;
  EXPECT_TRUE(cluster.StepUntil(
      [&] {
        const auto child = cluster.engine(second).Look(kSplitOff);
        return child && child->damaged;
      },
      100'000));
}

class SoleReplica : public Integrity {
 protected:
  static constexpr GroupId kSole = GroupOf(ClassId(2), SlotId(8));

  SoleReplica() : Integrity(WithTermIds()) {
    cluster.Create({second}, kSole);
    EXPECT_EQ(cluster.Leader(kSole), second);
  }
  GroupStatus Sole() { return cluster.engine(second).Look(kSole).value(); }
  bool Leads() { return Sole().role == raft::Role::kLeader; }
};

TEST_F(SoleReplica, OnAnOldCopyItNeverLeads) {
  const NodeImage image = ImageOf(second);
  Write("new", 10);
  Stop(second);
  Restore(second, image);
  cluster.node(second).Start();
  const raft::Term term = Sole().term;
  EXPECT_EQ(Sole().role, raft::Role::kFollower);
  ASSERT_TRUE(cluster.StepUntil([&] { return Leads() || Sole().stopped; }));
  EXPECT_TRUE(Sole().stopped);
  EXPECT_EQ(Sole().term, term);
}

TEST_F(SoleReplica, OnAnOldCopyItStaysStoppedAfterACrashBeforeTheFlush) {
  const NodeImage image = ImageOf(second);
  Write("new", 10);
  Stop(second);
  Restore(second, image);
  sim::SimNode& node = cluster.node(second);
  node.Start();
  node.flushes_held = true;
  ASSERT_TRUE(cluster.StepUntil([&] { return Sole().stopped; }));
  cluster.Run(200);
  node.Crash();
  node.flushes_held = false;
  node.Start();
  cluster.Run(5'000);
  EXPECT_TRUE(Sole().stopped);
}

TEST_F(SoleReplica, AfterARestartItLeadsOnceThePeersHaveAnswered) {
  Stop(second);
  cluster.node(second).Start();
  EXPECT_TRUE(cluster.RunUntil([&] { return Leads(); }, 200));
}

TEST_F(SoleReplica, ItDoesNotWaitLongForPeersThatAreCutOff) {
  Stop(second);
  cluster.Isolate(second);
  cluster.node(second).Start();
  EXPECT_TRUE(cluster.RunUntil([&] { return Leads(); }, 3'500));
}

class TermIds : public Integrity {
 protected:
  TermIds() : Integrity(AcceptingIf(&is_upgraded)) {}
  ~TermIds() override { is_upgraded = false; }

  static EngineOptions AcceptingIf(const bool* flag) {
    EngineOptions options = WithChecks();
    options.integrity.peers_accept_term_ids = [flag] { return *flag; };
    return options;
  }

  raft::Term Reelect() {
    const uint64_t former = cluster.Leader();
    Stop(former);
    Write("new", 1);
    cluster.node(former).Start();
    ExpectEverywhere("new");
    return Look(cluster.Leader()).term;
  }

  static inline bool is_upgraded = false;  // the base class reads it during construction
};

TEST_F(TermIds, BeginAtTheFirstElectionAfterTheUpgradeAndKeepCounting) {
  const raft::Term before = Reelect();
  EXPECT_FALSE(raft::HasId(before));
  is_upgraded = true;
  const raft::Term after = Reelect();
  EXPECT_TRUE(raft::HasId(after));
  EXPECT_GT(raft::ElectionOf(after), raft::ElectionOf(before));
  EXPECT_LT(raft::ElectionOf(after), raft::ElectionOf(before) + 5);
}

}  // namespace
}  // namespace metaring::strong
