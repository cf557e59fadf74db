// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/peer_finder.h"

#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "tests/unit/server/test_node.h"

namespace metaring::server {
namespace {

constexpr char kFormerly[] = "127.0.0.1:1";

// Node 2 looks for node 1, which is not where the map has it.
class PeerFinderTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(one_.Start());
    config_ = one_.config();
    config_.seeds = one_.peer_address();
    threads_.Start("test-peers", 1);
    ASSERT_TRUE(map_.Publish({MapWith(kFormerly, 1), {}}));
  }
  void TearDown() override {
    if (finder_) finder_->Stop();
    threads_.Stop();
  }

  placement::ClusterMap MapWith(const std::string& peer_address, int64_t epoch) {
    placement::ClusterMap map;
    map.cluster_id = one_.node().cluster_id().value_or("");
    map.epoch = epoch;
    placement::ClusterNode& node = map.nodes.emplace_back();
    node.id = NodeId(1);
    node.name = "node-1";
    node.address = one_.address();
    node.peer_address = peer_address;
    return map;
  }
  void Make(std::function<bool(NodeId)> is_alive, std::function<void()> changed) {
    finder_.emplace(PeerFinder::Parts{config_, map_, threads_, *one_.node().cluster_id(), NodeId(2),
                                      std::move(is_alive), std::move(changed),
                                      [](NodeId, const client::Endpoint&) { ADD_FAILURE(); }});
  }
  // A seed that takes too long to answer has said nothing: then it is missed again.
  void MissUntil(const std::atomic<bool>& done) {
    for (int64_t now_ns = 0; !done; now_ns += int64_t{3'600} * 1'000'000'000) {
      finder_->Miss({NodeId(1)}, now_ns, false);
      std::this_thread::yield();
    }
  }
  std::string Found() { return finder_->AddressOf(*map_.Get()->Find(NodeId(1))); }

  TestNode one_;
  Config config_;
  rpc::IoThreads threads_;
  cluster::CurrentMap map_;
  std::optional<PeerFinder> finder_;
};

TEST_F(PeerFinderTest, WhoIsMissedIsFoundBySeedsUntilTheMapSaysMore) {
  std::atomic<bool> changed{false};
  Make([](NodeId) { return false; }, [&] { changed = true; });
  EXPECT_EQ(Found(), kFormerly);
  MissUntil(changed);
  EXPECT_EQ(Found(), one_.peer_address());
  ASSERT_TRUE(map_.Publish({MapWith("127.0.0.1:2", 2), {}}));
  EXPECT_EQ(Found(), "127.0.0.1:2");
}

TEST_F(PeerFinderTest, WhoIsHeardOfStaysWhereItIs) {
  std::atomic<bool> asked{false};
  std::atomic<int> changes{0};
  Make(
      [&](NodeId) {
        asked = true;
        return true;
      },
      [&] { ++changes; });
  MissUntil(asked);
  finder_->Stop();
  EXPECT_EQ(Found(), kFormerly);
  EXPECT_EQ(changes, 0);
}

TEST_F(PeerFinderTest, ANodeSaysItselfWhereItIs) {
  int changes = 0;
  Make([](NodeId) { return true; }, [&] { ++changes; });
  finder_->IsAt(NodeId(1), {"clients.example:1", "nodes.example:2"});
  finder_->IsAt(NodeId(1), {"clients.example:1", "nodes.example:2"});
  EXPECT_EQ(Found(), "nodes.example:2");
  EXPECT_EQ(changes, 1);
  finder_->IsAt(NodeId(1), {});
  EXPECT_EQ(Found(), kFormerly);
  finder_->IsAt(NodeId(3), {"clients.example:1", "nodes.example:2"});
  EXPECT_EQ(changes, 2);
}

}  // namespace
}  // namespace metaring::server
