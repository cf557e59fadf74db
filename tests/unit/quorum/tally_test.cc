// SPDX-License-Identifier: Apache-2.0
#include "kvnode/quorum/tally.h"

#include <gtest/gtest.h>

#include <string_view>
#include <vector>

namespace metaring::quorum {
namespace {

using Outcome = Tally::Outcome;

// The slot moves from nodes 0, 1, 2 to nodes 2, 3, 4. Each letter is the vote of one node:
// answered, waited for or down.
Outcome WhileMoving(Level level, Access access, std::string_view votes) {
  const std::vector<NodeId> current{NodeId(0), NodeId(1), NodeId(2)};
  const std::vector<NodeId> next{NodeId(2), NodeId(3), NodeId(4)};
  return Count(level, access, current, next,
               [votes](NodeId node) {
                 const char vote = votes[node.value()];
                 return vote == 'a'   ? Vote::kAnswered
                        : vote == 'w' ? Vote::kAwaited
                                      : Vote::kUnavailable;
               })
      .outcome;
}

TEST(QuorumTally, TwoQuorumsAlwaysOverlap) {
  for (uint32_t replicas = 1; replicas <= 100; ++replicas) {
    const uint32_t needed = ReplicasNeeded(Level::kQuorum, replicas);
    EXPECT_GT(2 * needed, replicas);
    EXPECT_LE(2 * (needed - 1), replicas);
  }
}

TEST(QuorumTally, AMoveNeedsTheLevelInBothSets) {
  for (const Access access : {Access::kRead, Access::kWrite}) {
    EXPECT_EQ(WhileMoving(Level::kQuorum, access, "daaad"), Outcome::kMet);
    EXPECT_EQ(WhileMoving(Level::kQuorum, access, "aaaww"), Outcome::kWaiting);
    EXPECT_EQ(WhileMoving(Level::kQuorum, access, "aaadd"), Outcome::kUnmet);
    EXPECT_EQ(WhileMoving(Level::kQuorum, access, "ddaaa"), Outcome::kUnmet);
    EXPECT_EQ(WhileMoving(Level::kAll, access, "aaaaw"), Outcome::kWaiting);
  }
}

TEST(QuorumTally, LevelOneWritesToAnySurvivorButReadsOnlyCurrentReplicas) {
  EXPECT_EQ(WhileMoving(Level::kOne, Access::kWrite, "adddd"), Outcome::kMet);
  EXPECT_EQ(WhileMoving(Level::kOne, Access::kWrite, "dddda"), Outcome::kMet);
  EXPECT_EQ(WhileMoving(Level::kOne, Access::kWrite, "adddw"), Outcome::kWaiting);
  EXPECT_EQ(WhileMoving(Level::kOne, Access::kRead, "adddw"), Outcome::kMet);
  EXPECT_EQ(WhileMoving(Level::kOne, Access::kRead, "dddaa"), Outcome::kUnmet);
}

}  // namespace
}  // namespace metaring::quorum
