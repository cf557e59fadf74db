// SPDX-License-Identifier: Apache-2.0
//
// The cluster map on the wire (client/wire_admin.h), all of it.
#include <gtest/gtest.h>

#include <kv_types.tcc>

#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/rpc/codec.h"
#include "tests/unit/cluster/maps.h"

namespace metaring::cluster {
namespace {

using namespace placement;  // NOLINT(google-build-using-namespace): its whole vocabulary

TEST(MapWire, EveryFieldComesBack) {
  ASSERT_TRUE(ValidateMap(FullMap()));
  Bytes raw;
  rpc::AppendEncoded(raw, client::ToWire(FullMap()));
  rpc::Decoded<wire::ClusterMapReply> reply(raw);
  ASSERT_TRUE(reply.status());
  const auto map = client::FromWire(std::move(*reply));
  ASSERT_TRUE(map) << map.error().message;
  ExpectSame(*map, FullMap());
}

// What a node of 0.1.0's first day says: the map of one node.
TEST(MapWire, WhatIsAbsentHasItsDefault) {
  wire::ClusterMapReply reply;
  reply.__set_epoch(1);
  reply.nodes.emplace_back().__set_id(1);
  const auto map = client::FromWire(std::move(reply));
  ASSERT_TRUE(map);
  EXPECT_EQ(map->nodes[0].state, NodeState::kUp);
  EXPECT_EQ(map->nodes[0].weight, kWeightDefault);
  EXPECT_TRUE(map->tokens.empty() && map->keyspaces.empty() && map->classes.empty());
}

TEST(MapWire, NonsenseIsRefused) {
  const auto error_of = [](auto change) {
    wire::ClusterMapReply reply = client::ToWire(FullMap());
    change(reply);
    const auto map = client::FromWire(std::move(reply));
    return map ? "" : map.error().message;
  };
  EXPECT_EQ(error_of([](auto&) {}), "");
  EXPECT_EQ(error_of([](auto& r) { r.nodes[0].id = -1; }), "node.id: must not be negative");
  EXPECT_EQ(error_of([](auto& r) { r.nodes[0].weight = -1; }), "node.weight: must not be negative");
  EXPECT_EQ(error_of([](auto& r) { r.nodes[0].state = static_cast<wire::NodeState::type>(5); }),
            "node.state: unknown value 5");
  EXPECT_EQ(error_of([](auto& r) { r.token_slots.pop_back(); }),
            "token_nodes: must have the same length as token_slots");
  EXPECT_EQ(error_of([](auto& r) { r.token_slots[0] = 16'384; }),
            "token_slots: invalid slot 16384");
  EXPECT_EQ(error_of([](auto& r) { r.classes[0].founders[1] = -2; }),
            "class.founders: must not be negative");
  EXPECT_EQ(error_of([](auto& r) { r.nodes[1].directory = -1; }),
            "node.directory: must not be negative");
}

TEST(MapWire, AClassOfBeforeThereWereSeveralFoundersHasOne) {
  wire::ClusterMapReply reply = client::ToWire(FullMap());
  reply.classes[0].founders.clear();
  reply.classes[0].__isset.founders = false;
  reply.classes[0].__set_founder(2);
  EXPECT_EQ(client::FromWire(std::move(reply))->classes[0].founders, std::vector{NodeId(2)});
}

TEST(MapWire, ADirectoryIsReplacedWithItsEpoch) {
  const ClusterMap from = FullMap();
  ClusterMap to = from;
  ++to.epoch;
  to.nodes[1].directory = 18;
  EXPECT_FALSE(ValidateChange(from, to));
  to.nodes[1].directory_since = to.epoch;
  EXPECT_TRUE(ValidateChange(from, to));
}

TEST(MapWire, AClassIsFoundedOnceByTheSameNodes) {
  const ClusterMap from = FullMap();
  const auto allowed = [&](auto change) {
    ClusterMap to = FullMap();
    ++to.epoch;
    change(to);
    return ValidateChange(from, to).has_value();
  };
  EXPECT_TRUE(allowed([](ClusterMap& m) { m.classes[1].founded = true; }));
  EXPECT_TRUE(allowed([](ClusterMap& m) { m.keyspaces.clear(); }));
  EXPECT_FALSE(allowed([](ClusterMap& m) { m.classes[0].founded = false; }));
  EXPECT_FALSE(allowed([](ClusterMap& m) { m.classes[1].founders = {NodeId(2)}; }));
  EXPECT_FALSE(allowed([](ClusterMap& m) { m.classes.pop_back(); }));
  EXPECT_FALSE(allowed([](ClusterMap& m) { m.classes.push_back(m.classes[0]); }));
  EXPECT_FALSE(allowed([](ClusterMap& m) { m.classes.push_back({2, {}, {NodeId(2)}, false}); }));
  EXPECT_FALSE(allowed([](ClusterMap& m) { m.classes.push_back({2, WriteAck::kMajority, {}}); }));
  EXPECT_FALSE(allowed([](ClusterMap& m) {
    m.classes.push_back({2, WriteAck::kMajority, {NodeId(8)}, false});
  }));
}

}  // namespace
}  // namespace metaring::cluster
