// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/stale_retries.h"

#include <gtest/gtest.h>

namespace metaring::fusefs {
namespace {

constexpr uint32_t kThread = 7;
constexpr Ino kRefused{10};
constexpr Ino kSuccessor{11};
constexpr Ino kOther{12};

TEST(StaleRetries, AnOpenIsRepeatedForTheFileThatItFinds) {
  StaleRetries retries(/*has_leases=*/false);
  ASSERT_TRUE(retries.BeginOpen(kThread, kRefused));
  retries.NoteLookup(kThread, kSuccessor);
  EXPECT_TRUE(retries.NeedsFreshNames(kThread));
  EXPECT_FALSE(retries.BeginOpen(kThread, kSuccessor));
}

TEST(StaleRetries, AnOpenIsRepeatedForTheSameFileOnlyWithoutALookup) {
  StaleRetries retries(/*has_leases=*/false);
  ASSERT_TRUE(retries.BeginOpen(kThread, kRefused));
  EXPECT_FALSE(retries.BeginOpen(kThread, kRefused));
  retries.NoteLookup(kThread, kSuccessor);
  EXPECT_TRUE(retries.BeginOpen(kThread, kRefused));
}

TEST(StaleRetries, AnOpenEndsAfterALimitedNumberOfLookups) {
  StaleRetries retries(/*has_leases=*/false);
  ASSERT_TRUE(retries.BeginOpen(kThread, kRefused));
  for (int lookup = 0; lookup <= StaleRetries::kLookupsMax; ++lookup) {
    EXPECT_TRUE(retries.NeedsFreshNames(kThread));
    retries.NoteLookup(kThread, kOther);
  }
  EXPECT_FALSE(retries.NeedsFreshNames(kThread));
  EXPECT_TRUE(retries.BeginOpen(kThread, kOther));
}

TEST(StaleRetries, AnOpenEndsAtAMissingName) {
  StaleRetries retries(/*has_leases=*/false);
  ASSERT_TRUE(retries.BeginOpen(kThread, kRefused));
  retries.NoteLookup(kThread, std::nullopt);
  EXPECT_FALSE(retries.NeedsFreshNames(kThread));
  EXPECT_TRUE(retries.BeginOpen(kThread, kRefused));
}

TEST(StaleRetries, ACallThatTheKernelHasEndedLeavesOtherCallsTheirRetry) {
  StaleRetries retries(/*has_leases=*/false);
  ASSERT_TRUE(retries.BeginOpen(kThread, kRefused));
  retries.NoteLookup(kThread, kSuccessor);
  EXPECT_TRUE(retries.BeginOpen(kThread, kOther));
  EXPECT_TRUE(retries.BeginRename(kThread));
  retries.NoteLookup(kThread, kOther);
  EXPECT_TRUE(retries.BeginOpen(kThread, kOther));
}

TEST(StaleRetries, AnOpenThatMayHaveBeenARetryLeavesNoFileToOpenWithoutALookup) {
  for (const int lookups : {1, StaleRetries::kLookupsMax + 1}) {
    StaleRetries retries(/*has_leases=*/false);
    ASSERT_TRUE(retries.BeginOpen(kThread, kRefused));
    for (int lookup = 0; lookup < lookups; ++lookup) retries.NoteLookup(kThread, kOther);
    ASSERT_TRUE(retries.BeginOpen(kThread, kSuccessor));
    EXPECT_TRUE(retries.BeginOpen(kThread, kSuccessor));
    retries.NoteLookup(kThread, kOther);
    EXPECT_FALSE(retries.BeginOpen(kThread, kOther));
  }
}

TEST(StaleRetries, WithLeasesAnOpenIsRepeatedForAnyFileAfterAnyNumberOfLookups) {
  StaleRetries retries(/*has_leases=*/true);
  ASSERT_TRUE(retries.BeginOpen(kThread, kRefused));
  for (int lookup = 0; lookup <= StaleRetries::kLookupsMax; ++lookup) {
    retries.NoteLookup(kThread, kOther);
  }
  EXPECT_FALSE(retries.BeginOpen(kThread, kSuccessor));
}

TEST(StaleRetries, ARenameStopsCachingForALimitedNumberOfLookupsAndGetsNoSecondRetry) {
  StaleRetries retries(/*has_leases=*/false);
  ASSERT_TRUE(retries.BeginRename(kThread));
  for (int lookup = 0; lookup < StaleRetries::kLookupsMax; ++lookup) {
    retries.NoteLookup(kThread, std::nullopt);
    EXPECT_TRUE(retries.NeedsFreshNames(kThread));
  }
  retries.NoteLookup(kThread, kOther);
  EXPECT_FALSE(retries.NeedsFreshNames(kThread));
  EXPECT_FALSE(retries.BeginRename(kThread));
}

}  // namespace
}  // namespace metaring::fusefs
