// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/cluster_sight.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <numeric>
#include <set>

#include "kvnode/cluster/groups.h"
#include "kvnode/server/status/status_findings.h"
#include "tests/unit/placement/maps.h"

namespace metaring::server {
namespace {

using cluster::Liveness;
using nlohmann::json;

constexpr int64_t kSecond = 1'000'000'000;

// As node 1 sees a cluster of `count` with one class of three replicas, of which `missing` are
// dead, and each leads what it is first for.
class Seen {
 public:
  Seen(uint32_t ring_size, uint32_t count, std::set<uint64_t> missing, uint64_t self = 1) {
    placement::ClusterMap map = placement::Allocated(ring_size, count, count > 9 ? 10 : 0);
    map.classes.push_back({3, placement::WriteAck::kMajority, {NodeId(1)}, true});
    parts.view = std::make_shared<const cluster::MapView>(cluster::ClusterState{map, {}});
    parts.self = NodeId(self);
    parts.now_ns = 100 * kSecond;
    const std::vector<NodeId> expected = cluster::ExpectedNodes(*parts.view, parts.self);
    for (uint64_t id = 1; id <= count; ++id) {
      if (id == self) continue;
      const bool dead = missing.contains(id);
      parts.report.peers.push_back(
          {NodeId(id),
           {dead ? Liveness::kDead : Liveness::kAlive, (dead ? 40 : 99) * kSecond, 0},
           1,
           std::find(expected.begin(), expected.end(), NodeId(id)) != expected.end()});
    }
    parts.leader_of = [view = parts.view, missing](GroupId group) {
      if (group == cluster::kMapGroup) return NodeId(1);
      const NodeId first = view->ring().ReplicasOf(strong::SlotOf(group), 3)[0];
      return missing.contains(first.value()) ? NodeId() : first;
    };
  }
  ClusterSight Look() const { return ClusterSight(parts); }
  std::vector<findings::Finding> Findings() const {
    return FindingsOf(Look(), parts.report, client::HealthReport(), numbers);
  }
  std::string Sentence() const { return SentenceOf(Look(), parts.report, Findings()); }

  ClusterSight::Parts parts;
  Numbers numbers{{"metaring_disk_free_bytes", int64_t{1} << 40}};
};

TEST(ClusterSight, OfAWholeClusterNothingIsLacking) {
  const Seen seen(64, 3, {});
  const ClusterSight sight = seen.Look();
  EXPECT_EQ(sight.missing_nodes(), 0U);
  EXPECT_EQ(sight.lacking_slots(), 0U);
  uint64_t leaders = 0;
  uint64_t first = 0;
  for (const NodeSight& node : sight.nodes()) {
    EXPECT_EQ(node.replicas, 64U);
    EXPECT_EQ(node.leaders, node.first_replicas);
    leaders += node.leaders;
    first += node.first_replicas;
  }
  EXPECT_EQ(leaders, 64U);
  EXPECT_EQ(first, 64U);
  EXPECT_TRUE(seen.Findings().empty());
  EXPECT_EQ(seen.Sentence(), "Healthy: 3 nodes, and every slot has its 3 replicas.");
}

TEST(ClusterSight, OneNodeOfThreeLacksInEverySlotAndStopsNone) {
  const Seen seen(64, 3, {2});
  const ClusterSight sight = seen.Look();
  EXPECT_EQ(sight.missing_nodes(), 1U);
  EXPECT_EQ(sight.stopped_slots(), 0U);
  EXPECT_EQ(sight.SlotsJson(), json::parse(R"({"count": 64, "replicas": 3, "lacking": 64,
                                               "stopped": 0, "lacking_runs": [[0, 64, 2]]})"));
  const json node = sight.NodesJson()[1];
  EXPECT_EQ(node["liveness"], "dead");
  EXPECT_EQ(node["silent_ms"], 60'000);
  const auto findings = seen.Findings();
  ASSERT_EQ(findings.size(), 1U);
  EXPECT_EQ(findings[0].text, "node-2 is unreachable: node-1 receives no heartbeats from it");
  EXPECT_EQ(seen.Sentence(),
            "1 of 3 nodes is unreachable; all data can still be read and written.");
}

TEST(ClusterSight, WithoutAMajoritySlotsCannotBeWritten) {
  Seen seen(64, 3, {2, 3});
  seen.parts.report.replicas.replicas = 65;
  seen.parts.report.replicas.leaderless = 65;
  EXPECT_EQ(seen.Sentence(), "2 of 3 nodes are unreachable, and 64 of 64 slots cannot be written.");
  const auto findings = seen.Findings();
  ASSERT_EQ(findings.size(), 3U);
  EXPECT_EQ(findings[2].check, "leader");
}

TEST(ClusterSight, ADiskThatIsNearlyFullIsWarnedOf) {
  Seen seen(64, 3, {});
  seen.numbers["metaring_disk_free_bytes"] = 1'000'000;
  EXPECT_EQ(seen.Sentence(), "The cluster is serving, with 1 warning.");
}

TEST(ClusterSight, TheRingHasEachSlotOnce) {
  const Seen seen(64, 5, {});
  const json ring = seen.Look().RingJson();
  uint32_t slot = 0;
  for (const json& run : ring) {
    for (uint32_t i = 0; i < run[0].get<uint32_t>(); ++i, ++slot) {
      const auto list = seen.parts.view->ring().ReplicasOf(SlotId(static_cast<uint16_t>(slot)), 3);
      EXPECT_EQ(std::vector<uint64_t>(run.begin() + 1, run.end()), placement::IdsOf(list));
    }
  }
  EXPECT_EQ(slot, 64U);
}

// Of a large cluster only those that have a replica of the map hear everybody.
TEST(ClusterSight, WhoDoesNotListenDoesNotSayThatANodeIsGone) {
  const std::set<uint64_t> missing{40, 50};
  const Seen control(16'384, 1'000, missing);
  EXPECT_EQ(control.Look().missing_nodes(), 2U);
  EXPECT_LT(control.Look().lacking_slots(), 200U);
  const Seen other(16'384, 1'000, missing, 999);
  EXPECT_EQ(other.Look().missing_nodes(), 0U);
  EXPECT_EQ(other.Look().NodesJson()[39]["liveness"], json());
  EXPECT_TRUE(other.Findings().empty());
}

}  // namespace
}  // namespace metaring::server
