// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/swap_queue.h"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <thread>

namespace metaring::server {
namespace {

constexpr uint64_t kKey = 7;
constexpr int64_t kPauseNanos = 1'000'000;

class SwapQueueTest : public testing::Test {
 protected:
  void Try(uint64_t client, uint64_t version, bool loses) {
    Swap swap{kKey, version, client};
    queue_.Enter(swap);
    clock_.Advance(swap_ns_);
    queue_.Leave(swap, loses);
  }
  void Lose(uint64_t client, int times, int64_t pause_ns = kPauseNanos) {
    for (int i = 0; i < times; ++i) {
      clock_.Advance(pause_ns);
      Try(client, ++version_, true);
    }
  }
  int64_t DelayOf(uint64_t client) const { return queue_.DelayNanos({kKey, version_, client}); }

  ManualClock clock_;
  SwapQueue queue_{clock_};
  uint64_t version_ = 0;
  int64_t swap_ns_ = 0;
};

TEST_F(SwapQueueTest, OthersWaitForAClientThatKeepsLosingUntilItWins) {
  Lose(1, SwapQueue::kLossesForPriority - 1);
  EXPECT_EQ(DelayOf(2), 0);
  Lose(1, 1);
  EXPECT_GT(DelayOf(2), kPauseNanos);
  EXPECT_EQ(DelayOf(1), 0);
  EXPECT_EQ(queue_.DelayNanos({kKey + 1, 1, 2}), 0);
  Try(1, ++version_, false);
  EXPECT_EQ(DelayOf(2), 0);
}

TEST_F(SwapQueueTest, AClientThatGivesUpIsAwaitedBrieflyAndThenForgotten) {
  Lose(1, SwapQueue::kLossesForPriority);
  clock_.Advance(30 * kPauseNanos);
  EXPECT_EQ(DelayOf(2), 0);
  clock_.Advance(6 * SwapQueue::kWaitNanosMax);
  queue_.Sweep();
  Lose(1, 2);
  EXPECT_EQ(DelayOf(2), 0);
}

TEST_F(SwapQueueTest, SlowSwapsGiveATurnSoonerAndKeepItLonger) {
  swap_ns_ = SwapQueue::kWaitNanosMax;
  Lose(1, 1);
  EXPECT_EQ(DelayOf(2), 0);
  Lose(1, 1);
  EXPECT_GT(DelayOf(2), swap_ns_ / 2);
  Swap swap{kKey, ++version_, 1};
  queue_.Enter(swap);
  EXPECT_GT(DelayOf(2), 4 * swap_ns_);
  queue_.Leave(swap, false);
  EXPECT_EQ(DelayOf(2), 0);
}

TEST_F(SwapQueueTest, WhileSwapsAreSlowAWaitingClientKeepsItsPlace) {
  swap_ns_ = SwapQueue::kWaitNanosMax;
  Lose(3, 1);
  Swap running{kKey, ++version_, 1, true};
  Swap waiting{kKey, version_, 2, true};
  queue_.Enter(running);
  std::jthread next([&] { queue_.Enter(waiting); });
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  while (DelayOf(3) == 0 && std::chrono::steady_clock::now() < deadline) std::this_thread::yield();
  queue_.Leave(running, false);
  next.join();
  queue_.Leave(waiting, true);
  ASSERT_GT(DelayOf(1), 0);
  EXPECT_EQ(DelayOf(2), 0);
  // A copy of that request, which its client has abandoned, ends with an error.
  queue_.Enter(waiting);
  queue_.Leave(waiting, false);
  EXPECT_GT(DelayOf(1), 0);
  Try(2, ++version_, false);
  EXPECT_EQ(DelayOf(1), 0);
}

TEST_F(SwapQueueTest, ARepeatOfASlowLossDoesNotWaitBehindOthers) {
  swap_ns_ = SwapQueue::kWaitNanosMax;
  Lose(1, 1);
  Swap repeat{kKey, version_, 1};
  Lose(2, 2);
  ASSERT_GT(DelayOf(1), 0);
  queue_.Enter(repeat);  // the clock stands still, so a wait would not end
  queue_.Leave(repeat, true);
  EXPECT_GT(DelayOf(1), 0);
}

TEST_F(SwapQueueTest, NobodyWaitsForAClientThatCannotWin) {
  for (int i = 0; i < 10; ++i) Try(1, 1, true);
  EXPECT_EQ(DelayOf(3), 0);
  Lose(2, 10, SwapQueue::kWaitNanosMax);
  EXPECT_EQ(DelayOf(3), 0);
}

TEST_F(SwapQueueTest, AClientThatKeepsLosingInItsTurnGivesItUp) {
  Lose(1, SwapQueue::kLossesForPriority + 2);
  EXPECT_GT(DelayOf(2), 0);
  for (int i = 0; i < SwapQueue::kLossesForPriority; ++i) {
    Lose(1, 1);
    EXPECT_EQ(DelayOf(2), 0);
  }
}

TEST_F(SwapQueueTest, AClientThatProbesEarnsEachTurnAnewAndKeepsItForItsSwap) {
  const auto probe = [&](bool loses) {
    Swap swap{.key_hash = kKey, .version = ++version_, .client = 1, .is_probe = true};
    queue_.Enter(swap);
    clock_.Advance(kPauseNanos);
    queue_.Leave(swap, loses);
  };
  for (int round = 0; round < 2; ++round) {
    for (int i = 0; i < SwapQueue::kLossesForPriority; ++i) {
      EXPECT_EQ(DelayOf(2), 0);
      probe(true);
    }
    ASSERT_GT(DelayOf(2), 2 * kPauseNanos);
    probe(false);
    EXPECT_GT(DelayOf(2), kPauseNanos);
    clock_.Advance(2 * kPauseNanos);
  }
}

TEST_F(SwapQueueTest, AProbeThatNobodyHasLostToReservesNothing) {
  Swap first{.key_hash = kKey, .version = 1, .client = 1, .is_probe = true};
  Swap second = first;
  queue_.Enter(first);
  queue_.Enter(second);
  clock_.Advance(kPauseNanos);
  queue_.Leave(first, false);
  EXPECT_EQ(DelayOf(2), 0);
  queue_.Leave(second, false);
}

TEST_F(SwapQueueTest, CrossSlotSwapsRunOneAtATime) {
  Swap first{kKey, 1, 1, true};
  Swap second{kKey, 1, 2, true};
  queue_.Enter(first);
  queue_.Sweep();
  EXPECT_EQ(queue_.DelayNanos(second), SwapQueue::kWaitNanosMax);
  EXPECT_GT(queue_.DelayNanos({.key_hash = kKey, .client = 3, .is_probe = true}), 0);
  std::atomic<bool> is_shared = false;
  std::jthread next([&] {
    queue_.Enter(second);
    EXPECT_TRUE(is_shared);
  });
  is_shared = true;
  queue_.Share(first);
  next.join();
  queue_.Leave(first, true);
  EXPECT_EQ(queue_.DelayNanos({kKey, 2, 3, true}), SwapQueue::kWaitNanosMax);
  queue_.Leave(second, false);
  EXPECT_EQ(queue_.DelayNanos({kKey, 2, 3, true}), 0);
}

TEST(SwapOfTest, WritersOfOtherKeysDoNotQueue) {
  state::Transaction transaction;
  transaction.compares.push_back({state::Compare::Kind::kVersion, "directory", 3, "", ""});
  EXPECT_TRUE(SwapOf(KeyspaceId(1), transaction).value_or(Swap()).is_probe);
  transaction.then_ops.emplace_back().key = "directory/name";
  EXPECT_FALSE(SwapOf(KeyspaceId(1), transaction));
  transaction.then_ops.emplace_back().key = "directory";
  EXPECT_TRUE(SwapOf(KeyspaceId(1), transaction));
  transaction.compares.front().version = INT64_MAX;  // a query for an outcome
  EXPECT_FALSE(SwapOf(KeyspaceId(1), transaction));
}

}  // namespace
}  // namespace metaring::server
