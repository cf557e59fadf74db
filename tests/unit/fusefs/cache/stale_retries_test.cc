// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/stale_retries.h"

#include <gtest/gtest.h>

namespace metaring::fusefs {
namespace {

constexpr uint32_t kThread = 7;

TEST(StaleRetries, AnOpenIsRepeatedOnceWithOrWithoutALookup) {
  StaleRetries retries;
  ASSERT_TRUE(retries.BeginOpen(kThread));
  EXPECT_FALSE(retries.BeginOpen(kThread));
  retries.NoteLookup(kThread, /*is_found=*/true);
  EXPECT_TRUE(retries.NeedsFreshNames(kThread));
  EXPECT_FALSE(retries.BeginOpen(kThread));
  retries.End(kThread);
  EXPECT_TRUE(retries.BeginOpen(kThread));
}

TEST(StaleRetries, AnOpenStopsCachingForALimitedNumberOfLookupsAndGetsNoSecondRetry) {
  StaleRetries retries;
  ASSERT_TRUE(retries.BeginOpen(kThread));
  for (int lookup = 0; lookup <= StaleRetries::kLookupsMax; ++lookup) {
    EXPECT_TRUE(retries.NeedsFreshNames(kThread));
    retries.NoteLookup(kThread, /*is_found=*/true);
  }
  EXPECT_FALSE(retries.NeedsFreshNames(kThread));
  EXPECT_FALSE(retries.BeginOpen(kThread));
}

TEST(StaleRetries, AnOpenEndsAtAMissingName) {
  StaleRetries retries;
  ASSERT_TRUE(retries.BeginOpen(kThread));
  retries.NoteLookup(kThread, /*is_found=*/false);
  EXPECT_FALSE(retries.NeedsFreshNames(kThread));
  EXPECT_TRUE(retries.BeginOpen(kThread));
}

TEST(StaleRetries, ACallThatTheKernelHasEndedLeavesTheOtherKindOfCallItsRetry) {
  StaleRetries retries;
  ASSERT_TRUE(retries.BeginOpen(kThread));
  retries.NoteLookup(kThread, /*is_found=*/true);
  EXPECT_TRUE(retries.BeginRename(kThread));
  retries.NoteLookup(kThread, /*is_found=*/true);
  EXPECT_TRUE(retries.BeginOpen(kThread));
}

TEST(StaleRetries, ARenameStopsCachingForALimitedNumberOfLookupsAndGetsNoSecondRetry) {
  StaleRetries retries;
  ASSERT_TRUE(retries.BeginRename(kThread));
  for (int lookup = 0; lookup < StaleRetries::kLookupsMax; ++lookup) {
    retries.NoteLookup(kThread, /*is_found=*/false);
    EXPECT_TRUE(retries.NeedsFreshNames(kThread));
  }
  retries.NoteLookup(kThread, /*is_found=*/true);
  EXPECT_FALSE(retries.NeedsFreshNames(kThread));
  EXPECT_FALSE(retries.BeginRename(kThread));
}

}  // namespace
}  // namespace metaring::fusefs
