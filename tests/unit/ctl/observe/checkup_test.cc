// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/checkup.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "kvnode/ctl/observe/doctor.h"

namespace metaring::ctl {
namespace {

constexpr int64_t kToday = 1'800'000'000;
constexpr int64_t kYear = 365 * 86'400;

// Three nodes that are well, an admin who asks, and one mount.
class CheckupTest : public testing::Test {
 protected:
  CheckupTest() {
    checkup_.software = "kvctl 0.1.0";
    checkup_.now_seconds = kToday;
    checkup_.expiry = rpc::TlsExpiry{kToday + kYear, std::nullopt, kToday + 9 * kYear};
    checkup_.files = {"ca.crt", "me.crt", "me.key", "", false};
    checkup_.mounts = {{"node-1:/home", "/home"}};
    client::ClusterMap& map = checkup_.map.emplace();
    map.cluster_id = "0123456789abcdef0123456789abcdef";
    for (uint64_t id = 1; id <= 3; ++id) {
      NodeFacts& facts = checkup_.nodes.emplace_back();
      facts.node.id = NodeId(id);
      facts.node.name = "node-" + std::to_string(id);
      facts.node.address = "host-" + std::to_string(id) + ":7400";
      facts.software = "kvnode 0.1.0";
      facts.status.emplace().leads_map = id == 1;
      map.nodes.push_back(facts.node);
      SeedFacts& seed = checkup_.seeds.emplace_back();
      seed.endpoint = {"host-" + std::to_string(id), 7400};
    }
    for (SeedFacts& seed : checkup_.seeds) seed.map = map;
  }

  // "problem replicas", of each finding; the last one stays.
  std::vector<std::string> Found() {
    std::vector<std::string> found;
    for (const Finding& finding : FindingsOf(checkup_)) {
      EXPECT_FALSE(finding.text.empty());
      EXPECT_FALSE(finding.advice.empty()) << finding.text;
      EXPECT_FALSE(finding.command.empty()) << finding.text;
      const char* severity = finding.severity == Severity::kProblem ? "problem " : "warning ";
      found.push_back(severity + finding.check);
      last_ = finding;
    }
    return found;
  }
  using Findings = std::vector<std::string>;

