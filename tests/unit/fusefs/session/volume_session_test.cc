// SPDX-License-Identifier: Apache-2.0
#include "fusefs/session/volume_session.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <memory>

#include "fusefs/check/check.h"
#include "fusefs/meta/keys.h"
#include "fusefs/ops/leftovers.h"
#include "fusefs/ops/sessions.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/session/test_mount.h"

namespace metaring::fusefs {
namespace {

// So many renewals of all see through what was removed before the first.
constexpr int kEnough = 4;

class SessionTest : public testing::Test {
 protected:
  // A file with content, open in `two_`.
  Node OpenFile(std::string name, const Bytes& content = "content", Ino parent = kRootIno) {
    const Node file = fs_.Write(fs_.MakeFile(std::move(name), parent), 0, content);
    two_.Open(file);
    return file;
  }
  void Renew(int times = 1) { RenewAll(fs_, {&one_, &two_}, times); }
  uint64_t Inodes() { return StatVolume(fs_.ctx())->inodes_used; }
  void ExpectClean() {
    const auto report = CheckVolume(fs_.ctx(), {});
    ASSERT_OK(report);
    for (const Finding& finding : report->findings) ADD_FAILURE() << finding.what;
  }
  // Nothing is left of what was removed.
  void ExpectNothingLeft() {
    EXPECT_EQ(fs_.CountKeys(keys::LeftoverNotePrefix()), 0u);
    EXPECT_EQ(fs_.CountKeys(keys::LeftoverPrefix(kRootIno)), 0u);
    EXPECT_EQ(fs_.CountKeys(keys::ClaimPrefix(kRootIno)), 0u);
    ExpectClean();
  }

