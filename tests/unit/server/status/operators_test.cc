// SPDX-License-Identifier: Apache-2.0
//
// What a node shows over HTTP to those who run it.
#include "kvnode/server/status/operators.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "kvnode/server/status/page_files.h"
#include "tests/unit/rpc/raw_client.h"
#include "tests/unit/server/test_node.h"

namespace metaring::server {
namespace {

using nlohmann::json;

std::string Read(uint16_t port, const std::string& path) {
  rpc::RawClient client(port);
  client.Send("GET " + path + " HTTP/1.0\r\n\r\n");
  std::string all;
  while (const auto byte = client.ReadExactly(1)) all += *byte;
  return all;
}

bool Has(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

TEST(Operators, ShowTheNumbersThatStatsHas) {
  TestNode node;
  ASSERT_TRUE(node.Start());
  const auto root = node.Client("root");
  ASSERT_TRUE(root->Call<Rpc::kKeyspaceCreate>(CreateOf("ks")));
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(root->Call<Rpc::kPut>(PutOf("ks", "k", "v")));
  const std::string text = Read(node.node().http_port(), "/metrics");
  EXPECT_TRUE(Has(text, "HTTP/1.1 200")) << text;
  EXPECT_TRUE(Has(text, "metaring_requests_total{method=\"put\",outcome=\"done\"} 3\n")) << text;
  EXPECT_TRUE(Has(text,
                  "metaring_client_requests_total{client=\"root\",kind=\"write\","
                  "outcome=\"done\"} 3\n"))
      << text;
  const auto stats = root->Call<Rpc::kStats>({});
  ASSERT_TRUE(stats);
  for (const auto& [name, value] : stats->counters) {
    if (Has(name, "microseconds")) continue;
    EXPECT_TRUE(Has(text, "\n" + name.substr(0, name.find('{')))) << name;
  }
  // Each slot finds its leader on its own.
  while (root->Call<Rpc::kStats>({})->counters.at("metaring_raft_leaderless") != 0) {
    std::this_thread::yield();
  }
}

json StatusOf(TestNode& node, const std::string& query = "") {
  const std::string text = Read(node.node().http_port(), "/status.json" + query);
  return json::parse(text.substr(std::min(text.find("\r\n\r\n"), text.size())), nullptr, false);
}

// What kvnode(8) names, which programs go by.
TEST(Operators, TheStatusHasItsFields) {
  TestNode node;
  ASSERT_TRUE(node.Start());
  const auto root = node.Client("root");
  ASSERT_TRUE(root->Call<Rpc::kKeyspaceCreate>(CreateOf("ks")));
  ASSERT_TRUE(root->Call<Rpc::kPut>(PutOf("ks", "k", "v")));
  json status = StatusOf(node);
  while (!status.value("well", false)) status = StatusOf(node);  // each slot finds its leader
  for (const char* field :
       {"sentence", "well", "findings", "time_ms", "cluster_id", "epoch", "self", "nodes", "slots",
        "ring", "requests", "queues", "certificates", "disk", "store"}) {
    EXPECT_TRUE(status.contains(field)) << field << " is not in " << status;
  }
  EXPECT_EQ(status["self"]["name"], "node-1");
  EXPECT_EQ(status["nodes"].size(), 1U);
  EXPECT_EQ(status["requests"]["write"]["answered"], 1);
  EXPECT_GT(status["certificates"]["node"], status["time_ms"].get<int64_t>() / 1000);
  EXPECT_GT(status["disk"]["free_bytes"], 0);
  EXPECT_GT(status["store"]["used_bytes"], 0);
  EXPECT_EQ(status["queues"]["writes"]["length"], 0);

  EXPECT_TRUE(StatusOf(node, "?epoch=0").contains("ring"));
  // Who has the latest is not sent it again. There may be a newer one since.
  while (status.contains("ring")) status = StatusOf(node, "?epoch=" + status["epoch"].dump());
}

TEST(Operators, TheStatusOfANodeInNoClusterSaysSo) {
  TestNode waiting(std::make_shared<const rpc::Pki>(), 1);
  ASSERT_TRUE(waiting.Start());
  const json status = StatusOf(waiting);
  EXPECT_EQ(status["sentence"], "Not serving: the node is not in a cluster yet.");
  EXPECT_EQ(status["well"], false);
  EXPECT_FALSE(status.contains("nodes"));
}

TEST(Operators, ThePageIsSmallAndLoadsNothingFromElsewhere) {
  TestNode node;
  ASSERT_TRUE(node.Start());
  size_t size = 0;
  for (const PageFile& file : PageFiles()) {
    const std::string text = Read(node.node().http_port(), file.path);
    EXPECT_TRUE(Has(text, " 200 ") && Has(text, file.type)) << file.path;
    EXPECT_TRUE(Has(text, "default-src 'none'; script-src 'self'")) << file.path;
    size += text.size();
  }
  EXPECT_LE(size, 300'000U);
}

TEST(Operators, SayWhetherANodeLivesAndServes) {
  TestNode waiting(std::make_shared<const rpc::Pki>(), 1);
  ASSERT_TRUE(waiting.Start());
  EXPECT_TRUE(Has(Read(waiting.node().http_port(), "/healthz"), " 200 "));
  const std::string no = Read(waiting.node().http_port(), "/readyz");
  EXPECT_TRUE(Has(no, " 503 ") && Has(no, "kvctl cluster init")) << no;
  waiting.Stop();
  TestNode alone;
  ASSERT_TRUE(alone.Start());
  EXPECT_TRUE(Has(Read(alone.node().http_port(), "/healthz"), " 200 "));
  EXPECT_TRUE(Has(Read(alone.node().http_port(), "/readyz"), " 200 "));
}

TEST(Operators, AnAddressThatIsTakenDoesNotKeepANodeFromServing) {
  TestNode first;
  ASSERT_TRUE(first.Start());
  TestNode second;
  second.config().listen_http = "127.0.0.1:" + std::to_string(first.node().http_port());
  ASSERT_TRUE(second.Start());
  EXPECT_EQ(second.node().http_port(), 0);
  EXPECT_TRUE(second.Client("root")->Call<Rpc::kHealthCheck>({}));
}

}  // namespace
}  // namespace metaring::server