  Checkup checkup_;
  Finding last_;
};

TEST_F(CheckupTest, OfAClusterThatIsWellIsOneLine) {
  EXPECT_EQ(Found(), Findings());
  EXPECT_EQ(DoctorText(checkup_, {}),
            "healthy: 3 nodes of cluster 0123456789abcdef0123456789abcdef\n");
  EXPECT_EQ(DoctorJson(checkup_, {})["well"], true);
}

TEST_F(CheckupTest, SaysWhatToDoAndWhere) {
  checkup_.nodes[1].error = Error{ErrorCode::kUnavailable, "Connection refused"};
  checkup_.seeds[1].error = checkup_.nodes[1].error;
  EXPECT_EQ(Found(), Findings{"problem answer"});
  const std::string text = DoctorText(checkup_, FindingsOf(checkup_));
  EXPECT_EQ(text,
            "problem  node-2 is unreachable: Connection refused\n"
            "         read its log on host-2:\n"
            "             journalctl -u metaring-node -n 50\n"
            "1 problem, 0 warnings; 2 of 3 nodes of cluster 0123456789abcdef0123456789abcdef "
            "reachable\n");
}

TEST_F(CheckupTest, NobodyAnswers) {
  checkup_.map.reset();
  checkup_.nodes.clear();
  for (SeedFacts& seed : checkup_.seeds) {
    seed.map.reset();
    seed.error = Error{ErrorCode::kUnavailable, "Connection refused"};
  }
  EXPECT_EQ(Found(), Findings(3, "problem endpoint"));
}

TEST_F(CheckupTest, EndpointsThatAreNotOfTheCluster) {
  checkup_.seeds[0].endpoint.host = "former";
  checkup_.seeds[0].error = Error{ErrorCode::kUnavailable, "Connection refused"};
  checkup_.seeds[1].map->cluster_id = "another";
  checkup_.seeds[2].map.reset();
  EXPECT_EQ(Found(), (Findings{"problem endpoint", "problem endpoint", "warning endpoint"}));
}

TEST_F(CheckupTest, AdvisesANewClusterOnlyIfNoEndpointHasOne) {
  SeedFacts& waiting = checkup_.seeds[2];
  waiting.map.reset();
  waiting.hello.node_id = 4;
  waiting.hello.node_name = "node-4";
  EXPECT_EQ(Found(), Findings{"problem endpoint"});
  EXPECT_EQ(last_.advice, "add it to the cluster by its peer address");

  waiting.hello.node_id = 3;
  waiting.hello.node_name = "node-3";
  EXPECT_EQ(Found(), Findings{"problem endpoint"});
  EXPECT_NE(last_.advice.find("kvctl cluster recover"), std::string::npos) << last_.advice;
  EXPECT_NE(last_.advice.find("kvctl cluster add"), std::string::npos) << last_.advice;

  checkup_.map.reset();
  checkup_.nodes.clear();
  checkup_.seeds = {SeedFacts(waiting)};
  EXPECT_EQ(Found(), Findings{"problem endpoint"});
  EXPECT_EQ(last_.command, "kvctl cluster init");
}

TEST_F(CheckupTest, AdvisesNoNewClusterWhileAnEndpointIsUnreachable) {
  checkup_.map.reset();
  checkup_.nodes.clear();
  for (SeedFacts& seed : checkup_.seeds) seed.map.reset();
  checkup_.seeds[0].error = Error{ErrorCode::kUnavailable, "Connection refused"};
  EXPECT_EQ(Found(), Findings(3, "problem endpoint"));
  EXPECT_EQ(DoctorText(checkup_, FindingsOf(checkup_)).find("cluster init"), std::string::npos);
}

TEST_F(CheckupTest, NamesTheMemberWhoseIdOrNameANewNodeHas) {
  SeedFacts& waiting = checkup_.seeds[2];
  waiting.map.reset();
  for (const auto& [id, name] : {std::pair(3, "other"), std::pair(4, "node-3")}) {
    waiting.hello.node_id = id;
    waiting.hello.node_name = name;
    EXPECT_EQ(Found(), Findings{"problem endpoint"});
    EXPECT_NE(last_.advice.find("node 3 (node-3)"), std::string::npos) << last_.advice;
  }
}

TEST_F(CheckupTest, DoesNotAdviseRejoiningAsARunningMember) {
  SeedFacts& waiting = checkup_.seeds[2];
  waiting.map.reset();
  waiting.hello.node_id = 2;
  for (const char* name : {"node-2", "node-3"}) {
    waiting.hello.node_name = name;
    EXPECT_EQ(Found(), Findings{"problem endpoint"});
    EXPECT_EQ(last_.advice,
              "it has the id of node 2 (node-2), which runs at host-2:7400; give it its own id and "
              "certificate");
  }
}

TEST_F(CheckupTest, OwnCertificatesVersionsAndMounts) {
  checkup_.expiry->certificate_at = kToday + 86'400;
  EXPECT_EQ(Found(), Findings{"warning certificate"});
  checkup_.expiry->certificate_at = kToday - 1;
  EXPECT_EQ(Found(), Findings{"problem certificate"});
  EXPECT_TRUE(last_.advice.find("me.crt") != std::string::npos);
  checkup_.expiry.reset();
  checkup_.nodes[2].software = "kvnode 0.0.9";
  EXPECT_EQ(Found(), Findings{"warning version"});
  EXPECT_EQ(last_.text, "versions differ: 0.0.9 on node-3, 0.1.0 on node-1 and 2 more");
  checkup_.nodes[2].software = "kvnode 0.1.0";
  checkup_.mounts[0].state = LocalMount::State::kLeft;
  EXPECT_EQ(Found(), Findings{"problem mount"});
  EXPECT_EQ(last_.command, "umount /home");
}

TEST_F(CheckupTest, SettingsAndKeyspacesBelongToIt) {
  checkup_.map->keyspaces.emplace_back().options.filled_from = 7;
  for (NodeFacts& facts : checkup_.nodes) {
    facts.status->settings = {{"node.read_mode", facts.node.name, true}};
  }
  EXPECT_EQ(Found(), (Findings{"warning setting", "warning unfinished"}));
}

TEST_F(CheckupTest, FewerNodesThanReplicasAndFewerRights) {
  checkup_.map->keyspaces.emplace_back().options.replicas = 5;
  EXPECT_EQ(Found(), Findings{"warning replicas"});
  checkup_.map->keyspaces.clear();
  for (NodeFacts& facts : checkup_.nodes) facts.status.reset();
  EXPECT_EQ(Found(), Findings{"warning rights"});
}

}  // namespace
}  // namespace metaring::ctl
