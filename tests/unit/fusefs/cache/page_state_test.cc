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

TEST(PageState, AnUnchangedFileKeepsItsPagesWithoutALease) {
  PageState pages(kFirstSeen);
  EXPECT_TRUE(pages.KeepAtOpen({{1, 0}, {1, 0}, 100, 30, std::nullopt}));
}

TEST(PageState, ChangesUnderOneLeaseAreThisMountsOwn) {
  PageState pages(kFirstSeen);
  pages.NoteSetattrReply(TouchedUnder(kFirstSeen.lease));
  EXPECT_TRUE(pages.KeepAtOpen(TouchedUnder(kFirstSeen.lease)));
}

TEST(PageState, AChangeThatTheKernelCannotSeeDropsThePagesOnce) {
  PageState pages(kFirstSeen);
  const Observation changed = TouchedUnder(Covered{20, 99});
  EXPECT_TRUE(pages.NoteReply(changed));
  EXPECT_TRUE(pages.suspect());
  EXPECT_FALSE(pages.KeepAtOpen(changed));
  EXPECT_TRUE(pages.KeepAtOpen(changed));
}

TEST(PageState, ANewMtimeIsLeftToTheKernelUnlessSetattrCarriesIt) {
  const Observation written{{2, 0}, {2, 0}, 100, 30, std::nullopt};
  PageState compared(kFirstSeen);
  EXPECT_FALSE(compared.NoteReply(written));
  EXPECT_FALSE(compared.suspect());
  PageState absorbed(kFirstSeen);
  absorbed.NoteSetattrReply(written);
  EXPECT_TRUE(absorbed.suspect());
}

TEST(PageState, ANewMtimeMakesPagesSuspectOnceTheKernelHasTheSize) {
  PageState pages(kFirstSeen);
  pages.NoteReply(kFirstSeen);
  pages.NoteReply(kFirstSeen);
  EXPECT_TRUE(pages.NoteReply({{2, 0}, {2, 0}, 100, 30, std::nullopt}));
  const uint32_t before_drop = pages.suspicions();
  EXPECT_TRUE(pages.NoteReply({{3, 0}, {3, 0}, 100, 40, std::nullopt}));
  pages.NoteDropped(before_drop);
  EXPECT_TRUE(pages.suspect());
  pages.NoteDropped(pages.suspicions());
  EXPECT_FALSE(pages.suspect());
  EXPECT_FALSE(pages.NoteReply({{4, 0}, {4, 0}, 200, 50, std::nullopt}));
  EXPECT_FALSE(pages.NoteReply({{5, 0}, {5, 0}, 200, 60, std::nullopt}));
}

}  // namespace
}  // namespace metaring::fusefs
