// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/discovery/node_list.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>

#include "kvnode/client/remote/remote_admin.h"
#include "tests/unit/client/test_node.h"

namespace metaring::client {
namespace {

class NodeListTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = std::filesystem::temp_directory_path() / "node_list_test.XXXXXX";
    ASSERT_NE(::mkdtemp(pattern.data()), nullptr);
    directory_ = pattern;
    list_ = *ParseNodeList("file:" + File());
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  std::string File() const { return directory_ + "/nodes"; }
  void Write(const std::string& text) const { std::ofstream(File()) << text; }
  std::string Complaint() const {
    const auto nodes = ReadNodes(list_);
    return nodes ? "none" : nodes.error().message;
  }

  std::string directory_;
  NodeList list_;
};

TEST_F(NodeListTest, IsSpelledByEntries) {
  const auto list = ParseNodeList("a:1,[::1]:2,file:/etc/nodes");
  ASSERT_TRUE(list);
  EXPECT_EQ(list->named, (std::vector<Endpoint>{{"a", 1}, {"::1", 2}}));
  EXPECT_EQ(list->files, std::vector<std::string>{"/etc/nodes"});
  EXPECT_EQ(list->ToString(), "a:1,[::1]:2,file:/etc/nodes");
  NodeList relative;
  EXPECT_TRUE(AddEntry(relative, "file:nodes", "/etc/metaring"));
  EXPECT_EQ(relative.files, std::vector<std::string>{"/etc/metaring/nodes"});
  EXPECT_EQ(ParseNodeList("a:1,b:x").error().message,
            "invalid address 'b:x': the port must be a number from 1 to 65535");
  EXPECT_EQ(ParseNodeList("file:").error().code, ErrorCode::kInvalidArgument);
}

TEST_F(NodeListTest, AFileIsReadAnew) {
  EXPECT_EQ(Complaint(), File() + ": cannot read the file: No such file or directory");
  for (const uint16_t port : {1, 2}) {
    Write("# ours\n\n  10.0.0.1:" + std::to_string(port) + "  # the first\r\n");
    EXPECT_EQ(*ReadNodes(list_), (std::vector<Endpoint>{{"10.0.0.1", port}}));
  }
  Write("a:1\r\nb:x\n");
  EXPECT_EQ(Complaint(),
            File() + ":2: invalid address 'b:x': the port must be a number from 1 to 65535");
  Write("#\n");
  EXPECT_EQ(Complaint(), File() + ": the file lists no nodes");
}

TEST_F(NodeListTest, EachAddressOfANameIsANode) {
  const std::map<std::string, std::vector<std::string>> names = {
      {"one", {"10.0.0.9", "::9"}}, {"three", {"10.0.0.1", "10.0.0.2", "10.0.0.3"}}};
  const auto resolve = [&](const std::string& host) -> Result<std::vector<std::string>> {
    const auto found = names.find(host);
    if (found == names.end()) return Fail(ErrorCode::kUnavailable, "there is no such name");
    return found->second;
  };
  const auto nodes = FindNodes(*ParseNodeList("one:1,three:3,none:1,10.0.0.1:3"), resolve);
  ASSERT_TRUE(nodes);
  EXPECT_EQ(*nodes, (std::vector<Endpoint>{{"one", 1},
                                           {"10.0.0.1", 3, "three"},
                                           {"10.0.0.2", 3, "three"},
                                           {"10.0.0.3", 3, "three"},
                                           {"none", 1},
                                           {"10.0.0.1", 3}}));
}

TEST_F(NodeListTest, HoldsThousandsOfNamesAndLooksUpFew) {
  std::string text;
  for (int i = 0; i < 5000; ++i) text += "node-" + std::to_string(i) + "\n";
  Write(text);
  int lookups = 0;
  const auto nodes = FindNodes(*ParseNodeList("file:" + File(), kPeerPort), [&](const auto&) {
    ++lookups;
    return std::vector<std::string>{"10.0.0.1"};
  });
  ASSERT_TRUE(nodes);
  ASSERT_EQ(nodes->size(), 5000U);
  EXPECT_EQ(nodes->back(), (Endpoint{"node-4999", 7401}));
  EXPECT_EQ(lookups, 64);
}

TEST_F(NodeListTest, IsAskedForAgainOnlyWhenItCanChange) {
  EXPECT_EQ(GetNodeListOf(*ParseNodeList("10.0.0.1:1,[::1]:2")), nullptr);
  EXPECT_NE(GetNodeListOf(*ParseNodeList("10.0.0.1:1,name:2")), nullptr);
  EXPECT_NE(GetNodeListOf(list_), nullptr);
}

// The node is gone, and another one is there under an address that only the list has.
TEST_F(NodeListTest, AClientFindsNodesThatHaveMoved) {
  TestNode before;
  TestNode after;
  Write(before.endpoint().ToString());
  RemoteOptions options = ClientOptions(*ReadNodes(list_));
  options.nodes.get_node_list = GetNodeListOf(list_);
  const auto cluster = *RemoteCluster::Open(options);
  RemoteAdmin admin(*cluster);
  ASSERT_TRUE(admin.HealthCheck(cluster->DefaultDeadline()));
  before.Kill();
  Write(after.endpoint().ToString());
  EXPECT_TRUE(admin.HealthCheck(cluster->DefaultDeadline()));
  EXPECT_GT(after.Count("health_check"), 0);
}

TEST_F(NodeListTest, AFunctionSaysWhereToBegin) {
  TestNode node;
  RemoteOptions options = ClientOptions({});
  EXPECT_FALSE(RemoteCluster::Open(options));
  options.nodes.get_node_list = [&] { return std::vector<Endpoint>{node.endpoint()}; };
  const auto cluster = *RemoteCluster::Open(options);
  EXPECT_TRUE(RemoteAdmin(*cluster).HealthCheck(cluster->DefaultDeadline()));
}

}  // namespace
}  // namespace metaring::client
