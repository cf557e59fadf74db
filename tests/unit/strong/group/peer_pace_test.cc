// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/peer_pace.h"

#include <gtest/gtest.h>

namespace metaring::strong {
namespace {

constexpr int64_t kMs = 1'000'000;
constexpr NodeId kQuick{2};
constexpr NodeId kOther{3};
constexpr GroupId kAny{7};

class PeerPaceTest : public testing::Test {
 protected:
  // Both are asked, and answer after these times, again and again.
  void Converse(int64_t quick_ns, int64_t other_ns) {
    for (int i = 0; i < 50; ++i) {
      ++number_;
      pace_.Asked(kQuick, {kAny, number_}, now_ns_);
      pace_.Asked(kOther, {kAny, number_}, now_ns_);
      pace_.Answered(kQuick, {kAny, number_}, now_ns_ + quick_ns);
      pace_.Answered(kOther, {kAny, number_}, now_ns_ + other_ns);
      now_ns_ += quick_ns + other_ns;
    }
  }

  PeerPace pace_;
  int64_t now_ns_ = 1'000 * kMs;
  uint64_t number_ = 0;
};

TEST_F(PeerPaceTest, NobodyIsLateWhenAllAreSlow) {
  EXPECT_TRUE(pace_.Late(now_ns_).empty());
  Converse(50 * kMs, 90 * kMs);
  EXPECT_TRUE(pace_.Late(now_ns_).empty());
}

TEST_F(PeerPaceTest, WhoTakesMuchLongerIsLateUntilItDoesNot) {
  Converse(kMs / 2, 20 * kMs);
  EXPECT_EQ(pace_.Late(now_ns_), std::set{kOther});
  Converse(kMs / 2, kMs / 2);
  EXPECT_TRUE(pace_.Late(now_ns_).empty());
}

TEST_F(PeerPaceTest, WhoDoesNotAnswerIsLateAtOnce) {
  Converse(kMs / 2, kMs / 2);
  pace_.Asked(kOther, {kAny, 1'000}, now_ns_);
  EXPECT_TRUE(pace_.Late(now_ns_ + kMs).empty());
  EXPECT_EQ(pace_.Late(now_ns_ + 5 * kMs), std::set{kOther});
  pace_.Answered(kOther, {kAny, 999}, now_ns_ + 5 * kMs);
  pace_.Answered(kOther, {GroupId(8), 2'000}, now_ns_ + 5 * kMs);
  EXPECT_EQ(pace_.Late(now_ns_ + 5 * kMs), std::set{kOther}) << "those were other questions";
  pace_.Answered(kOther, {kAny, 1'001}, now_ns_ + 5 * kMs);
  EXPECT_TRUE(pace_.Late(now_ns_ + 5 * kMs).empty());
}

TEST_F(PeerPaceTest, AQuestionThatWasLostIsForgotten) {
  Converse(kMs / 2, kMs / 2);
  pace_.Asked(kOther, {kAny, 1'000}, now_ns_);
  now_ns_ += 2'000 * kMs;
  pace_.Asked(kOther, {GroupId(8), 1}, now_ns_);
  EXPECT_TRUE(pace_.Late(now_ns_).empty());
  pace_.Asked(kOther, {kAny, 1'001}, now_ns_);
  pace_.Forget(kOther);
  EXPECT_TRUE(pace_.Late(now_ns_ + 100 * kMs).empty());
}

}  // namespace
}  // namespace metaring::strong
