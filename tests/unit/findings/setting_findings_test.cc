// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/setting_findings.h"

#include "tests/unit/findings/three_nodes.h"

namespace metaring::findings {
namespace {

using SettingFindingsTest = ThreeNodes;

TEST_F(SettingFindingsTest, WhatDiffersIsToldOnceWithWhoHasWhat) {
  for (NodeFacts& facts : nodes_) {
    facts.status->settings = {{"limits.writes_max", facts.node.name, false},
                              {"node.read_mode", "\"lease\"", true}};
    // What each says of the others is left out then.
    facts.health.warnings = {"node.read_mode is this there and that here: it should be the same"};
  }
  EXPECT_EQ(Found(), Findings());
  nodes_[1].status->settings[1].value = "\"read_index\"";
  EXPECT_EQ(Found(), Findings{"warning setting: node.read_mode differs between nodes: "
                              "\"read_index\" on node-2; \"lease\" on node-1 and 1 more"});
}

TEST_F(SettingFindingsTest, AnOptionThatOthersDoNotHaveIsOfAnotherVersion) {
  nodes_[1].status->settings = {{"node.new", "1", true}};
  EXPECT_TRUE(SettingFindings(nodes_).empty());
}

}  // namespace
}  // namespace metaring::findings