  TestVolume fs_;
  TestMount one_{fs_, "/one"};
  TestMount two_{fs_, "/two"};
};

TEST_F(SessionTest, AFileThatAnotherMountRemovesLivesUntilItIsClosed) {
  for (const Bytes& content : {Bytes("small"), Bytes(200'000, 'x'), Bytes(3 << 20, 'y')}) {
    const Ino ino = OpenFile("a", content).inode.ino;
    ASSERT_OK(one_.Remove(kRootIno, "a"));
    EXPECT_CODE(Lookup(two_.ctx(), kRootIno, "a"), ErrorCode::kNotFound);
    EXPECT_EQ(two_.Read(ino).value_or("?"), content);
    Renew(3 * kEnough);
    EXPECT_EQ(two_.Read(ino).value_or("?"), content);
    ASSERT_OK(two_.Write(ino, "more"));
    EXPECT_EQ(two_.Read(ino)->substr(0, 4), "more");
    EXPECT_EQ(two_.Stat(ino)->inode.nlink, 0u);
    EXPECT_EQ(Inodes(), 2u);
    ExpectClean();
    two_.Close(ino);
    Renew(2);
    EXPECT_EQ(Inodes(), 1u);
    EXPECT_EQ(StatVolume(fs_.ctx())->bytes_used, 0u);
    ASSERT_OK(SweepVolume(fs_.ctx(), false));
    ExpectNothingLeft();
  }
}

TEST_F(SessionTest, AFileThatIsReplacedOrHasLostAllItsLinksLivesToo) {
  const Ino replaced = OpenFile("a", "replaced").inode.ino;
  const Node linked = OpenFile("b", "linked");
  ASSERT_OK(Link(one_.ctx(), {linked.ref(), kRootIno, "c"}));
  fs_.MakeFile("new");
  ASSERT_OK(one_.Move({kRootIno, "new"}, {kRootIno, "a"}));
  ASSERT_OK(one_.Remove(kRootIno, "b"));
  ASSERT_OK(one_.Remove(kRootIno, "c"));
  Renew(kEnough);
  EXPECT_EQ(two_.Read(replaced).value_or("?"), "replaced");
  EXPECT_EQ(two_.Read(linked.inode.ino).value_or("?"), "linked");
  ExpectClean();
  two_.Close(replaced);
  two_.Close(linked.inode.ino);
  Renew(2);
  EXPECT_EQ(Inodes(), 2u);
  ExpectNothingLeft();
}

TEST_F(SessionTest, WithoutOthersWhatIsRemovedGoesWithTheNextRenewal) {
  ASSERT_OK(two_.session().End());
  fs_.MakeFile("a");
  ASSERT_OK(one_.Remove(kRootIno, "a"));
  EXPECT_EQ(StatVolume(one_.ctx())->inodes_used, 1u);  // its user sees it at once
  EXPECT_EQ(Inodes(), 2u);
  RenewAll(fs_, {&one_});
  EXPECT_EQ(Inodes(), 1u);
  EXPECT_EQ(StatVolume(one_.ctx())->inodes_used, 1u);
  ExpectNothingLeft();
}

TEST_F(SessionTest, AFileIsFoundWhereverOthersMoveIt) {
  const Ino here = fs_.MakeDirectory("here").inode.ino;
  const Ino there = fs_.MakeDirectory("there").inode.ino;
  const Ino ino = OpenFile("a", "content", here).inode.ino;
  ASSERT_OK(one_.Move({here, "a"}, {here, "b"}));
  EXPECT_EQ(two_.Read(ino).value_or("?"), "content");
  ASSERT_OK(one_.Move({here, "b"}, {there, "b"}));
  ASSERT_OK(one_.Move({there, "b"}, {kRootIno, "b"}));
  ASSERT_OK(one_.Move({kRootIno, "b"}, {here, "a"}));
  ASSERT_OK(one_.Move({here, "a"}, {there, "c"}));
  ASSERT_OK(two_.Write(ino, "CONTENT"));
  Renew(kEnough);
  ExpectNothingLeft();
  EXPECT_EQ(two_.open().at(ino).place, (Place{there, "c"}));
  EXPECT_EQ(fs_.Read(*Lookup(one_.ctx(), there, "c")), "CONTENT");
  ASSERT_OK(one_.Move({there, "c"}, {here, "d"}));
  ASSERT_OK(one_.Remove(here, "d"));
  ASSERT_OK(Rmdir(one_.ctx(), kRootIno, "here"));
  Renew(kEnough);
  EXPECT_EQ(two_.Read(ino).value_or("?"), "CONTENT");
  two_.Close(ino);
  Renew(2);
  ASSERT_OK(fs_.ctx().usage.Settle(fs_.kv()));
  EXPECT_EQ(Inodes(), 2u);
  Bytes of_here = keys::Header(here);
  of_here.pop_back();
  EXPECT_EQ(fs_.CountKeys(of_here), 0u);
  ExpectNothingLeft();
}

TEST_F(SessionTest, AMountThatHasJustBegunIsRespected) {
  fs_.MakeFile("a");
  Renew();
  TestMount three(fs_, "/three");
  const Node file = *Lookup(three.ctx(), kRootIno, "a");
  three.Open(file);
  // Nobody has seen it yet.
  ASSERT_OK(one_.Remove(kRootIno, "a"));
  Renew(2);
  EXPECT_OK(three.Stat(file.inode.ino));
  RenewAll(fs_, {&one_, &two_, &three}, kEnough);
  EXPECT_OK(three.Stat(file.inode.ino));
  ASSERT_OK(three.session().End());
  Renew(2);
  EXPECT_EQ(Inodes(), 1u);
}

TEST_F(SessionTest, OthersGoOnWithWhatAMountLeavesThatEnds) {
  const Ino ino = OpenFile("a").inode.ino;
  ASSERT_OK(one_.Remove(kRootIno, "a"));
  ASSERT_OK(one_.session().End());
  RenewAll(fs_, {&two_}, kEnough);
  EXPECT_OK(two_.Stat(ino));
  two_.Close(ino);
  RenewAll(fs_, {&two_}, kEnough);
  EXPECT_EQ(Inodes(), 1u);
  ExpectNothingLeft();
}

TEST_F(SessionTest, TheLastMountThatEndsLeavesNothing) {
  const Ino ino = OpenFile("a").inode.ino;
  ASSERT_OK(one_.Remove(kRootIno, "a"));
  Renew(kEnough);
  ASSERT_OK(one_.session().End());
  two_.Close(ino);
  ASSERT_OK(two_.session().End());
  EXPECT_EQ(Inodes(), 1u);
  EXPECT_TRUE(ListSessions(fs_.kv())->empty());
  ExpectNothingLeft();
}

TEST_F(SessionTest, WhatACrashedMountHadOpenAndRemovedGoesWithItsSession) {
  auto crashed = std::make_unique<TestMount>(fs_, "/crashed");
  const Node open = fs_.Write(fs_.MakeFile("open"), 0, "x");
  const Node removed = fs_.Write(fs_.MakeFile("removed"), 0, "x");
  crashed->Open(open);
  crashed->Open(removed);
  ASSERT_OK(one_.Remove(kRootIno, "open"));
  RenewAll(fs_, {&one_, &two_, crashed.get()}, kEnough);
  ASSERT_OK(crashed->Remove(kRootIno, "removed"));
  const uint64_t daemon = crashed->session().options().daemon;
  crashed.reset();
  Renew(6 + 2 * kEnough);
  EXPECT_TRUE(LoadOrphan(fs_.ctx(), kRootIno, open.inode.ino).value()) << "it may be alive";
  ASSERT_OK(DeleteExpiredSessionsOf(fs_.kv(), {daemon}));
  Renew(2 * kEnough);
  EXPECT_EQ(Inodes(), 1u);
  EXPECT_EQ(ListSessions(fs_.kv())->size(), 2u);
  ExpectNothingLeft();
}

TEST_F(SessionTest, AMountThatWasFrozenPastItsLeaseGoesOn) {
  const Ino gone = OpenFile("gone").inode.ino;
  const Ino stays = OpenFile("stays", "stays").inode.ino;
  const Ino moved = OpenFile("moved").inode.ino;
  ASSERT_OK(one_.Remove(kRootIno, "gone"));
  ASSERT_OK(one_.Move({kRootIno, "moved"}, {kRootIno, "elsewhere"}));
  RenewAll(fs_, {&one_}, 5 + kEnough);
  EXPECT_EQ(Inodes(), 3u);
  EXPECT_EQ(ListSessions(fs_.kv())->size(), 1u);
  // What it removes before it knows is found all the same.
  const Ino own = OpenFile("own", "own").inode.ino;
  ASSERT_OK(two_.Remove(kRootIno, "own"));
  RenewAll(fs_, {&two_, &one_});
  EXPECT_EQ(ListSessions(fs_.kv())->size(), 2u);
  EXPECT_EQ(two_.lost(), (std::set<Ino>{gone, moved}));
  EXPECT_CODE(two_.Stat(gone), ErrorCode::kStale);
  EXPECT_CODE(two_.Write(gone, "x"), ErrorCode::kStale);
  EXPECT_EQ(two_.Read(stays).value_or("?"), "stays");
  ASSERT_OK(one_.Remove(kRootIno, "stays"));
  Renew(kEnough);
  EXPECT_EQ(two_.Read(stays).value_or("?"), "stays");
  EXPECT_EQ(two_.Read(own).value_or("?"), "own");
  for (const Ino ino : {gone, stays, moved, own}) two_.Close(ino);
  Renew(2 * kEnough);
  EXPECT_EQ(Inodes(), 2u);
  ExpectNothingLeft();
}

// The second removal relies on the note of the first, which the other mount has deleted.
TEST_F(SessionTest, AMountThatEndsAfterAnUnnoticedExpiryLeavesNothing) {
  fs_.MakeFile("a");
  fs_.MakeFile("b");
  ASSERT_OK(two_.Remove(kRootIno, "a"));
  RenewAll(fs_, {&one_}, 5 + kEnough);
  ASSERT_EQ(fs_.CountKeys(keys::LeftoverNotePrefix()), 0u);
  ASSERT_OK(two_.Remove(kRootIno, "b"));
  ASSERT_OK(two_.session().End());
  RenewAll(fs_, {&one_}, kEnough);
  EXPECT_EQ(Inodes(), 1u);
  ExpectNothingLeft();
}

// `paused_` has an unlinked file and an unnamed one open, and its session has expired.
class ExpiryTest : public SessionTest {
 protected:
  void SetUp() override {
    const Node unlinked = fs_.Write(fs_.MakeFile("unlinked"), 0, "unlinked");
    paused_.Open(unlinked);
    ASSERT_OK(paused_.Remove(kRootIno, "unlinked"));
    RenewAll(fs_, {&paused_, &one_, &two_}, kEnough);
    // This one is not claimed yet.
    MakeRequest make;
    make.parent = kRootIno;
    make.mode = S_IFREG | 0600;
    const Result<Unnamed> unnamed = MakeUnnamed(paused_.ctx(), make);
    ASSERT_OK(unnamed);
    paused_.Open(unnamed->node);
    unlinked_ = unlinked.inode.ino;
    unnamed_ = unnamed->node.inode.ino;
    ASSERT_OK(paused_.Write(unnamed_, "unnamed"));
    Expire();
  }
  void Expire() {
    Renew(5 + 2 * kEnough);
    ASSERT_EQ(ListSessions(fs_.kv())->size(), 2u);
    ASSERT_EQ(Expired().size(), 1u);
  }
  Sessions Expired() { return ListExpiredSessions(fs_.kv()).value(); }
  void Wait(std::chrono::nanoseconds time) { fs_.clock().Advance(time.count()); }
  void ExpectFilesAfterReturn() {
    ASSERT_OK(paused_.session().Renew());
    EXPECT_TRUE(Expired().empty());
    EXPECT_TRUE(paused_.lost().empty());
    EXPECT_EQ(paused_.Read(unlinked_).value_or("?"), "unlinked");
    EXPECT_EQ(paused_.Read(unnamed_).value_or("?"), "unnamed");
  }

  TestMount paused_{fs_, "/paused"};
  Ino unlinked_;
  Ino unnamed_;
};

TEST_F(ExpiryTest, AMountThatReturnsKeepsItsFilesHoweverOftenItExpires) {
  for (int renewals = 0; renewals <= kEnough; ++renewals) {
    ExpectFilesAfterReturn();
    RenewAll(fs_, {&one_, &two_, &paused_}, renewals);
    Expire();
  }
  ExpectFilesAfterReturn();
  paused_.Close(unlinked_);
  paused_.Close(unnamed_);
  RenewAll(fs_, {&paused_, &one_, &two_}, 2 * kEnough);
  EXPECT_EQ(Inodes(), 1u);
  ExpectNothingLeft();
}

TEST_F(ExpiryTest, NeitherTheLastUnmountNorAProgramSweepsItsFiles) {
  ASSERT_OK(one_.session().End());
  ASSERT_OK(two_.session().End());
  const Context program{fs_.kv(),    fs_.volume(), fs_.ctx().inos, fs_.ctx().usage,
                        fs_.clock(), nullptr,      /*shared=*/true};
  EXPECT_EQ(SweepSharedVolume(program).value_or(99), 0u);
  ExpectFilesAfterReturn();
}

// What a mount does that was paused after a renewal, before its sweep.
TEST_F(ExpiryTest, ItsOwnSweepSparesItsClaims) {
  ExpectFilesAfterReturn();
  Expire();
  const auto notes = LoadNotes(paused_.ctx());
  ASSERT_OK(notes);
  EXPECT_EQ(SweepNotes(paused_.ctx(), *notes, Claims::kRespect).value().orphans, 0u);
  ExpectFilesAfterReturn();
}

TEST_F(ExpiryTest, ItsFilesStayHoweverLongItIsAway) {
  Wait(std::chrono::days(400));
  Renew(2 * kEnough);
  ASSERT_OK(PruneExpiredSessions(one_.ctx()));
  Renew(2 * kEnough);
  ExpectFilesAfterReturn();
}

TEST_F(ExpiryTest, OnlyFilesThatWereOpenOrChangedStay) {
  ExpectFilesAfterReturn();
  const Node open = fs_.Write(fs_.MakeFile("open"), 0, "open");
  const Node opened_late = fs_.MakeFile("opened late");
  const Ino closed = fs_.MakeFile("closed").inode.ino;
  paused_.Open(open);
  ASSERT_OK(Unlink(paused_.ctx(), {kRootIno, "open", IfLast::kOrphan, {}}));
  ASSERT_OK(paused_.Remove(kRootIno, "closed"));
  ASSERT_OK(paused_.Remove(kRootIno, "opened late"));
  paused_.Open(opened_late);
  ASSERT_OK(paused_.Write(opened_late.inode.ino, "late"));
  Expire();
  EXPECT_FALSE(LoadOrphan(fs_.ctx(), kRootIno, closed).value());
  ExpectFilesAfterReturn();
  EXPECT_EQ(paused_.Read(open.inode.ino).value_or("?"), "open");
  EXPECT_EQ(paused_.Read(opened_late.inode.ino).value_or("?"), "late");
}

TEST_F(ExpiryTest, ItsFilesGoWhenItsDaemonIsKnownToBeDead) {
  ASSERT_OK(DeleteExpiredSessionsOf(fs_.kv(), {one_.session().options().daemon + 99}));
  EXPECT_EQ(Expired().size(), 1u);
  ASSERT_OK(DeleteExpiredSessionsOf(fs_.kv(), {paused_.session().options().daemon}));
  Renew(2 * kEnough);
  EXPECT_EQ(Inodes(), 1u);
  EXPECT_TRUE(Expired().empty());
  EXPECT_EQ(ListSessions(fs_.kv())->size(), 2u);
  ExpectNothingLeft();
}

TEST_F(ExpiryTest, ASessionWithoutFilesIsForgottenAfterAMonth) {
  const auto expire_another = [this] {
    const TestMount crashed(fs_, "/crashed");
    Renew(5 + 2 * kEnough);
  };
  expire_another();
  Wait(std::chrono::days(29));
  expire_another();
  EXPECT_EQ(Expired().size(), 3u);
  Wait(std::chrono::days(2));
  expire_another();
  EXPECT_EQ(Expired().size(), 3u);
  EXPECT_EQ(Expired().begin()->second.mountpoint, "/paused");
}

TEST_F(ExpiryTest, AnUnmountReleasesItsFiles) {
  ASSERT_OK(paused_.session().End());
  Renew(2 * kEnough);
  EXPECT_EQ(Inodes(), 1u);
  ExpectNothingLeft();
}

TEST_F(SessionTest, TheSessionOfADeadDaemonGoesWhenItExpiresUnlessItRenews) {
  const uint64_t crashed = TestMount(fs_, "/crashed").session().options().daemon;
  const uint64_t alive = two_.session().options().daemon;
  TestMount next(fs_, "/next", {crashed, alive});
  RenewAll(fs_, {&one_, &two_, &next}, 2);
  EXPECT_EQ(ListSessions(fs_.kv())->size(), 4u);
  RenewAll(fs_, {&one_, &next}, 5 + kEnough);
  const Sessions expired = ListExpiredSessions(fs_.kv()).value();
  ASSERT_EQ(expired.size(), 1u);
  EXPECT_EQ(expired.begin()->second.daemon, alive);
}

TEST_F(SessionTest, AFileThatIsLinkedJustBeforeItsClaimIsNotLost) {
  const Node file = OpenFile("a");
  ASSERT_OK(two_.Remove(kRootIno, "a"));
  two_.WhenMoved([&] { EXPECT_OK(Link(two_.ctx(), {file.ref(), kRootIno, "linked", true})); });
  ASSERT_OK(two_.session().Renew());
  EXPECT_OK(Lookup(fs_.ctx(), kRootIno, "linked"));
  EXPECT_TRUE(two_.lost().empty());
}

TEST_F(SessionTest, AMountThatWasAwayDoesNotTakeTheOthersForDead) {
  const Ino ino = OpenFile("a").inode.ino;
  // Nobody reached the store for an hour.
  fs_.clock().Advance(int64_t{3600} * 1'000'000'000);
  ASSERT_OK(one_.session().Renew());
  ASSERT_OK(one_.Remove(kRootIno, "a"));
  RenewAll(fs_, {&one_}, 2);
  Renew(kEnough);
  EXPECT_EQ(two_.Read(ino).value_or("?"), "content");
  EXPECT_TRUE(two_.lost().empty());
}

TEST_F(SessionTest, AnOutageTooShortToNoticeDoesNotExpireAMountWithAShorterLease) {
  const std::chrono::nanoseconds period = TestMount::kLease;
  Others others(fs_.ctx(), period, {});
  const auto alive_after = [&](int64_t periods) {
    fs_.clock().Advance(periods * period.count());
    EXPECT_OK(others.Look({}));
    return others.size();
  };
  EXPECT_EQ(alive_after(0), 2U);
  EXPECT_EQ(alive_after(2), 2U);
  EXPECT_EQ(alive_after(2), 0U);
}

TEST_F(SessionTest, ProgramsWithoutASessionLeaveWhatMountsHaveOpen) {
  const Context program{fs_.kv(),    fs_.volume(), fs_.ctx().inos, fs_.ctx().usage,
                        fs_.clock(), nullptr,      /*shared=*/true};
  const Ino ino = OpenFile("a").inode.ino;
  ASSERT_OK(Unlink(program, {kRootIno, "a", IfLast::kErase, {}}));
  EXPECT_EQ(SweepSharedVolume(program).value_or(99), 0u);
  Renew(kEnough);
  EXPECT_OK(two_.Stat(ino));
  two_.Close(ino);
  Renew(2 * kEnough);
  EXPECT_EQ(Inodes(), 1u);
  ASSERT_OK(one_.session().End());
  ASSERT_OK(two_.session().End());
  fs_.MakeFile("b");
  ASSERT_OK(Unlink(program, {kRootIno, "b", IfLast::kErase, {}}));
  EXPECT_EQ(SweepSharedVolume(program).value_or(99), 1u);
  ExpectNothingLeft();
}

TEST_F(SessionTest, ACopyOfAMountedVolumeIsSweptByItsNextMount) {
  OpenFile("a");
  ASSERT_OK(one_.Remove(kRootIno, "a"));
  Renew(kEnough);
  EXPECT_EQ(SweepVolume(fs_.ctx(), /*orphans_too=*/true).value_or(99), 1u);
  EXPECT_TRUE(ListSessions(fs_.kv())->empty());
  ExpectNothingLeft();
}

}  // namespace
}  // namespace metaring::fusefs
