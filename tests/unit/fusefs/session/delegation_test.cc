// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/delegation.h"

#include <gtest/gtest.h>

namespace metaring::fusefs {
namespace {

constexpr int64_t kTermNanos = 1'000'000'000;

TEST(DelegationTest, IsNotThereBeforeItIsHeld) {
  ManualClock clock;
  EXPECT_EQ(Delegation(clock).Since(), std::nullopt);
}

TEST(DelegationTest, RunsOutAndGoesOnWithWhatWasKnown) {
  ManualClock clock;
  Delegation delegation(clock);
  const int64_t begun = clock.MonotonicNanos();
  delegation.Hold(begun, begun + kTermNanos);
  clock.Advance(kTermNanos - 1);
  EXPECT_EQ(delegation.Since(), begun);
  clock.Advance(1);
  EXPECT_EQ(delegation.Since(), std::nullopt);
  delegation.Hold(begun, begun + 3 * kTermNanos);
  EXPECT_EQ(delegation.Since(), begun);
  delegation.End();
  EXPECT_EQ(delegation.Since(), std::nullopt);
}

TEST(DelegationTest, NothingIsCertainWhileAChangeMayStillBeMade) {
  ManualClock clock;
  Delegation delegation(clock);
  const int64_t begun = clock.MonotonicNanos();
  delegation.Hold(begun, begun + 100 * kTermNanos);
  clock.Advance(kTermNanos);
  const int64_t certain = clock.MonotonicNanos() + 10 * kTermNanos;
  delegation.Doubt(certain);
  EXPECT_EQ(delegation.Since(), std::nullopt);
  clock.Advance(10 * kTermNanos);
  EXPECT_EQ(delegation.Since(), certain);
}

}  // namespace
}  // namespace metaring::fusefs
