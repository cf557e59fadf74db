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

// Written and read at `time`, without a lease.
Observation WrittenAt(int64_t time, int64_t size) {
  return {{time, 0}, {time, 0}, size, time, std::nullopt};
}

TEST(PageState, AnUnchangedFileKeepsItsPagesWithoutALease) {
  PageState pages(kFirstSeen, true);
  EXPECT_TRUE(pages.Observe({{1, 0}, {1, 0}, 100, 30, std::nullopt}));
  EXPECT_TRUE(pages.KeepAtOpen(true));
}

TEST(PageState, ChangesUnderOneLeaseAreThisMountsOwn) {
  PageState pages(kFirstSeen, true);
  EXPECT_TRUE(pages.Observe(TouchedUnder(kFirstSeen.lease)));
  EXPECT_TRUE(pages.KeepAtOpen(true));
}

TEST(PageState, AChangeThatTheKernelCannotSeeDropsThePagesOnce) {
  PageState pages(kFirstSeen, true);
  for (const bool keeps : {false, true}) {
    EXPECT_TRUE(pages.Observe(TouchedUnder(Covered{20, 99})));
    EXPECT_EQ(pages.KeepAtOpen(true), keeps);
  }
}

TEST(PageState, AnOpenSettlesNothingForOtherHandles) {
  PageState pages(kFirstSeen, true);
  EXPECT_TRUE(pages.Observe(WrittenAt(30, 100)));
  EXPECT_FALSE(pages.KeepAtOpen(false));
  EXPECT_TRUE(pages.suspect());
}

TEST(PageState, AChangeDuringADropLeavesPagesSuspect) {
  PageState pages(kFirstSeen, true);
  EXPECT_TRUE(pages.Observe(WrittenAt(30, 200)));
  const uint32_t before_drop = pages.suspicions();
  EXPECT_TRUE(pages.Observe(WrittenAt(40, 300)));
  pages.NoteDropped(before_drop);
  EXPECT_TRUE(pages.suspect());
  pages.NoteDropped(pages.suspicions());
  EXPECT_FALSE(pages.suspect());
}

TEST(PageState, AttributesThatWereOvertakenAreRefusedAndChangeNothing) {
  PageState pages(WrittenAt(40, 300), true);
  EXPECT_FALSE(pages.Observe(WrittenAt(30, 200)));
  EXPECT_TRUE(pages.Observe({{40, 0}, {40, 0}, 300, 30}));
  EXPECT_EQ(pages.size(), 300);
  EXPECT_FALSE(pages.suspect());
}

TEST(PageState, AReplyMayLowerTheKernelsSizeButIsNotTrustedToRaiseIt) {
  PageState pages(kFirstSeen, true);
  EXPECT_TRUE(pages.Observe(WrittenAt(30, 200)));
  EXPECT_EQ(pages.kernel_size(), 100);
  pages.NoteKernelSizeRaised(200);
  pages.NoteKernelSizeRaised(150);
  EXPECT_EQ(pages.kernel_size(), 200);
  EXPECT_TRUE(pages.Observe(WrittenAt(40, 50)));
  EXPECT_EQ(pages.kernel_size(), 50);
  EXPECT_EQ(PageState(kFirstSeen, false).kernel_size(), 0);
}

TEST(PageState, OnlyAnotherThreadsReadBeforeAWriteMakesPagesSuspect) {
  PageState pages(kFirstSeen, true);
  pages.NoteRead(7);
  pages.NoteWrite(7);
  pages.NoteWrite(8);
  EXPECT_FALSE(pages.suspect());
  pages.NoteRead(8);
  pages.NoteRead(7);
  pages.NoteWrite(7);
  EXPECT_TRUE(pages.suspect());
}

}  // namespace
}  // namespace metaring::fusefs
