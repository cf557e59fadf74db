// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_status.h"

#include <gtest/gtest.h>

#include "kvnode/client/wire/wire_admin.h"
#include "tests/unit/client/wire_outcome.h"

namespace metaring::client {
namespace {

using std::chrono::milliseconds;

NodeStatus SampleNode() {
  NodeStatus status;
  status.node = NodeId(2);
  status.map_epoch = 5;
  status.replicas = 64;
  status.leaders = 21;
  status.under_replicated = 3;
  status.lag_max = 100;
  status.damaged = 1;
  status.bytes_used = 1 << 20;
  status.bytes_quota = 1 << 30;
  status.clock = milliseconds(1'700'000'000'123);
  status.peers = {{NodeId(1), Liveness::kAlive, milliseconds(7)},
                  {NodeId(3), Liveness::kDead, milliseconds(90'000)}};
  status.leads_map = true;
  return status;
}

TEST(WireNodeStatus, Travels) {
  const NodeStatus there = SampleNode();
  const auto back = FromWire(ToWire(there));
  ASSERT_TRUE(back);
  EXPECT_EQ(back->node, there.node);
  EXPECT_EQ(back->map_epoch, 5);
  EXPECT_EQ(back->replicas, 64U);
  EXPECT_EQ(back->leaders, 21U);
  EXPECT_EQ(back->under_replicated, 3U);
  EXPECT_EQ(back->lag_max, 100U);
  EXPECT_EQ(back->damaged, 1U);
  EXPECT_EQ(back->bytes_used, there.bytes_used);
  EXPECT_EQ(back->bytes_quota, there.bytes_quota);
  EXPECT_EQ(back->clock, there.clock);
  ASSERT_EQ(back->peers.size(), 2U);
  EXPECT_EQ(back->peers[0].node, NodeId(1));
  EXPECT_EQ(back->peers[0].silent, milliseconds(7));
  EXPECT_EQ(back->peers[1].liveness, Liveness::kDead);
  EXPECT_TRUE(back->leads_map);
}

TEST(WireNodeStatus, RefusesWhatThereIsNot) {
  EXPECT_EQ(MessageOf(FromWire(wire::NodeStatusReply())), "node: missing");
  const wire::NodeStatusReply good = ToWire(SampleNode());
  wire::NodeStatusReply odd = good;
  odd.leaders = -1;
  EXPECT_EQ(MessageOf(FromWire(wire::NodeStatusReply(odd))), "leaders: must not be negative");
  odd = good;
  odd.peers[0].liveness = Unknown<wire::Liveness::type>(4);
  EXPECT_EQ(MessageOf(FromWire(wire::NodeStatusReply(odd))), "peer.liveness: unknown value 4");
  odd = good;
  odd.peers[0].silent_ms = -1;
  EXPECT_EQ(MessageOf(FromWire(wire::NodeStatusReply(odd))),
            "peer.silent_ms: must not be negative");
}

SlotStatus SampleSlot() {
  SlotStatus status;
  status.slot = SlotId(17);
  status.replicas = {NodeId(3), NodeId(1)};
  status.role = ReplicaRole::kLeader;
  status.leader = NodeId(3);
  status.term = 4;
  status.applied = 1000;
  status.members = {{NodeId(3), true, 1000}, {NodeId(1), false, std::nullopt}};
  status.version = 999;
  return status;
}

TEST(WireSlotStatus, Travels) {
  const auto back = FromWire(ToWire(SampleSlot()));
  ASSERT_TRUE(back);
  EXPECT_EQ(back->slot, SlotId(17));
  EXPECT_EQ(back->replicas, SampleSlot().replicas);
  EXPECT_EQ(back->role, ReplicaRole::kLeader);
  EXPECT_EQ(back->leader, NodeId(3));
  EXPECT_EQ(back->term, 4U);
  EXPECT_EQ(back->applied, 1000U);
  ASSERT_EQ(back->members.size(), 2U);
  EXPECT_TRUE(back->members[0].voter);
  EXPECT_EQ(back->members[0].match, 1000U);
  EXPECT_FALSE(back->members[1].voter);
  EXPECT_EQ(back->members[1].match, std::nullopt);
  EXPECT_EQ(back->version, 999U);
}

TEST(WireSlotStatus, WhatIsNotKnownStaysAbsent) {
  SlotStatus nothing;
  const auto back = FromWire(ToWire(nothing));
  ASSERT_TRUE(back);
  EXPECT_EQ(back->role, ReplicaRole::kNone);
  EXPECT_EQ(back->leader, std::nullopt);
  EXPECT_EQ(back->version, std::nullopt);
}

TEST(WireSlotStatus, RefusesWhatThereIsNot) {
  EXPECT_EQ(MessageOf(FromWire(wire::SlotStatusReply())), "slot: missing");
  const wire::SlotStatusReply good = ToWire(SampleSlot());
  wire::SlotStatusReply odd = good;
  odd.slot = 16'384;
  EXPECT_EQ(MessageOf(FromWire(wire::SlotStatusReply(odd))), "slot: invalid slot 16384");
  odd = good;
  odd.__isset.role = false;
  EXPECT_EQ(MessageOf(FromWire(wire::SlotStatusReply(odd))), "role: missing");
  odd = good;
  odd.role = Unknown<wire::ReplicaRole::type>(9);
  EXPECT_EQ(MessageOf(FromWire(wire::SlotStatusReply(odd))), "role: unknown value 9");
  odd = good;
  odd.version = -1;
  EXPECT_EQ(MessageOf(FromWire(wire::SlotStatusReply(odd))), "version: must not be negative");
}

TEST(WireNode, TravelsAndHasAnId) {
  ClusterNode node;
  node.id = NodeId(9);
  node.name = "node-9";
  node.address = "h:7400";
  node.peer_address = "h:7401";
  node.rack = "r";
  node.weight = 50;
  node.state = placement::NodeState::kJoining;
  const auto back = FromWire(ToWire(node));
  ASSERT_TRUE(back);
  EXPECT_EQ(*back, node);
  EXPECT_EQ(MessageOf(FromWire(wire::NodeInfo())), "node.id: missing");
}

}  // namespace
}  // namespace metaring::client
