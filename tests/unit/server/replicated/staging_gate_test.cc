// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/staging_gate.h"

#include <gtest/gtest.h>

#include <atomic>
#include <thread>

namespace metaring::server {
namespace {

class StagingGateTest : public testing::Test {
 protected:
  // For three periods. Leaves one request in flight.
  void StageBeside(uint64_t others_per_request) {
    for (int i = 0; i < 150; ++i) {
      gate_.Enter();
      gate_.NoteApplied(applied_);
      clock_.Advance(StagingGate::kPeriodNanos / 50);
      applied_ += 1 + others_per_request;
      gate_.Leave();
    }
    gate_.Enter();
  }

  ManualClock clock_;
  StagingGate gate_{clock_};
  uint64_t applied_ = 0;
};

TEST_F(StagingGateTest, AWriterAloneNeverWaits) {
  StageBeside(0);
  EXPECT_EQ(gate_.DelayNanos(), 0);
}

TEST_F(StagingGateTest, BesideOtherWritesARequestWaitsForTheOneBefore) {
  StageBeside(1);
  EXPECT_EQ(gate_.DelayNanos(), StagingGate::kTurnNanosMax);
  std::atomic<bool> has_left = false;
  const std::jthread next([&] {
    gate_.Enter();
    EXPECT_TRUE(has_left);
  });
  has_left = true;
  gate_.Leave();
}

TEST_F(StagingGateTest, AStuckRequestHoldsUpOthersForOneTurn) {
  StageBeside(1);
  clock_.Advance(StagingGate::kTurnNanosMax);
  EXPECT_EQ(gate_.DelayNanos(), 0);
}

TEST_F(StagingGateTest, ItOpensWhenTheOtherWritesEnd) {
  StageBeside(1);
  gate_.Leave();
  StageBeside(0);
  EXPECT_EQ(gate_.DelayNanos(), 0);
}

}  // namespace
}  // namespace metaring::server
