// SPDX-License-Identifier: Apache-2.0
//
// Old copies that only a mark on disk, or a node's list of starts, reveals.
#include <gtest/gtest.h>

#include <map>

#include "tests/unit/strong/integrity_fixture.h"

namespace metaring::strong {
namespace {

class StoredMarks : public Integrity {
 protected:
  StoredMarks() : Integrity(WithTermIds()) {}

  uint64_t Rollbacks(uint64_t id) { return cluster.engine(id).counters().rollbacks; }
  void WriteAndStoreMarks(const Bytes& value) {
    Write(value, 3);
    cluster.Run(3'000);
  }
  void StopAll() {
    for (const uint64_t id : ids) Stop(id);
  }
  void StartAll() {
    for (const uint64_t id : ids) cluster.node(id).Start();
  }
  bool HasLeader() {
    return std::ranges::any_of(ids, [this](uint64_t id) {
      return cluster.node(id).up() && Look(id).role == raft::Role::kLeader;
    });
  }

  // `leader` alone has an acknowledged write, and has forgotten that it was committed.
  void ExpectTheLastWriteToSurviveAFork(bool trims) {
    Stop(third);
    const NodeImage image = ImageOf(second);
    Stop(second);
    cluster.node(second).Start();
    cluster.Run(4'000);
    ASSERT_TRUE(cluster.Put(cluster.Leader(), "key-0", "first"));
    for (const uint64_t id : {leader, second}) cluster.node(id).Crash();
    Restore(second, image);
    for (const uint64_t id : {second, third}) cluster.node(id).Start();
    Write("second", 3);
    if (trims) TrimLogs({second, third});
    cluster.node(leader).Start();
    ASSERT_EQ(cluster.Stored(leader, "key-0"), "old");
    ASSERT_LE(Look(leader).commit_index.value(), 11U) << "log matching would find the fork";
    ASSERT_TRUE(cluster.RunUntil([&] { return AllDiverged(); }));
    Choose(leader);
    ExpectEverywhere("first");
  }
};

TEST_F(StoredMarks, AnOldCopyFormsNoMajorityWithALaggingNodeThatHasRestarted) {
  const NodeImage image = ImageOf(second);
  WriteAndStoreMarks("heard");
  Stop(third);
  Write("new", 1);
  for (const uint64_t id : {leader, second}) Stop(id);
  Restore(second, image);
  for (const uint64_t id : {second, third}) cluster.node(id).Start();
  EXPECT_FALSE(cluster.RunUntil([&] { return HasLeader(); }, 10'000));
  cluster.node(leader).Start();
  ExpectEverywhere("new");
}

TEST_F(StoredMarks, AnOldCopyThatOutgrewItsLossAndRestartedIsNoticed) {
  constexpr GroupId kSole = GroupOf(ClassId(2), SlotId(7));
  cluster.Create({second}, kSole);
  const NodeImage image = ImageOf(second);
  WriteAndStoreMarks("new");
  StopAll();
  Restore(second, image);
  cluster.node(second).Start();
  ASSERT_TRUE(cluster.Put(cluster.Leader(kSole), "large", Bytes(100'000, 'v'), kSole));
  Stop(second);
  StartAll();
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.engine(second).Look(kSole)->stopped; }));
  EXPECT_EQ(Rollbacks(second), 1U);
}

TEST_F(StoredMarks, AnOldCopyDoesNotLeadAGroupThatItFoundsBeforeItIsNoticed) {
  constexpr GroupId kSole = GroupOf(ClassId(2), SlotId(7));
  WriteAndStoreMarks("old");
  TrimLogs({second});  // so that the image has no uncommitted tail
  const NodeImage image = ImageOf(second);
  WriteAndStoreMarks("new");
  Stop(second);
  Restore(second, image);
  cluster.node(second).Start();
  Engine& engine = cluster.engine(second);
  engine.CreateGroup(kSole, raft::WriteAck::kMajority,
                     raft::Configuration::OfVoters({NodeId(second)}), [](const Status&) {});
  ASSERT_TRUE(cluster.RunUntil([&] { return Rollbacks(second) == 1; }));
  EXPECT_EQ(engine.Look(kSole)->term, raft::Term());
  EXPECT_TRUE(engine.Look(kSole)->stopped);
}

TEST_F(StoredMarks, AnOldCopyThatFoundsAPairAgainVotesForTheOther) {
  constexpr GroupId kPair = GroupOf(ClassId(2), SlotId(8));
  const NodeImage image = ImageOf(second);
  WriteAndStoreMarks("new");
  Stop(second);
  Restore(second, image);
  cluster.node(second).Start();
  ASSERT_TRUE(cluster.RunUntil([&] { return Rollbacks(second) == 1; }));
  const auto voters = raft::Configuration::OfVoters({NodeId(second), NodeId(third)});
  const auto ignore = [](const Status&) {};
  cluster.engine(second).RecreateGroup(kPair, raft::WriteAck::kMajority, voters, ignore);
  cluster.engine(third).CreateGroup(kPair, raft::WriteAck::kMajority, voters, ignore);
  EXPECT_EQ(cluster.Leader(kPair), third);
}

// `second` has just started from an old copy.
class StartedCopy : public StoredMarks {
 protected:
  StartedCopy() { RollBack(); }

  void RollBack() {
    const NodeImage image = ImageOf(second);
    WriteAndStoreMarks("new");
    Stop(second);
    Restore(second, image);
    cluster.node(second).Start();
  }
  bool AwaitNotice() {
    return cluster.RunUntil([&] { return Rollbacks(second) == 1; });
  }
  void Restart() {
    cluster.Run(3'000);
    Stop(second);
    cluster.node(second).Start();
  }
  void Create(uint64_t node, GroupId group, const raft::Configuration& voters) {
    cluster.engine(node).CreateGroup(group, raft::WriteAck::kMajority, voters,
                                     [](const Status&) {});
  }
  raft::Configuration All() const {
    return raft::Configuration::OfVoters({NodeId(leader), NodeId(second), NodeId(third)});
  }
};

TEST_F(StartedCopy, RemembersItsForgottenEpochUntilTheNextRollback) {
  ASSERT_TRUE(AwaitNotice());
  Restart();
  ASSERT_FALSE(Look(second).damaged);
  EXPECT_EQ(cluster.engine(second).ForgottenEpoch(INT64_MAX), INT64_MAX);
  EXPECT_EQ(cluster.engine(second).ForgottenEpoch(7), 7);
  Restart();
  EXPECT_EQ(cluster.engine(second).ForgottenEpoch(INT64_MAX), 7);
  EXPECT_EQ(cluster.engine(second).ForgottenEpoch(9), 7);
  RollBack();
  ASSERT_TRUE(AwaitNotice());
  EXPECT_EQ(cluster.engine(second).ForgottenEpoch(9), 9);
  EXPECT_EQ(cluster.engine(third).ForgottenEpoch(9), std::nullopt);
}

TEST_F(StartedCopy, DoesNotVoteInAGroupThatItJoinsAfterItsRepairAndARestart) {
  constexpr GroupId kJoined = GroupOf(ClassId(2), SlotId(7));
  ASSERT_TRUE(AwaitNotice());
  Restart();
  ASSERT_FALSE(Look(second).damaged);
  Create(second, kJoined, {});
  Create(third, kJoined, All());
  cluster.Run(10'000);
  EXPECT_EQ(cluster.engine(third).Look(kJoined)->leader, NodeId());
  Create(leader, kJoined, All());
  EXPECT_TRUE(cluster.Put(cluster.Leader(kJoined), "key", "value", kJoined));
}

TEST_F(StartedCopy, DoesNotVoteForTheOtherFounderOfAPairThatWasOnAReplacedDisk) {
  constexpr GroupId kPair = GroupOf(ClassId(2), SlotId(8));
  const auto recreate = [&](GroupId group, const raft::Configuration& voters) {
    cluster.engine(second).RecreateGroup(group, raft::WriteAck::kMajority, voters,
                                         [](const Status&) {});
  };
  Stop(second);
  cluster.node(second).ReplaceDisks();
  cluster.node(second).Start();
  recreate(kGroup, All());
  cluster.Run(3'000);
  RollBack();
  ASSERT_TRUE(AwaitNotice());
  const auto founders = raft::Configuration::OfVoters({NodeId(second), NodeId(third)});
  recreate(kPair, founders);
  Create(third, kPair, founders);
  cluster.Run(10'000);
  EXPECT_EQ(cluster.engine(third).Look(kPair)->leader, NodeId());
}

// `second` and `third` form a group, and have images that lack its last write.
class OldPair : public StoredMarks {
 protected:
  static constexpr GroupId kPair = GroupOf(ClassId(2), SlotId(8));

  void SetUp() override {
    StoredMarks::SetUp();
    cluster.Create({second, third}, kPair);
    ASSERT_NE(cluster.Leader(kPair), 0U);
    for (const uint64_t id : {second, third}) images_.emplace(id, ImageOf(id));
    ASSERT_TRUE(cluster.Put(cluster.Leader(kPair), "key", "new", kPair));
    WriteAndStoreMarks("new");
  }
  void StartOldCopy(uint64_t id) {
    Restore(id, images_.at(id));
    cluster.node(id).Start();
  }
  bool GetsLeader() {
    const auto leads = [this](uint64_t id) {
      return cluster.engine(id).Look(kPair)->role == raft::Role::kLeader;
    };
    return cluster.RunUntil([&] { return leads(second) || leads(third); }, 10'000);
  }

 private:
  std::map<uint64_t, NodeImage> images_;
};

TEST_F(OldPair, HasNoLeaderIfBothAreOldCopies) {
  StopAll();
  cluster.node(leader).Start();
  for (const uint64_t id : {second, third}) StartOldCopy(id);
  EXPECT_FALSE(GetsLeader());
}

TEST_F(OldPair, HasNoLeaderIfBothRestartBeforeTheyMeet) {
  for (const uint64_t id : {second, third}) Stop(id);
  for (const uint64_t id : {second, third}) {
    StartOldCopy(id);
    cluster.Run(3'000);
    ASSERT_EQ(Rollbacks(id), 1U);
    Stop(id);
  }
  for (const uint64_t id : {second, third}) cluster.node(id).Start();
  EXPECT_FALSE(GetsLeader());
}

TEST_F(OldPair, StopsIfTheSecondIsNoticedAfterItHasRepairedTheFirst) {
  StopAll();
  cluster.node(leader).Start();
  cluster.node(leader).on_receive = [this](NodeId from, const PeerMessage&) {
    return from != NodeId(third);
  };
  for (const uint64_t id : {second, third}) StartOldCopy(id);
  ASSERT_TRUE(GetsLeader());
  cluster.Run(1'000);
  cluster.node(leader).on_receive = nullptr;
  ASSERT_TRUE(cluster.RunUntil([&] { return Rollbacks(third) == 1; }));
  cluster.Run(1'000);
  EXPECT_FALSE(GetsLeader());
}

TEST_F(OldPair, RepairsOneOldCopyAfterTheOther) {
  for (const uint64_t id : {second, third}) {
    Stop(id);
    StartOldCopy(id);
    cluster.Run(8'000);
    EXPECT_EQ(Rollbacks(id), 1U);
    ASSERT_TRUE(GetsLeader());
    EXPECT_EQ(cluster.Stored(id, "key", kPair), "new");
  }
}

TEST_F(OldPair, RepairsAnOldCopyThatHasRestarted) {
  for (const uint64_t id : {second, third}) Stop(id);
  StartOldCopy(second);
  cluster.Run(3'000);
  Stop(second);
  for (const uint64_t id : {second, third}) cluster.node(id).Start();
  EXPECT_TRUE(cluster.RunUntil([&] { return cluster.Stored(second, "key", kPair) == "new"; }));
}

TEST_F(StoredMarks, EntriesDoNotReplaceAWriteWhoseCommitWasForgotten) {
  ExpectTheLastWriteToSurviveAFork(false);
}

TEST_F(StoredMarks, ASnapshotDoesNotReplaceAWriteWhoseCommitWasForgotten) {
  ExpectTheLastWriteToSurviveAFork(true);
}

TEST_F(StoredMarks, AWriteThatWasNeverCommittedIsReplaced) {
  cluster.Isolate(leader);
  ASSERT_FALSE(cluster.Put(leader, "key-0", "unacknowledged"));
  cluster.node(leader).Crash();
  cluster.Isolate(leader, false);
  Write("new", 1);
  cluster.node(leader).Start();
  ExpectEverywhere("new");
}

TEST_F(StoredMarks, AProcessThatWasRevertedIsNoticedButALateMessageIsNot) {
  LogMark last;
  cluster.node(leader).on_receive = [&](NodeId from, const PeerMessage& message) {
    if (from == NodeId(second)) last = message.mark.value();
    return true;
  };
  Write("new", 1);
  for (const bool is_reverted : {false, true}) {
    PeerMessage message;
    message.mark = last;
    message.mark->durable = is_reverted ? last.durable + 100'000 : last.durable - 1;
    cluster.engine(leader).Receive(NodeId(second), std::move(message));
    cluster.Run(1'000);
    EXPECT_EQ(Rollbacks(second), is_reverted ? 1U : 0U);
  }
  cluster.node(leader).on_receive = nullptr;
  ExpectEverywhere("new");
}

TEST_F(StoredMarks, CopiesOfOneMomentStartByThemselves) {
  WriteAndStoreMarks("kept");
  std::map<uint64_t, NodeImage> images;
  for (const uint64_t id : ids) {
    images.emplace(id, ImageOf(id));
    cluster.Run(20'000);  // an idle cluster stays in that moment
  }
  WriteAndStoreMarks("lost");
  StopAll();
  for (const auto& [id, image] : images) Restore(id, image);
  StartAll();
  ExpectEverywhere("kept");
  for (const uint64_t id : ids) EXPECT_EQ(Rollbacks(id), 0U);
}

TEST_F(StoredMarks, AnIdleClusterStopsStoringThem) {
  cluster.Run(5'000);
  int writes = 0;
  for (int seconds = 0; seconds < 30; ++seconds) {
    const log::Lsn before = cluster.node(leader).log().durable();
    cluster.Run(1'000);
    if (cluster.node(leader).log().durable() > before) ++writes;
  }
  EXPECT_LE(writes, 6) << "one probe of the disk in five seconds";
}

}  // namespace
}  // namespace metaring::strong
