// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/damage_findings.h"

#include "tests/unit/findings/three_nodes.h"

namespace metaring::findings {
namespace {

using DamagedNodes = ThreeNodes;

TEST_F(DamagedNodes, ADiskCountsAsHungAfterFiveSeconds) {
  nodes_[1].counters["metaring_disk_stall_microseconds"] = 4'999'000;
  EXPECT_EQ(Found(), Findings());
  EXPECT_EQ(DamageState(nodes_[1]), nullptr);
  nodes_[1].counters["metaring_disk_stall_microseconds"] = 5'000'000;
  EXPECT_EQ(Found(), Findings{"problem disk: the disk of node-2 has completed no write for 5 s"});
  EXPECT_STREQ(DamageState(nodes_[1]), "disk_hung");
}

TEST_F(DamagedNodes, DivergedReplicasAreNotSaidToBeRebuilt) {
  nodes_[0].status->damaged = 2;
  nodes_[0].counters["metaring_raft_diverged"] = 2;
  EXPECT_EQ(Found(), Findings{"problem diverged: node-1 has 2 diverged replicas, whose slots are "
                              "unavailable"});
  EXPECT_EQ(last_.command, "kvctl cluster resolve");
  nodes_[0].status->damaged = 3;
  EXPECT_EQ(Found().back(), "problem damage: node-1 has 1 damaged replica");
  EXPECT_NE(last_.advice.find("normal after a disk was replaced"), std::string::npos);
}

TEST_F(DamagedNodes, ARecoveryIsAdvisedOnlyIfNothingElseCanRepairOldCopies) {
  nodes_[2].status->damaged = 4;
  EXPECT_FALSE(OldCopiesFinding(nodes_)) << "their leaders repair them";
  for (NodeFacts& facts : nodes_) facts.counters["metaring_raft_leaderless"] = 4;
  EXPECT_TRUE(Found().front().starts_with("problem copy: old or damaged"));
  nodes_[2].status->stopped = 4;
  EXPECT_FALSE(OldCopiesFinding(nodes_));
  nodes_[2].status->stopped = 0;
  nodes_[0].error = Error{ErrorCode::kUnavailable, "it may have the newest writes"};
  EXPECT_FALSE(OldCopiesFinding(nodes_));
}

TEST_F(DamagedNodes, DataThatWasSetAsideIsAWarningBehindAllProblems) {
  nodes_[0].counters["metaring_store_set_aside_bytes"] = 1536;
  nodes_[2].status->damaged = 1;
  EXPECT_EQ(Found(),
            (Findings{"problem damage: node-3 has 1 damaged replica",
                      "warning set_aside: node-1 keeps 1.5K of damaged or replaced data"}));
  EXPECT_EQ(DamageState(nodes_[0]), nullptr);
}

}  // namespace
}  // namespace metaring::findings
