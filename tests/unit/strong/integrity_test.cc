// SPDX-License-Identifier: Apache-2.0
//
// Rolled-back nodes, diverged histories, lost pages and the scrub.
#include <gtest/gtest.h>

#include <string>

#include "kvnode/state/layout.h"
#include "kvnode/strong/group/history.h"
#include "kvnode/strong/integrity/stored_copies.h"
#include "tests/unit/strong/integrity_fixture.h"

namespace metaring::strong {
namespace {

TEST_F(Integrity, ARolledBackNodeCatchesUpEachTime) {
  const NodeImage image = ImageOf(second);
  for (const char* const value : {"new", "newer"}) {
    Write(value, 10);
    Stop(second);
    Restore(second, image);
    cluster.node(second).Start();
    ExpectEverywhere(value);
    EXPECT_EQ(cluster.engine(second).counters().rollbacks, 1u);
  }
}

TEST_F(Integrity, ACrashOrNewDisksAreNoRollback) {
  cluster.node(second).Crash();
  cluster.node(second).Start();
  cluster.node(third).ReplaceDisks();
  cluster.node(third).Start();
  cluster.engine(third).RecreateGroup(kGroup, raft::WriteAck::kMajority, {}, [](const Status&) {});
  cluster.Run(100);
  ExpectEverywhere("old");
  for (const uint64_t id : ids) EXPECT_EQ(cluster.engine(id).counters().rollbacks, 0u);
}

TEST_F(Integrity, ARolledBackNodeFormsNoMajorityWithOneThatKnowsIt) {
  const NodeImage image = ImageOf(second);
  ASSERT_TRUE(cluster.engine(leader).TransferLeadership(kGroup, NodeId(third)));
  cluster.Run(1'000);
  Write("heard", 1);
  cluster.Isolate(third);
  cluster.Run(3'000);
  Write("acknowledged", 10);
  Stop(leader);
  Stop(second);
  Restore(second, image);
  cluster.node(second).Start();
  cluster.Isolate(third, false);
  EXPECT_FALSE(cluster.RunUntil(
      [&] { return Look(second).leader != NodeId() || Look(third).leader != NodeId(); }));
  cluster.node(leader).Start();
  ExpectEverywhere("acknowledged");
}

TEST_F(Integrity, ALongerHistoryOfTheMinorityStopsTheGroupAndCanBeKept) {
  Fork(10, 2);
  ASSERT_TRUE(cluster.RunUntil([&] { return AllDiverged(); }));
  for (const uint64_t id : ids) {
    cluster.Run(100);
    cluster.node(id).Crash();
    cluster.node(id).Start();
    EXPECT_TRUE(Look(id).stopped);
    EXPECT_FALSE(cluster.Put(id, "key-0", "refused"));
    EXPECT_EQ(cluster.Stored(id, "key-0"), id == leader ? "first" : "second");
  }
  Choose(leader);
  ExpectEverywhere("first");
  Stop(leader);
  Write("without it", 1);
}

TEST_F(Integrity, AShorterHistoryWithTheSameTermsIsFoundByItsFingerprint) {
  Fork(2, 10);
  ASSERT_TRUE(cluster.RunUntil([&] { return AllDiverged(); }));
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(cluster.Stored(leader, "key-" + std::to_string(i)), i < 2 ? "first" : "old");
  }
  Choose(third);
  ExpectEverywhere("second");
}

TEST_F(Integrity, ASnapshotDoesNotOverwriteALongerHistory) {
  Fork(10, 2, true);
  ASSERT_TRUE(cluster.RunUntil([&] { return AllDiverged(); }));
  Choose(leader);
  ExpectEverywhere("first");
}

TEST_F(Integrity, ASnapshotDoesNotOverwriteAHistoryWithTheSameTerms) {
  Fork(2, 10, true);
  ASSERT_TRUE(cluster.RunUntil([&] { return AllDiverged(); }));
  EXPECT_EQ(cluster.Stored(leader, "key-0"), "first");
  Choose(third);
  ExpectEverywhere("second");
}

TEST_F(Integrity, ASnapshotReplacesAReplicaThatOnlyLags) {
  Stop(leader);
  Write("new", 10);
  TrimLogs({second, third});
  cluster.node(leader).Start();
  ExpectEverywhere("new");
  EXPECT_EQ(cluster.engine(leader).counters().snapshots_installed, 1u);
}

TEST_F(Integrity, ADamagedLearnerOfOneVoterIsRebuilt) {
  ASSERT_TRUE(cluster.engine(leader).SetVoters(kGroup, {NodeId(leader)}));
  ASSERT_TRUE(cluster.RunUntil([&] { return Look(leader).members.size() == 1; }));
  cluster.Run(1'000);
  ASSERT_TRUE(cluster.engine(leader).ChangeConfiguration(
      kGroup, raft::Configuration({{.node = NodeId(leader)},
                                   {.node = NodeId(second), .role = raft::MemberRole::kLearner}})));
  Write("new", 10);
  Stop(second);
  EditStore(second, [](store::Txn& txn) { txn.Delete(DataKey("key-3")); });
  ASSERT_TRUE(MarkIncomplete(cluster.node(second).store(), {{DataKey("key-2"), DataKey("key-4")}}));
  cluster.node(second).Start();
  Write("newer", 1);
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(second, "key-3") == "new"; }));
}

TEST_F(Integrity, OnlyAStoppedCopyIsKeptOrDiscarded) {
  EXPECT_EQ(cluster.engine(second).KeepCopy(kGroup).error().code, ErrorCode::kNotFound);
  Status discarded;
  cluster.engine(second).DiscardCopy(kGroup, [&](const Status& status) { discarded = status; });
  cluster.Run(100);
  EXPECT_FALSE(discarded);
  ExpectEverywhere("old");
}

TEST_F(Integrity, VerifyComparesAtOneIndexWhileWritesGoOn) {
  Engine& engine = cluster.engine(leader);
  for (int round = 0; round < 20; ++round) {
    engine.Verify({});
    for (int i = 0; engine.verification().pending > 0; ++i) {
      engine.Propose(kGroup, PutCommand("key-0", std::to_string(i)), log::SpaceUse::kNormal,
                     [](const Result<state::Applied>&) {});
      cluster.time.Run(50'000);
    }
    const GroupCheck check = engine.verification().groups.at(kGroup);
    EXPECT_EQ(check.outcome, CheckOutcome::kEqual);
    EXPECT_EQ(check.records, 10u);
  }
}

TEST_F(Integrity, VerifyNamesAReplicaThatIsDown) {
  Stop(third);
  cluster.Run(2'000);
  const GroupCheck check = Verify();
  EXPECT_EQ(check.outcome, CheckOutcome::kIncomplete);
  EXPECT_EQ(check.missing, std::vector{NodeId(third)});
}

TEST_F(Integrity, VerifyRebuildsADamagedReplica) {
  Stop(second);
  DamageRecord(second, "key-3");
  cluster.node(second).Start();
  cluster.Run(2'000);
  const GroupCheck check = Verify();
  EXPECT_EQ(check.outcome, CheckOutcome::kDamaged);
  EXPECT_EQ(check.damaged, std::vector{NodeId(second)});
  ExpectEverywhere("old");
}

TEST_F(Integrity, VerifyLetsNoMajorityOverwriteAnIntactReplica) {
  for (const uint64_t id : {second, third}) {
    Stop(id);
    EditStore(id, [](store::Txn& txn) { txn.Delete(DataKey("key-3")); });
    cluster.node(id).Start();
  }
  cluster.Run(5'000);
  EXPECT_EQ(Verify().outcome, CheckOutcome::kDiverged);
  EXPECT_TRUE(cluster.RunUntil([&] { return AllDiverged(); }));
  EXPECT_EQ(cluster.Stored(leader, "key-3"), "old");
}

class IntegrityOfHistory : public Integrity, public testing::WithParamInterface<state::KeyKind> {};

TEST_P(IntegrityOfHistory, VerifyFindsALostRow) {
  state::Transaction put;
  put.terms = {100, {.keep_versions = 3, .epoch = 2}};
  put.then_ops.push_back({.key = "key-3", .value = "new", .ttl_ms = 50});
  cluster.engine(leader).Propose(kGroup, state::EncodeCommand(kScope, 1, put),
                                 log::SpaceUse::kNormal, [](const Result<state::Applied>&) {});
  cluster.Run(1'000);
  ASSERT_EQ(Verify().outcome, CheckOutcome::kEqual);
  const Bytes prefix = state::StoreKey(kScope, GetParam(), "");
  Stop(second);
  const NodeImage image = ImageOf(second);
  const auto row = image.pairs.lower_bound(prefix);
  ASSERT_TRUE(row != image.pairs.end() && row->first.starts_with(prefix));
  EditStore(second, [&](store::Txn& txn) { txn.Delete(row->first); });
  cluster.node(second).Start();
  cluster.Run(5'000);
  EXPECT_EQ(Verify().outcome, CheckOutcome::kDiverged);
}

INSTANTIATE_TEST_SUITE_P(Kinds, IntegrityOfHistory,
                         testing::Values(state::KeyKind::kRetention, state::KeyKind::kHistory,
                                         state::KeyKind::kOldVersion, state::KeyKind::kTimer),
                         [](const testing::TestParamInfo<state::KeyKind>& each) {
                           return std::string(1, static_cast<char>(each.param));
                         });

TEST_F(Integrity, AnIncompleteReplicaServesNothingUntilItIsRebuilt) {
  Stop(leader);
  EditStore(leader, [](store::Txn& txn) { txn.Delete(DataKey("key-3")); });
  store::Store& store = cluster.node(leader).store();
  EXPECT_FALSE(MarkIncomplete(store, {{DataKey("key-9"), {}}}));
  EXPECT_EQ(MarkIncomplete(store, {{{}, Bytes("\0\1", 2)}}), std::vector<GroupId>());
  EXPECT_EQ(MarkIncomplete(store, {{DataKey("key-2"), DataKey("key-4")}}), std::vector{kGroup});
  cluster.Isolate(leader);
  cluster.node(leader).Start();
  cluster.Run(3'000);
  EXPECT_TRUE(Look(leader).incomplete && Look(leader).unsound);
  EXPECT_FALSE(cluster.Get(leader, ReadMode::kStale, "key-3"));
  cluster.Isolate(leader, false);
  ExpectEverywhere("old");
}

TEST_F(Integrity, AnIdleDiskThatHangsIsNoticed) {
  cluster.Run(20'000);
  EXPECT_EQ(cluster.engine(second).counters().disk_stall_millis, 0u);
  cluster.node(second).syncs_held = true;
  cluster.Run(12'000);
  EXPECT_GE(cluster.engine(second).counters().disk_stall_millis, 5'000u);
  cluster.node(second).syncs_held = false;
  cluster.Run(2'000);
  EXPECT_EQ(cluster.engine(second).counters().disk_stall_millis, 0u);
}

TEST_F(Integrity, ATrimmedLogStillStarts) {
  Write(Bytes(200'000, 'v'), 25);
  const log::Lsn target = cluster.engine(second).TrimLog();
  cluster.Run(1'000);
  EXPECT_GT(cluster.node(second).log().begin().value(), 0u);
  EXPECT_LE(cluster.node(second).log().begin(), target);
  cluster.node(second).Crash();
  cluster.node(second).Start();
  ExpectEverywhere(Bytes(200'000, 'v'));
}

// The group moves to nodes 4 and 5 while `leader` is down.
class IntegrityOfAMovedGroup : public Integrity {
 protected:
  IntegrityOfAMovedGroup() : Integrity(WithChecks(), 3, 2) {}

  void MoveAway() {
    Stop(leader);
    for (const NodeId node : target) {
      cluster.engine(node.value())
          .CreateGroup(kGroup, raft::WriteAck::kMajority, {}, [](const Status&) {});
    }
    cluster.Run(500);
    ASSERT_TRUE(cluster.RunUntil(
        [&] {
          for (const uint64_t id : {second, third, uint64_t{4}, uint64_t{5}}) {
            (void)cluster.engine(id).SetVoters(kGroup, target);
          }
          return Look(4).members.size() == 2 && Look(4).configuration_index <= Look(4).commit_index;
        },
        60'000));
    cluster.Run(3'000);
    for (const uint64_t id : {second, third}) Stop(id);
    cluster.node(leader).Start();
    cluster.Run(100);
    EXPECT_TRUE(Look(leader).sole_history);
    cluster.engine(leader).AskIfLeft(kGroup, target);
    cluster.Run(3'000);
  }

  const std::vector<NodeId> target{NodeId(4), NodeId(5)};
};

TEST_F(IntegrityOfAMovedGroup, AReplicaThatOnlyLagsMayBeErased) {
  MoveAway();
  EXPECT_TRUE(Look(leader).left);
  EXPECT_FALSE(Look(leader).sole_history || Look(leader).diverged || Look(4).diverged);
}

TEST_F(IntegrityOfAMovedGroup, ADivergedReplicaStopsTheGroupAndCanBeKept) {
  Fork(2, 10);
  MoveAway();
  EXPECT_TRUE(Look(leader).sole_history);
  ASSERT_TRUE(Look(leader).diverged && Look(4).diverged && Look(5).diverged);
  for (const NodeId node : target) {
    cluster.engine(node.value()).DiscardCopy(kGroup, [](const Status&) {});
  }
  cluster.Run(3'000);
  ASSERT_TRUE(cluster.engine(leader).KeepCopy(kGroup, target));
  EXPECT_TRUE(cluster.RunUntil([&] {
    return cluster.Stored(4, "key-0") == "first" && cluster.Stored(5, "key-9") == "old";
  }));
}

class IntegrityAfterManyTerms : public Integrity {
 protected:
  IntegrityAfterManyTerms() : Integrity(Saving(this)) {}

  static EngineOptions Saving(IntegrityAfterManyTerms* test) {
    EngineOptions options = WithChecks();
    options.integrity.save_copy = [test](GroupId) -> Status {
      if (!test->has_space) return Fail(ErrorCode::kNoSpace, "the disk is full");
      test->saved.push_back(test->cluster.Stored(test->leader, "key-0").value_or(""));
      return {};
    };
    return options;
  }

  bool has_space = false;
  std::vector<Bytes> saved;
};

TEST_F(IntegrityAfterManyTerms, AReplicaThatCannotBeComparedIsSavedBeforeItIsReplaced) {
  Fork(2, 10);
  Stop(leader);
  const uint64_t term = Look(second).term.value() + kHistoryRunsMax + 2;
  ASSERT_TRUE(cluster.RunUntil(
      [&] {
        const uint64_t from = cluster.Leader();
        (void)cluster.engine(from).TransferLeadership(kGroup,
                                                      NodeId(from == second ? third : second));
        cluster.Run(200);
        return Look(second).term.value() > term;
      },
      600'000));
  TrimLogs({second, third});
  cluster.node(leader).Start();
  cluster.Run(5'000);
  EXPECT_EQ(cluster.Stored(leader, "key-0"), "first");
  has_space = true;
  EXPECT_TRUE(
      cluster.RunUntil([&] { return cluster.Stored(leader, "key-0") == "second"; }, 60'000));
  EXPECT_EQ(saved, std::vector<Bytes>{"first"});
}

class IntegrityOfTwo : public Integrity {
 protected:
  IntegrityOfTwo() : Integrity(WithChecks(), 2) {}
};

TEST_F(IntegrityOfTwo, ARolledBackNodeCatchesUp) {
  const NodeImage image = ImageOf(second);
  Write("new", 10);
  Stop(second);
  Restore(second, image);
  cluster.node(second).Start();
  ExpectEverywhere("new");
}

TEST_F(IntegrityOfTwo, ADamagedLeaderDoesNotRemoveTheIntactReplica) {
  Stop(second);
  DamageRecord(second, "key-3");
  cluster.node(second).Start();
  cluster.Run(10'000);  // a node that has just restarted accepts no transfer
  if (cluster.Leader() != second) {
    ASSERT_TRUE(cluster.engine(cluster.Leader()).TransferLeadership(kGroup, NodeId(second)));
  }
  ASSERT_TRUE(cluster.RunUntil([&] { return Look(second).role == raft::Role::kLeader; }));
  cluster.Run(500);
  cluster.engine(second).Verify({});
  ASSERT_TRUE(cluster.RunUntil([&] { return Look(second).unsound; }));
  ASSERT_TRUE(cluster.engine(second).SetVoters(kGroup, {NodeId(second)}));
  ExpectEverywhere("old");
  EXPECT_EQ(Look(second).members.size(), 2U);
  EXPECT_EQ(cluster.Stored(second, "key-3"), "old");
}

class IntegrityBeforeUpgrade : public Integrity {
 protected:
  IntegrityBeforeUpgrade() : Integrity(EngineOptions()) {}
};

TEST_F(IntegrityBeforeUpgrade, ARolledBackNodeShowsAsStalled) {
  const NodeImage image = ImageOf(second);
  Write("new", 10);
  Stop(second);
  Restore(second, image);
  cluster.node(second).Start();
  Write("newer", 1);
  cluster.Run(5'000);
  for (const MemberStatus& member : Look(leader).members) {
    EXPECT_EQ(member.stalled, member.node == NodeId(second));
  }
}

class BackgroundScrub : public Integrity {
 protected:
  BackgroundScrub() : Integrity(WithChecks(30 * kIntegritySecond)) {}
};

TEST_F(BackgroundScrub, FindsDamageAfterAStart) {
  Stop(second);
  DamageRecord(second, "key-0");
  cluster.node(second).Start();
  cluster.Run(100);
  EXPECT_TRUE(Look(second).unsound);
  ExpectEverywhere("old");
}

TEST_F(BackgroundScrub, KeepsToItsRate) {
  Write(Bytes(100'000, 'v'), 20);
  Engine& engine = cluster.engine(leader);
  ASSERT_TRUE(cluster.RunUntil([&] { return engine.counters().scrubbed_bytes > 0; }, 40'000));
  cluster.Run(4'000);
  EXPECT_LT(engine.counters().scrubbed_bytes, 1'500'000u);
  EXPECT_TRUE(cluster.RunUntil([&] { return engine.counters().scrubbed_groups == 1; }));
  EXPECT_GT(cluster.engine(second).counters().scrubbed_bytes, 2'000'000u);
  EXPECT_FALSE(Look(leader).diverged);
}

}  // namespace
}  // namespace metaring::strong
