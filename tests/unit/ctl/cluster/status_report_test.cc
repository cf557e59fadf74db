// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/status_report.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "kvnode/ctl/cluster/ask_nodes.h"

namespace metaring::ctl {
namespace {

using client::Liveness;
using std::chrono::milliseconds;
using ::testing::Test;

// Three nodes that are well; node 1 leads the map.
class StatusReportTest : public Test {
 protected:
  StatusReportTest() {
    map_.cluster_id = "0123456789abcdef0123456789abcdef";
    map_.epoch = 7;
    map_.ring_size = 64;
    for (uint64_t id = 1; id <= 3; ++id) {
      NodeFacts& facts = nodes_.emplace_back();
      facts.node.id = NodeId(id);
      facts.node.name = "node-" + std::to_string(id);
      facts.node.rack = "r" + std::to_string(id);
      facts.node.address = "127.0.0.1:" + std::to_string(7400 + id);
      facts.status.emplace();
      facts.status->node = NodeId(id);
      facts.status->leaders = 20 + id;
      facts.status->replicas = 64;
      facts.status->bytes_used = 1536;
      facts.status->bytes_quota = uint64_t{3} << 30;
      facts.status->leads_map = id == 1;
      for (uint64_t other = 1; other <= 3; ++other) {
        if (other != id) facts.status->peers.push_back({NodeId(other), Liveness::kAlive, {}});
      }
      map_.nodes.push_back(facts.node);
    }
  }

  StatusReport Report() const { return {map_, nodes_}; }
  void Silence(size_t index) {
    nodes_[index].error = Error{ErrorCode::kUnavailable, "Connection refused"};
    nodes_[index].status.reset();
  }
  void SeeAs(size_t by, NodeId node, Liveness liveness) {
    for (client::PeerView& view : nodes_[by].status->peers) {
      if (view.node == node) view.liveness = liveness;
    }
  }
  std::vector<std::string> Problems() const { return Report().Problems(); }
  bool Shows(const std::string& text) const {
    return Report().Table().find(text) != std::string::npos;
  }

  client::ClusterMap map_;
  std::vector<NodeFacts> nodes_;
};

TEST_F(StatusReportTest, AClusterThatIsWellHasNoProblems) {
  EXPECT_TRUE(Problems().empty());
  EXPECT_TRUE(Report().Warnings().empty());
  EXPECT_TRUE(Shows("epoch 7, 64 slots, led by node-1"));
  EXPECT_TRUE(Shows("1.5K of 3.0G"));
  EXPECT_FALSE(Shows("problem"));
}

TEST_F(StatusReportTest, ANodeThatDoesNotAnswerIsAProblemAndItsFiguresAreNotShown) {
  Silence(1);
  SeeAs(0, NodeId(2), Liveness::kDead);
  SeeAs(2, NodeId(2), Liveness::kSuspect);
  EXPECT_EQ(Problems(), std::vector<std::string>{"node-2 is unreachable: Connection refused"});
  EXPECT_TRUE(Shows("unreachable"));
  EXPECT_TRUE(Shows("dead 1/2"));
  const auto json = Report().ToJson();
  EXPECT_EQ(json["nodes"][1]["answers"], false);
  EXPECT_EQ(json["nodes"][1]["error"]["code"], "unavailable");
  EXPECT_FALSE(json["nodes"][1].contains("leaders"));
  EXPECT_EQ(json["nodes"][1]["seen_as"]["dead"], 1);
}

TEST_F(StatusReportTest, WhoMayNotSeeFiguresSeesTheNodes) {
  for (NodeFacts& facts : nodes_) facts.status.reset();
  EXPECT_TRUE(Problems().empty());
  EXPECT_TRUE(Shows("node-3"));
  EXPECT_EQ(Report().ToJson()["nodes"][0]["answers"], true);
}

TEST_F(StatusReportTest, ClocksAndCertificatesAreWarnedOf) {
  nodes_[1].clock_difference = milliseconds(-3'600'000);
  nodes_[2].health.warnings = {"the certificate expires in 3 days"};
  EXPECT_EQ(Report().Warnings(),
            (std::vector<std::string>{"node-2: its clock differs from this machine's by -3600 s",
                                      "node-3: the certificate expires in 3 days"}));
  EXPECT_TRUE(Problems().empty());
}

TEST(ClockDifference, ExcludesTheDurationOfTheCall) {
  const auto difference = [](int64_t there_ms) {
    return ClockDifference(milliseconds(there_ms), 10'000'000'000, 13'000'000'000).count();
  };
  EXPECT_EQ(difference(10'000), 0);
  EXPECT_EQ(difference(13'000), 0);
  EXPECT_EQ(difference(9'000), -1'000);
  EXPECT_EQ(difference(15'000), 2'000);
}

TEST_F(StatusReportTest, JsonHasTheFigures) {
  nodes_[0].clock_difference = milliseconds(12);
  const auto json = Report().ToJson();
  EXPECT_EQ(json["epoch"], 7);
  const auto& node = json["nodes"][0];
  EXPECT_EQ(node["leaders"], 21);
  EXPECT_EQ(node["clock_difference_ms"], 12);
  EXPECT_EQ(node["leads_map"], true);
  EXPECT_EQ(node["seen_as"]["alive"], 2);
  EXPECT_EQ(node["peers"][0]["liveness"], "alive");
  EXPECT_TRUE(json["problems"].empty());
}

}  // namespace
}  // namespace metaring::ctl
