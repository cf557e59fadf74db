// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/delegation.h"

#include <gtest/gtest.h>

namespace metaring::fusefs {
namespace {

constexpr int64_t kSecond = 1'000'000'000;

TEST(DelegationTest, IsNotThereBeforeItIsHeld) {
  ManualClock clock;
  EXPECT_EQ(Delegation(clock).Since(), std::nullopt);
}

TEST(DelegationTest, RunsOutAndGoesOnWithWhatWasKnown) {
  ManualClock clock;
  Delegation delegation(clock);
  const int64_t begun = clock.MonotonicNanos();
  delegation.Hold(begun, begun + kSecond);
  clock.Advance(kSecond - 1);
  EXPECT_EQ(delegation.Since(), begun);
  clock.Advance(1);
  EXPECT_EQ(delegation.Since(), std::nullopt);
  delegation.Hold(begun, begun + 3 * kSecond);
  EXPECT_EQ(delegation.Since(), begun);
  delegation.End();
  EXPECT_EQ(delegation.Since(), std::nullopt);
}

TEST(DelegationTest, NothingIsCertainWhileAChangeMayStillBeMade) {
  ManualClock clock;
  Delegation delegation(clock);
  const int64_t begun = clock.MonotonicNanos();
  delegation.Hold(begun, begun + 100 * kSecond);
  clock.Advance(kSecond);
  const int64_t certain = clock.MonotonicNanos() + 10 * kSecond;
  delegation.Doubt(certain);
  EXPECT_EQ(delegation.Since(), std::nullopt);
  clock.Advance(10 * kSecond);
  EXPECT_EQ(delegation.Since(), certain);
}

}  // namespace
}  // namespace metaring::fusefs
