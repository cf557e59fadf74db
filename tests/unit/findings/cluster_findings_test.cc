// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/cluster_findings.h"

#include "tests/unit/findings/three_nodes.h"

namespace metaring::findings {
namespace {

using ClusterFindingsTest = ThreeNodes;

TEST_F(ClusterFindingsTest, OfNodesThatAreWellThereIsNone) {
  EXPECT_EQ(Found(), Findings());
}

TEST_F(ClusterFindingsTest, ANodeThatAnswersAndIsNotHeardByOthers) {
  nodes_[0].status->peers[1].liveness = client::Liveness::kDead;
  EXPECT_EQ(Found(), Findings{"problem network: node-3 is reachable from here, but 1 of 2 other "
                              "nodes cannot reach it"});
  EXPECT_NE(last_.advice.find("host-3:7401"), std::string::npos);
}

TEST_F(ClusterFindingsTest, MissingReplicasDamageAndAFullStore) {
  nodes_[0].status->under_replicated = 1;
  nodes_[1].status->damaged = 2;
  nodes_[2].health.health = client::Health::kReadOnly;
  nodes_[2].health.message = "the store is full";
  EXPECT_EQ(Found(),
            (Findings{"problem replicas: node-1 leads 1 slot whose replicas are not all up to date",
                      "problem damage: node-2 has 2 damaged replicas",
                      "problem space: node-3 is read_only: the store is full"}));
}

TEST_F(ClusterFindingsTest, AMapThatNobodyLeads) {
  nodes_[0].status->leads_map = false;
  EXPECT_EQ(Found(), Findings{"problem map: no reachable node leads the cluster map"});
}

TEST_F(ClusterFindingsTest, WhatSeveralNodesSayIsSaidOnce) {
  nodes_[0].health.warnings = {"the wall clock of node-2 is 60 s behind this node's"};
  nodes_[2].health.warnings = nodes_[0].health.warnings;
  EXPECT_EQ(Found(), Findings{"warning clock: node-1 and 1 more: the wall clock of node-2 is 60 s "
                              "behind this node's"});
}

TEST_F(ClusterFindingsTest, EachWarningOfANodeHasItsAdvice) {
  for (const auto& [text, check] :
       {std::pair{"the certificate expires in 12 days", "certificate"},
        {"the revocation list expires in 2 days", "certificate"},
        {"the wall clock of node-1 is 3600 s behind this node's", "clock"},
        {"node.read_mode is \"lease\" on node-1, \"read_index\" on this node: it should be the "
         "same",
         "setting"},
        {"node-1 is not spoken to: another CA", "network"},
        {"something new", "other"}}) {
    nodes_[2].health.warnings = {std::string("node-3: ") + text};
    EXPECT_EQ(Found(), Findings{std::string("warning ") + check + ": node-3: " + text});
  }
}

TEST_F(ClusterFindingsTest, WhatANodeSaysOfItselfIsNoCommand) {
  nodes_[2].node.name = "x; reboot";
  nodes_[2].node.address = "$(reboot):7400";
  nodes_[2].health.warnings = {"the certificate expires"};
  EXPECT_EQ(Found().size(), 1U);
  EXPECT_EQ(last_.command, "kvctl cert create-node NAME --host HOST --force");
}

TEST_F(ClusterFindingsTest, SpaceIsWarnedOfBeforeThereIsNone) {
  client::NodeStatus& status = *nodes_[0].status;
  status.bytes_quota = 1000;
  status.bytes_used = 849;
  int64_t& disk_free = nodes_[0].counters["metaring_disk_free_bytes"];
  disk_free = kDiskFreeMin;
  EXPECT_EQ(Found().size(), 0U);
  status.bytes_used = 850;
  EXPECT_EQ(Found().size(), 1U);
  disk_free = kDiskFreeMin - 1;
  EXPECT_EQ(Found().size(), 2U);
  // Then nothing less is said.
  nodes_[0].health.health = client::Health::kReadOnly;
  EXPECT_EQ(Found().size(), 1U);
  EXPECT_EQ(last_.severity, Severity::kProblem);
}

}  // namespace
}  // namespace metaring::findings
