// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/leader_findings.h"

#include "tests/unit/findings/three_nodes.h"

namespace metaring::findings {
namespace {

TEST_F(ThreeNodes, AGroupWithoutALeaderIsAProblemUnlessAnotherExplainsIt) {
  client::ClusterMap map;
  map.ring_size = 8;
  map.classes.emplace_back().founded = true;
  for (NodeFacts& facts : nodes_) facts.status->leaders = 3;
  nodes_[1].counters["metaring_raft_leaderless"] = 2;
  EXPECT_FALSE(LeaderFinding(map, nodes_)) << "former replicas that wait to be erased";
  nodes_[1].status->leaders = 1;
  EXPECT_EQ(LeaderFinding(map, nodes_).value().text,
            "2 of 9 groups have no leader, although all nodes are up");
  nodes_[1].status->stopped = 2;
  EXPECT_FALSE(LeaderFinding(map, nodes_));
}

}  // namespace
}  // namespace metaring::findings
