// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/ring_picture.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "kvnode/placement/allocation.h"

namespace metaring::ctl {
namespace {

client::ClusterMap MapOf(uint64_t nodes, uint32_t ring_size) {
  client::ClusterMap map;
  map.cluster_id = "0123456789abcdef0123456789abcdef";
  map.epoch = 3;
  map.ring_size = ring_size;
  for (uint64_t id = 1; id <= nodes; ++id) {
    client::ClusterNode& node = map.nodes.emplace_back();
    node.id = NodeId(id);
    node.name = "node-" + std::to_string(id);
    node.rack = "rack-" + std::to_string(id % 3);
  }
  map.tokens = placement::AllocateTokens(map);
  return map;
}

TEST(RingPicture, EachSlotShowsWhoseTokenItHas) {
  client::ClusterMap map = MapOf(2, 4);
  map.tokens = {{SlotId(0), NodeId(1)}, {SlotId(1), NodeId(2)}, {SlotId(3), NodeId(1)}};
  EXPECT_EQ(RingPicture(map, 2).Picture(), "    0  AB.A\n");
}

TEST(RingPicture, RowsBeginWithTheirSlot) {
  const std::string picture = RingPicture(MapOf(3, 128), 3).Picture();
  EXPECT_EQ(std::count(picture.begin(), picture.end(), '\n'), 2);
  EXPECT_NE(picture.find("   64  "), std::string::npos);
  EXPECT_EQ(picture.find('.'), std::string::npos);
}

TEST(RingPicture, ALargeRingIsDrawnInSteps) {
  const std::string picture = RingPicture(MapOf(3, 16'384), 3).Picture();
  EXPECT_TRUE(picture.starts_with("each letter stands for 8 slots\n"));
  EXPECT_EQ(std::count(picture.begin(), picture.end(), '\n'), 33);
}

TEST(RingPicture, SharesAddUpAndTheImbalanceIsThatOfTheRing) {
  const auto json = RingPicture(MapOf(4, 64), 3).ToJson();
  double share = 0;
  size_t tokens = 0;
  for (const auto& node : json["nodes"]) {
    share += node["share"].get<double>();
    tokens += node["tokens"].size();
  }
  EXPECT_NEAR(share, 1, 0.01);
  EXPECT_EQ(tokens, 64U);
  EXPECT_GE(json["imbalance"]["replicas"], 1);
  EXPECT_EQ(json["replicas"], 3);
}

TEST(RingPicture, OneNodeHasAllOfIt) {
  const auto json = RingPicture(MapOf(1, 16), 3).ToJson();
  EXPECT_EQ(json["replicas"], 1);
  EXPECT_EQ(json["nodes"][0]["share"], 1);
}

TEST(RingPicture, ARingWithoutTokensIsEmpty) {
  client::ClusterMap map = MapOf(1, 4);
  map.tokens.clear();
  const RingPicture picture(map, 3);
  EXPECT_EQ(picture.Picture(), "    0  ....\n");
  EXPECT_EQ(picture.ToJson()["nodes"][0]["replicas"], 0);
  EXPECT_NE(picture.Table().find("node-1"), std::string::npos);
}

TEST(RingPicture, ThereAreLettersForMany) {
  EXPECT_EQ(LetterOf(0), 'A');
  EXPECT_EQ(LetterOf(26), 'a');
  EXPECT_EQ(LetterOf(61), '9');
  EXPECT_EQ(LetterOf(62), '*');
}

}  // namespace
}  // namespace metaring::ctl
