// SPDX-License-Identifier: Apache-2.0
#include "fusefs/session/evictions.h"

#include <gtest/gtest.h>

#include <chrono>

#include "fusefs/check/check.h"
#include "fusefs/meta/keys.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

class EvictionsTest : public testing::Test {
 protected:
  void Evict(uint64_t session) {
    ASSERT_OK(MarkEvicted(fs_.kv(), SessionId{session}, fs_.clock()));
  }
  int64_t Now() { return fs_.clock().MonotonicNanos(); }

  TestVolume fs_;
  Evictions evictions_{fs_.kv(), fs_.clock()};
};

TEST_F(EvictionsTest, OnlyTheMountsOwnSessionCounts) {
  Evict(6);
  EXPECT_FALSE(evictions_.HappenedSince(0).value());
  evictions_.NoteSession(SessionId{5});
  EXPECT_FALSE(evictions_.HappenedSince(0).value());
  Evict(5);
  EXPECT_TRUE(evictions_.HappenedSince(Now()).value());
}

TEST_F(EvictionsTest, AnEvictionConcernsOnlyChangesFromBeforeTheNextSession) {
  evictions_.NoteSession(SessionId{5});
  const int64_t before_ns = Now();
  Evict(5);
  fs_.Tick();
  evictions_.NoteSession(SessionId{6});
  fs_.Tick();
  for (int renewal = 0; renewal < 100; ++renewal) evictions_.NoteSession(SessionId{6});
  EXPECT_TRUE(evictions_.HappenedSince(before_ns).value());
  EXPECT_FALSE(evictions_.HappenedSince(Now()).value());
}

TEST_F(EvictionsTest, AnEvictionDeletesMarksThatAreAMonthOld) {
  for (const uint64_t session : {5, 6, 7}) {
    Evict(session);
    fs_.clock().Advance(std::chrono::nanoseconds(std::chrono::days(20)).count());
  }
  EXPECT_EQ(fs_.CountKeys(keys::Eviction(SessionId{5})), 0U);
  EXPECT_EQ(fs_.CountKeys(keys::EvictionPrefix()), 2U);
}

TEST_F(EvictionsTest, AMarkIsNoDamage) {
  Evict(5);
  const CheckReport report = CheckVolume(fs_.ctx(), {}).value();
  for (const Finding& finding : report.findings) ADD_FAILURE() << finding.what;
}

}  // namespace
}  // namespace metaring::fusefs
