// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/kernel_grants.h"

#include <gtest/gtest.h>

#include <cstdint>

#include "tests/sim/delegation.h"

namespace metaring::fusefs {
namespace {

using Cover = KernelGrants::Cover;

class KernelGrantsTest : public testing::Test {
 protected:
  static constexpr int64_t kOneSecond = 1'000'000'000;
  static constexpr Ino kHome{5};

  void SetUp() override {
    clock_.Advance(kOneSecond);
    lease_.Hold(Now(), Now() + 20 * kOneSecond);
  }
  int64_t Now() const { return clock_.MonotonicNanos(); }
  KernelGrants::Wanted For(int64_t seconds) const { return {Now(), seconds * kOneSecond}; }
  KernelGrants::MovedEntry Move(const char* name) {
    return grants_.MoveEntry({kHome, name}, {Ino{6}, "new"}, Now());
  }

  ManualClock clock_;
  Delegation lease_{clock_};
  KernelGrants grants_{lease_, clock_};
};

TEST_F(KernelGrantsTest, NoTimeoutOutlastsTheLease) {
  EXPECT_EQ(grants_.GrantAttributes(kHome, Ino{7}, For(1)), kOneSecond);
  EXPECT_EQ(grants_.GrantEntry({kHome, "f"}, For(600)),
            20 * kOneSecond - KernelGrants::kSlackNanos);
  lease_.End();
  EXPECT_EQ(grants_.GrantAttributes(kHome, Ino{7}, For(1)), 0);
  EXPECT_EQ(grants_.GrantEntry({kHome, "f"}, For(1)), 0);
}

TEST_F(KernelGrantsTest, AReadFromBeforeTheLeaseIsNotCached) {
  EXPECT_EQ(grants_.GrantAttributes(kHome, Ino{7}, {Now() - 1, kOneSecond}), 0);
  EXPECT_EQ(grants_.size(), 0U);
}

TEST_F(KernelGrantsTest, ARecallTakesTheUnexpiredGrantsOfItsLease) {
  grants_.GrantEntry({kHome, "expired"}, For(1));
  grants_.GrantEntry({kHome, "long"}, For(10));
  grants_.GrantEntry({kHome, "long"}, For(1));
  grants_.GrantEntry({Ino{6}, "elsewhere"}, For(10));
  grants_.GrantAttributes(kHome, Ino{7}, For(10));
  clock_.Advance(2 * kOneSecond);
  const KernelGrants::Group taken = grants_.Take(kHome);
  EXPECT_EQ(taken.entries.size(), 1U);
  EXPECT_TRUE(taken.entries.contains("long"));
  EXPECT_TRUE(taken.attributes.contains(Ino{7}));
  grants_.NoteExpired({kHome, "long"}, taken.entries.at("long"));
  EXPECT_EQ(grants_.size(), 1U);
}

TEST_F(KernelGrantsTest, ARenamedEntryIsRecalledUnderItsNewName) {
  grants_.GrantEntry({kHome, "old"}, For(1));
  EXPECT_EQ(Move("old").cover, Cover::kWhole);
  EXPECT_TRUE(grants_.Take(Ino{6}).entries.contains("new"));
  lease_.End();
  EXPECT_EQ(Move("old").cover, Cover::kNone);
  EXPECT_EQ(Move("never cached").cover, Cover::kWhole);
}

TEST_F(KernelGrantsTest, ARenamedEntryMustNotOutlastTheLeaseOfItsNewName) {
  grants_.GrantEntry({kHome, "old"}, For(10));
  lease_.End();
  lease_.Hold(Now(), Now() + kOneSecond);
  EXPECT_EQ(Move("old").cover, Cover::kShorter);
  clock_.Advance(kOneSecond - KernelGrants::kSlackNanos);
  EXPECT_EQ(Move("old").cover, Cover::kNone);
}

TEST_F(KernelGrantsTest, ARenameSeesARecalledEntryUntilTheKernelHasExpiredIt) {
  grants_.GrantEntry({kHome, "old"}, For(1));
  lease_.End();
  const KernelGrants::Group taken = grants_.Take(kHome);
  EXPECT_EQ(Move("old").cover, Cover::kNone);
  grants_.NoteExpired({kHome, "old"}, taken.entries.at("old"));
  EXPECT_EQ(Move("old").cover, Cover::kWhole);
}

TEST_F(KernelGrantsTest, AnExpiryDoesNotRemoveALaterGrant) {
  grants_.GrantEntry({kHome, "f"}, For(1));
  const KernelGrants::Group taken = grants_.Take(kHome);
  clock_.Advance(1);
  grants_.GrantEntry({kHome, "f"}, For(1));
  grants_.NoteExpired({kHome, "f"}, taken.entries.at("f"));
  EXPECT_TRUE(grants_.HasEntry({kHome, "f"}));
}

TEST_F(KernelGrantsTest, AnEntryIsWithdrawnUntilItsNextGrant) {
  grants_.GrantEntry({kHome, "old"}, For(1));
  grants_.WithdrawEntry({kHome, "old"});
  EXPECT_TRUE(Move("old").period.is_withdrawn());
  EXPECT_EQ(grants_.GrantEntry({kHome, "old"}, For(1)), 0);
  clock_.Advance(kOneSecond / 2);
  EXPECT_EQ(grants_.GrantEntry({kHome, "old"}, For(1)), kOneSecond);
  EXPECT_FALSE(Move("old").period.is_withdrawn());
}

TEST_F(KernelGrantsTest, AnEntryStaysWithdrawnThroughRenames) {
  grants_.GrantEntry({kHome, "old"}, For(1));
  grants_.WithdrawEntry({kHome, "old"});
  Move("old");
  EXPECT_TRUE(grants_.MoveEntry({Ino{6}, "new"}, {Ino{6}, "next"}, Now()).period.is_withdrawn());
}

TEST_F(KernelGrantsTest, AnExchangeDoesNotWithdrawTheOtherEntry) {
  grants_.GrantEntry({kHome, "old"}, For(1));
  grants_.GrantEntry({Ino{6}, "new"}, For(1));
  grants_.WithdrawEntry({kHome, "old"});
  Move("old");
  EXPECT_FALSE(grants_.MoveEntry({Ino{6}, "new"}, {kHome, "old"}, Now()).period.is_withdrawn());
}

TEST_F(KernelGrantsTest, EntryTimeoutsGrowAfterARecall) {
  grants_.NoteRecall(kHome);
  EXPECT_EQ(grants_.GrantEntry({kHome, "f"}, For(1)), 0);
  clock_.Advance(4 * kOneSecond);
  EXPECT_EQ(grants_.GrantEntry({kHome, "f"}, For(1)), kOneSecond / 2);
  clock_.Advance(8 * kOneSecond);
  EXPECT_EQ(grants_.GrantEntry({kHome, "f"}, For(1)), kOneSecond);
}

TEST_F(KernelGrantsTest, BeyondTheLimitNothingIsCachedUntilGrantsExpire) {
  for (uint64_t ino = 1; ino <= KernelGrants::kGrantsMax; ++ino) {
    ASSERT_GT(grants_.GrantAttributes(Ino{ino / 1000}, Ino{ino}, For(1)), 0);
  }
  EXPECT_EQ(grants_.GrantEntry({kHome, "f"}, For(1)), 0);
  EXPECT_EQ(grants_.size(), KernelGrants::kGrantsMax);
  clock_.Advance(2 * kOneSecond);
  EXPECT_GT(grants_.GrantEntry({kHome, "f"}, For(1)), 0);
  EXPECT_EQ(grants_.size(), 1U);
}

}  // namespace
}  // namespace metaring::fusefs
