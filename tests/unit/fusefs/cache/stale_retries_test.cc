// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/stale_retries.h"

#include <gtest/gtest.h>

namespace metaring::fusefs {
namespace {

class RetryOfACall : public testing::Test {
 protected:
  static constexpr uint32_t kThread = 7;

  bool BeginRename() { return retries_.BeginRename(kThread, source_, target_); }
  bool ContinuesAfter(const Place& name, bool is_found) {
    retries_.NoteLookup(kThread, name, is_found);
    return retries_.IsRetrying(kThread);
  }

  const Place directory_{kRootIno, "d"};
  const Place source_{Ino{9}, "source"};
  const Place target_{Ino{9}, "target"};
  StaleRetries retries_;
};

TEST_F(RetryOfACall, AnOpenEndsAtAMissingName) {
  ASSERT_TRUE(retries_.BeginOpen(kThread));
  EXPECT_TRUE(ContinuesAfter(directory_, true));
  EXPECT_FALSE(ContinuesAfter(source_, false));
}

// The kernel looks a name up twice if its cached entry turns out to be wrong.
TEST_F(RetryOfACall, ARenameGetsNoSecondRetryAlthoughItsNamesChange) {
  ASSERT_TRUE(BeginRename());
  for (const Place& name : {directory_, source_, target_}) {
    EXPECT_TRUE(ContinuesAfter(name, false));
    EXPECT_TRUE(ContinuesAfter(name, true));
  }
  EXPECT_FALSE(BeginRename());
}

TEST_F(RetryOfACall, ARenameHasEndedIfItsSourceWasMissing) {
  ASSERT_TRUE(BeginRename());
  EXPECT_TRUE(ContinuesAfter(source_, false));
  EXPECT_FALSE(ContinuesAfter(directory_, true));
  EXPECT_TRUE(BeginRename());
}

// For example with EEXIST from RENAME_NOREPLACE.
TEST_F(RetryOfACall, ARenameHasEndedIfALookupFollowsThatOfItsTarget) {
  ASSERT_TRUE(BeginRename());
  EXPECT_TRUE(ContinuesAfter(source_, true));
  EXPECT_TRUE(ContinuesAfter(target_, true));
  EXPECT_FALSE(ContinuesAfter(directory_, true));
}

TEST_F(RetryOfACall, APathOfARenameMayPassThroughItsTarget) {
  ASSERT_TRUE(BeginRename());
  EXPECT_TRUE(ContinuesAfter(target_, true));
  EXPECT_TRUE(ContinuesAfter(source_, true));
}

TEST_F(RetryOfACall, ARenameThatTheKernelRepeatsHasNoneLeft) {
  retries_.NoteKernelRetriesRename(kThread);
  EXPECT_TRUE(ContinuesAfter(source_, true));
  EXPECT_TRUE(ContinuesAfter(target_, false));
  EXPECT_FALSE(BeginRename());
}

}  // namespace
}  // namespace metaring::fusefs
