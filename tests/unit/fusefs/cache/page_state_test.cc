// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/page_state.h"

#include <gtest/gtest.h>

namespace metaring::fusefs {
namespace {

// Read at time 10 under a lease from time 5.
const Observation kFirstSeen{{1, 0}, {1, 0}, 100, 10, Covered{5, 99}};

// Later, with a new ctime and the same mtime and size.
Observation TouchedUnder(std::optional<Covered> lease) {
  return {{1, 0}, {2, 0}, 100, 30, lease};
}

// Written, read and replied at `time` by thread 7, without a lease.
Observation WrittenAt(int64_t time, int64_t size) {
  return {{time, 0}, {time, 0}, size, time, std::nullopt, time, 7};
}

TEST(PageState, AnUnchangedFileKeepsItsPagesWithoutALease) {
  PageState pages(kFirstSeen, true);
  EXPECT_TRUE(pages.KeepAtOpen({{1, 0}, {1, 0}, 100, 30, std::nullopt}, true));
}

TEST(PageState, ChangesUnderOneLeaseAreThisMountsOwn) {
  PageState pages(kFirstSeen, true);
  pages.NoteSetattrReply(TouchedUnder(kFirstSeen.lease));
  EXPECT_TRUE(pages.KeepAtOpen(TouchedUnder(kFirstSeen.lease), true));
}

TEST(PageState, AChangeThatTheKernelCannotSeeDropsThePagesOnce) {
  PageState pages(kFirstSeen, true);
  const Observation changed = TouchedUnder(Covered{20, 99});
  EXPECT_TRUE(pages.NoteReply(changed));
  EXPECT_TRUE(pages.suspect());
  EXPECT_FALSE(pages.KeepAtOpen(changed, true));
  EXPECT_TRUE(pages.KeepAtOpen(changed, true));
}

TEST(PageState, AnOpenSettlesNothingForOtherHandlesNorANewSize) {
  PageState pages(kFirstSeen, true);
  EXPECT_FALSE(pages.KeepAtOpen(WrittenAt(30, 100), false));
  EXPECT_TRUE(pages.suspect());
  EXPECT_FALSE(pages.KeepAtOpen(WrittenAt(40, 200), true));
  EXPECT_TRUE(pages.suspect());
}

TEST(PageState, ANewMtimeMakesPagesSuspectWhicheverReplyCarriesIt) {
  PageState compared(kFirstSeen, true);
  EXPECT_TRUE(compared.NoteReply(WrittenAt(30, 100)));
  EXPECT_TRUE(compared.suspect());
  PageState absorbed(kFirstSeen, true);
  absorbed.NoteSetattrReply(WrittenAt(30, 100));
  EXPECT_TRUE(absorbed.suspect());
}

TEST(PageState, AChangeDuringADropLeavesPagesSuspect) {
  PageState pages(kFirstSeen, true);
  EXPECT_TRUE(pages.NoteReply(WrittenAt(30, 200)));
  const uint32_t before_drop = pages.suspicions();
  EXPECT_TRUE(pages.NoteReply(WrittenAt(40, 300)));
  pages.NoteDropped(before_drop);
  EXPECT_TRUE(pages.suspect());
  pages.NoteDropped(pages.suspicions());
  EXPECT_FALSE(pages.suspect());
}

TEST(PageState, OnlyTheFirstReplyWithASmallerSizeIsLeftToTheKernel) {
  PageState pages(kFirstSeen, true);
  EXPECT_FALSE(pages.NoteReply(WrittenAt(30, 50)));
  EXPECT_EQ(pages.ShrunkForOther(7), std::nullopt);
  EXPECT_EQ(pages.ShrunkForOther(8), 30);
  EXPECT_TRUE(pages.NoteReply(WrittenAt(30, 50)));
  EXPECT_TRUE(pages.suspect());
  EXPECT_FALSE(PageState(kFirstSeen, false).NoteReply(kFirstSeen));
}

TEST(PageState, ASmallerSizeIsRepeatedIfAWriteMayHaveDiscardedIt) {
  PageState pages(kFirstSeen, true);
  pages.NoteWrite(1, 8, 29);
  for (int reply = 0; reply < 3; ++reply) EXPECT_FALSE(pages.NoteReply(WrittenAt(30, 50)));
  EXPECT_TRUE(pages.NoteReply(WrittenAt(30, 50)));
  EXPECT_FALSE(pages.NoteReply(WrittenAt(40, 20)));
  EXPECT_TRUE(pages.NoteReply(WrittenAt(50, 20)));  // a new change
}

TEST(PageState, AWriteRaisesTheSizeThatTheKernelMayHave) {
  PageState pages(kFirstSeen, true);
  pages.NoteWrite(300, 7, 35);
  EXPECT_TRUE(pages.NoteReply(WrittenAt(30, 200)));  // overtaken by the write
  EXPECT_EQ(pages.size_max(), 300);
  EXPECT_FALSE(pages.NoteReply(WrittenAt(40, 200)));
  EXPECT_EQ(pages.size_max(), 200);
}

TEST(PageState, OnlyAnotherThreadsReadBeforeAWriteMakesPagesSuspect) {
  PageState pages(kFirstSeen, true);
  pages.NoteRead(7);
  pages.NoteWrite(10, 7, 20);
  pages.NoteWrite(10, 8, 21);
  EXPECT_FALSE(pages.suspect());
  pages.NoteRead(8);
  pages.NoteRead(7);
  pages.NoteWrite(10, 7, 22);
  EXPECT_TRUE(pages.suspect());
}

}  // namespace
}  // namespace metaring::fusefs
