// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/snapshot_findings.h"

#include <gtest/gtest.h>

namespace metaring::findings {
namespace {

SnapshotFacts Holding(uint64_t bytes) {
  SnapshotFacts facts;
  facts.keyspace.name = "v" + std::to_string(bytes);
  facts.keyspace.options.replicas = 3;
  facts.checked = true;
  facts.count = 2;
  facts.bytes_held = bytes;
  return facts;
}

std::vector<NodeFacts> NodesOf1000Bytes(size_t count) {
  NodeFacts facts;
  facts.status.emplace().bytes_used = 600;
  facts.counters["metaring_disk_free_bytes"] = 400;
  return {count, facts};
}

TEST(SnapshotFindings, SpaceIsSummedOverKeyspacesAndSpreadOverNodes) {
  EXPECT_TRUE(SnapshotFindings({Holding(249)}, NodesOf1000Bytes(1), {}).empty());
  EXPECT_TRUE(SnapshotFindings({Holding(499)}, NodesOf1000Bytes(6), {}).empty());
  const auto found =
      SnapshotFindings({Holding(0), Holding(200), Holding(300)}, NodesOf1000Bytes(6), {});
  ASSERT_EQ(found.size(), 2U);
  EXPECT_EQ(found[0].command, "kvctl snapshot list v300");
}

TEST(SnapshotFindings, AKeyspaceInOneSlotIsNotSpread) {
  SnapshotFacts facts = Holding(250);
  facts.keyspace.options.placement = placement::Placement::kWhole;
  EXPECT_EQ(SnapshotFindings({facts}, NodesOf1000Bytes(100), {}).size(), 1U);
}

TEST(SnapshotFindings, AFullNodeNamesFiveKeyspacesHoweverLittleTheyHold) {
  const auto found =
      SnapshotFindings(std::vector(8, Holding(0)), {}, {{Severity::kProblem, "space", "", "", ""}});
  ASSERT_EQ(found.size(), 5U);
  EXPECT_TRUE(found.back().text.ends_with(": 3)"));
}

TEST(SnapshotFindings, SnapshotsThatLostSlotsAreNamed) {
  SnapshotFacts facts = Holding(0);
  facts.incomplete = {"monday", "tuesday"};
  const auto found = SnapshotFindings({facts}, {}, {});
  ASSERT_EQ(found.size(), 1U);
  EXPECT_TRUE(found[0].text.starts_with("snapshot \"monday\" and 1 more of \"v0\" lost slots"));
}

TEST(SnapshotFindings, UncheckedKeyspacesAreReportedUnlessAnOutageExplainsThem) {
  const std::vector<SnapshotFacts> unchecked(1);
  EXPECT_EQ(SnapshotFindings(unchecked, {}, {}).size(), 1U);
  EXPECT_TRUE(
      SnapshotFindings(unchecked, {}, {{Severity::kProblem, "answer", "", "", ""}}).empty());
}

}  // namespace
}  // namespace metaring::findings
