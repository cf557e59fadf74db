// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/voter_plan.h"

#include <gtest/gtest.h>

#include <set>

namespace metaring::cluster {
namespace {

// Node 1 leads.
class VoterPlan : public testing::Test {
 protected:
  using Numbers = std::set<uint64_t>;

  Numbers Next(const Numbers& voters, const Numbers& target) {
    strong::GroupStatus status;
    status.configuration_index = raft::LogIndex(50);
    for (const uint64_t id : voters) {
      const raft::LogIndex match(behind_.contains(id) ? 10 : 100);
      status.members.push_back({NodeId(id), raft::MemberRole::kVoter, true, match});
    }
    std::vector<NodeId> wanted;
    for (const uint64_t id : target) wanted.emplace_back(id);
    const std::function<bool(NodeId)> is_alive = [this](NodeId node) {
      return !dead_.contains(node.value());
    };
    Numbers next;
    for (const NodeId id : NextVoters({status, wanted, NodeId(1), is_alive, full_}).voters) {
      next.insert(id.value());
    }
    return next;
  }

  Numbers dead_;
  Numbers behind_;
  std::vector<NodeId> full_;
};

TEST_F(VoterPlan, AddsBeforeItRemoves) {
  EXPECT_EQ(Next({1, 2, 3}, {1, 2, 4}), (Numbers{1, 2, 3, 4}));
  EXPECT_EQ(Next({1, 2, 3, 4}, {1, 2, 4}), (Numbers{1, 2, 4}));
}

TEST_F(VoterPlan, KeepsAVoterWhoseSuccessorIsDeadOrFull) {
  dead_ = {4};
  full_ = {NodeId(5)};
  EXPECT_EQ(Next({1, 2, 3}, {1, 2, 4}), (Numbers{1, 2, 3}));
  EXPECT_EQ(Next({1, 2, 3}, {1, 2, 5}), (Numbers{1, 2, 3}));
  EXPECT_EQ(Next({1, 2, 3}, {1, 4, 6}), (Numbers{1, 2, 3, 6}));
}

TEST_F(VoterPlan, RemovesTheDeadFirstAndTheLeaderLast) {
  dead_ = {3};
  EXPECT_EQ(Next({1, 2, 3, 4, 5, 6}, {4, 5, 6}), (Numbers{1, 2, 4, 5, 6}));
  EXPECT_EQ(Next({1, 2, 4, 5, 6}, {4, 5, 6}), (Numbers{1, 4, 5, 6}));
}

TEST_F(VoterPlan, NeverLeavesAGroupWithoutAHealthyMajority) {
  dead_ = {3};
  EXPECT_EQ(Next({1, 2, 3}, {1, 3}), (Numbers{1, 2, 3}));
  behind_ = {4};
  EXPECT_EQ(Next({1, 2, 3, 4}, {1, 3, 4}), (Numbers{1, 2, 3, 4}));
}

}  // namespace
}  // namespace metaring::cluster
