// SPDX-License-Identifier: Apache-2.0
//
// The cluster map of wire_admin.h.
#include <string>
#include <utility>

#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/client/wire/wire_checks.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/slot_lists.h"

namespace metaring::client {
namespace {

using placement::NodeState;
using placement::ReplicaClass;

std::vector<int64_t> IdsToWire(const std::vector<NodeId>& from) {
  std::vector<int64_t> to;
  to.reserve(from.size());
  for (const NodeId node : from) to.push_back(static_cast<int64_t>(node.value()));
  return to;
}

Result<std::vector<NodeId>> IdsFromWire(const char* field, const std::vector<int64_t>& from) {
  std::vector<NodeId> to;
  for (const int64_t node : from) {
    ASSIGN_OR_RETURN(const uint64_t id, Unsigned(field, node));
    to.emplace_back(id);
  }
  return to;
}

wire::ReplicaClass ClassToWire(const ReplicaClass& from) {
  wire::ReplicaClass to;
  to.__set_replicas(static_cast<int32_t>(from.replicas));
  if (from.write_ack != WriteAck::kMajority) {
    to.__set_write_ack(static_cast<wire::WriteAck::type>(from.write_ack));
  }
  for (const NodeId node : from.founders) {
    to.founders.push_back(static_cast<int64_t>(node.value()));
  }
  to.__isset.founders = true;
  // Nodes of before want one, and act on it only while the class is not founded.
  const bool is_one = from.founders.size() == 1 || from.founded;
  if (is_one) to.__set_founder(static_cast<int64_t>(from.founders.front().value()));
  if (from.founded) to.__set_founded(true);
  if (from.since != 0) to.__set_since(from.since);
  if (!from.absent_founders.empty()) to.__set_absent_founders(IdsToWire(from.absent_founders));
  if (from.id != 0) to.__set_id(from.id);
  return to;
}

Result<ReplicaClass> ClassFromWire(const wire::ReplicaClass& from) {
  ReplicaClass to;
  ASSIGN_OR_RETURN(to.replicas, Unsigned("class.replicas", from.replicas));
  RETURN_IF_ERROR(SetEnum("class.write_ack", from.__isset.write_ack, from.write_ack,
                          WriteAck::kMajority, WriteAck::kAllInSync, to.write_ack));
  std::vector<int64_t> founders = from.founders;
  if (!from.__isset.founders) founders = {from.founder};
  for (const int64_t node : founders) {
    ASSIGN_OR_RETURN(const uint64_t founder, Unsigned("class.founders", node));
    to.founders.emplace_back(founder);
  }
  to.founded = from.founded;
  if (from.since < 0) return Wrong("class.since", "must not be negative");
  to.since = from.since;
  ASSIGN_OR_RETURN(to.absent_founders, IdsFromWire("class.absent_founders", from.absent_founders));
  if (from.id < 0 || from.id > UINT16_MAX) return Wrong("class.id", "is out of range");
  to.id = static_cast<uint16_t>(from.id);
  return to;
}

wire::DedicatedClass DedicatedToWire(const ReplicaClass& from) {
  wire::DedicatedClass to;
  to.__set_id(from.id);
  to.__set_keyspace_id(static_cast<int32_t>(from.keyspace.value()));
  to.__set_replicas(static_cast<int32_t>(from.replicas));
  to.__set_write_ack(static_cast<wire::WriteAck::type>(from.write_ack));
  to.__set_parent(from.parent);
  if (from.splitting) to.__set_splitting(true);
  to.__set_since(from.since);
  return to;
}

Result<ReplicaClass> DedicatedFromWire(const wire::DedicatedClass& from) {
  const auto is_id = [](int32_t id) { return id >= 1 && id <= int32_t{placement::kClassIdMax}; };
  if (!is_id(from.id) || !is_id(from.parent) || from.keyspace_id < 1 || from.since < 0) {
    return Wrong("dedicated_classes", "id, parent, keyspace_id or since is out of range");
  }
  ReplicaClass to;
  ASSIGN_OR_RETURN(to.replicas, Unsigned("class.replicas", from.replicas));
  RETURN_IF_ERROR(SetEnum("class.write_ack", from.__isset.write_ack, from.write_ack,
                          WriteAck::kMajority, WriteAck::kAllInSync, to.write_ack));
  to.founded = true;
  to.since = from.since;
  to.keyspace = KeyspaceId(static_cast<uint32_t>(from.keyspace_id));
  to.id = static_cast<uint16_t>(from.id);
  to.parent = static_cast<uint16_t>(from.parent);
  to.splitting = from.splitting;
  return to;
}

Result<placement::Token> TokenFromWire(int32_t slot, int64_t node) {
  if (slot < 0 || slot >= static_cast<int32_t>(placement::kRingSizeMax)) {
    return Wrong("token_slots", "invalid slot " + std::to_string(slot));
  }
  ASSIGN_OR_RETURN(const uint64_t id, Unsigned("token_nodes", node));
  return placement::Token{SlotId(static_cast<uint16_t>(slot)), NodeId(id)};
}

wire::EventualLayout LayoutToWire(const placement::EventualLayout& from, const ClusterMap& map) {
  wire::EventualLayout to;
  if (from.tokens != map.tokens) {
    for (const placement::Token& token : from.tokens) {
      to.token_slots.push_back(token.slot.value());
      to.token_nodes.push_back(static_cast<int64_t>(token.node.value()));
    }
    to.__isset.token_slots = to.__isset.token_nodes = true;
  }
  for (const auto& [node, rack] : from.racks) to.racks[static_cast<int64_t>(node.value())] = rack;
  for (const auto& [keyspace, replicas] : from.replicas) {
    to.replicas[static_cast<int32_t>(keyspace.value())] = static_cast<int32_t>(replicas);
  }
  to.__isset.racks = to.__isset.replicas = true;
  return to;
}

Result<placement::EventualLayout> LayoutFromWire(const wire::EventualLayout& from,
                                                 const ClusterMap& map) {
  if (from.token_slots.size() != from.token_nodes.size()) {
    return Wrong("eventual.token_nodes", "must have the same length as token_slots");
  }
  placement::EventualLayout to;
  if (!from.__isset.token_slots) to.tokens = map.tokens;
  for (size_t i = 0; i < from.token_slots.size(); ++i) {
    ASSIGN_OR_RETURN(to.tokens.emplace_back(),
                     TokenFromWire(from.token_slots[i], from.token_nodes[i]));
  }
  for (const auto& [node, rack] : from.racks) to.racks[NodeId(static_cast<uint64_t>(node))] = rack;
  for (const auto& [keyspace, replicas] : from.replicas) {
    to.replicas[KeyspaceId(static_cast<uint32_t>(keyspace))] = static_cast<uint32_t>(replicas);
  }
  return to;
}

wire::EventualPlacement EventualToWire(const ClusterMap& map) {
  wire::EventualPlacement to;
  to.__set_epoch(map.eventual.epoch);
  to.__set_current_layout(LayoutToWire(map.eventual.current, map));
  if (map.eventual.next) to.__set_next_layout(LayoutToWire(*map.eventual.next, map));
  if (!map.eventual.pinned.empty()) to.__set_pinned(EncodeSlotList(map.eventual.pinned));
  if (map.eventual.strays) to.__set_strays(EncodeSlotList(*map.eventual.strays));
  return to;
}

// `map` has its tokens.
Status EventualFromWire(const wire::EventualPlacement& from, ClusterMap& map) {
  if (from.epoch < 0) return Wrong("eventual.epoch", "must not be negative");
  map.eventual.epoch = from.epoch;
  ASSIGN_OR_RETURN(map.eventual.current, LayoutFromWire(from.current_layout, map));
  if (from.__isset.next_layout) {
    ASSIGN_OR_RETURN(map.eventual.next, LayoutFromWire(from.next_layout, map));
  }
  ASSIGN_OR_RETURN(map.eventual.pinned, placement::DecodeSlotNodes("eventual.pinned", from.pinned));
  if (from.__isset.strays) {
    ASSIGN_OR_RETURN(map.eventual.strays,
                     placement::DecodeSlotNodes("eventual.strays", from.strays));
  }
  return {};
}

}  // namespace

wire::NodeInfo ToWire(const ClusterNode& node) {
  wire::NodeInfo to;
  to.__set_id(static_cast<int64_t>(node.id.value()));
  to.__set_name(node.name);
  to.__set_address(node.address);
  to.__set_rack(node.rack);
  if (!node.peer_address.empty()) to.__set_peer_address(node.peer_address);
  if (node.weight != placement::kWeightDefault) to.__set_weight(static_cast<int32_t>(node.weight));
  if (node.state != NodeState::kUp) {
    to.__set_state(static_cast<wire::NodeState::type>(node.state));
  }
  if (node.directory != 0) to.__set_directory(static_cast<int64_t>(node.directory));
  if (node.directory_since != 0) to.__set_directory_since(node.directory_since);
  if (node.out) to.__set_is_out(true);
  for (const SlotId slot : node.former_slots) to.former_slots.push_back(slot.value());
  to.__isset.former_slots = !node.former_slots.empty();
  return to;
}

Result<ClusterNode> FromWire(wire::NodeInfo&& from) {
  ClusterNode to;
  if (!from.__isset.id) return Wrong("node.id", "missing");
  ASSIGN_OR_RETURN(const uint64_t id, Unsigned("node.id", from.id));
  to.id = NodeId(id);
  to.name = std::move(from.name);
  to.address = std::move(from.address);
  to.rack = std::move(from.rack);
  to.peer_address = std::move(from.peer_address);
  RETURN_IF_ERROR(SetUnsigned("node.weight", from.__isset.weight, from.weight, to.weight));
  RETURN_IF_ERROR(SetEnum("node.state", from.__isset.state, from.state, NodeState::kJoining,
                          NodeState::kRemoved, to.state));
  ASSIGN_OR_RETURN(to.directory, Unsigned("node.directory", from.directory));
  if (from.directory_since < 0) return Wrong("node.directory_since", "must not be negative");
  to.directory_since = from.directory_since;
  to.out = from.is_out;
  for (const int32_t slot : from.former_slots) {
    if (slot < 0 || slot >= static_cast<int32_t>(placement::kRingSizeMax)) {
      return Wrong("node.former_slots", "invalid slot " + std::to_string(slot));
    }
    to.former_slots.emplace_back(static_cast<uint16_t>(slot));
  }
  return to;
}

wire::ClusterPolicy ToWire(const placement::ClusterPolicy& policy) {
  wire::ClusterPolicy to;
  to.__set_heal_after_ms(policy.heal_after_ms);
  to.__set_maintenance_until_ms(policy.maintenance_until_ms);
  to.__set_move_bytes_per_second(policy.move_bytes_per_second);
  return to;
}

Result<placement::ClusterPolicy> FromWire(const wire::ClusterPolicy& from) {
  if (from.heal_after_ms < 0 || from.maintenance_until_ms < 0 || from.move_bytes_per_second < 0) {
    return Wrong("policy", "values must not be negative");
  }
  placement::ClusterPolicy to;
  if (from.__isset.heal_after_ms) to.heal_after_ms = from.heal_after_ms;
  to.maintenance_until_ms = from.maintenance_until_ms;
  if (from.__isset.move_bytes_per_second) to.move_bytes_per_second = from.move_bytes_per_second;
  return to;
}

wire::ClusterMapReply ToWire(const ClusterMap& map) {
  wire::ClusterMapReply to;
  to.__set_cluster_id(map.cluster_id);
  to.__set_epoch(map.epoch);
  to.__set_ring_size(static_cast<int32_t>(map.ring_size));
  for (const ClusterNode& node : map.nodes) to.nodes.push_back(ToWire(node));
  to.__isset.nodes = true;
  for (const placement::Token& token : map.tokens) {
    to.token_slots.push_back(token.slot.value());
    to.token_nodes.push_back(static_cast<int64_t>(token.node.value()));
  }
  to.__isset.token_slots = to.__isset.token_nodes = !map.tokens.empty();
  for (const KeyspaceInfo& keyspace : map.keyspaces) to.keyspaces.push_back(ToWire(keyspace));
  to.__isset.keyspaces = !map.keyspaces.empty();
  // Released clients reject a map with two classes of equal replicas and write_ack in `classes`.
  for (const ReplicaClass& each : map.classes) {
    if (each.IsDedicated()) {
      to.dedicated_classes.push_back(DedicatedToWire(each));
    } else {
      to.classes.push_back(ClassToWire(each));
    }
  }
  to.__isset.dedicated_classes = !to.dedicated_classes.empty();
  if (map.class_id_next != placement::kDedicatedClassIdMin) {
    to.__set_class_id_next(static_cast<int32_t>(map.class_id_next));
  }
  to.__isset.classes = !map.classes.empty();
  if (map.keyspace_id_next != KeyspaceId(1)) {
    to.__set_keyspace_id_next(static_cast<int32_t>(map.keyspace_id_next.value()));
  }
  if (map.policy != placement::ClusterPolicy()) to.__set_policy(ToWire(map.policy));
  if (!map.full_nodes.empty()) to.__set_full_nodes(IdsToWire(map.full_nodes));
  if (!map.eventual.current.replicas.empty()) to.__set_eventual(EventualToWire(map));
  if (map.recovery_epoch != 0) to.__set_recovery_epoch(map.recovery_epoch);
  if (map.version != placement::kClusterVersion1) {
    to.__set_cluster_version(static_cast<int32_t>(map.version));
  }
  return to;
}

Result<ClusterMap> FromWire(wire::ClusterMapReply&& from) {
  ClusterMap to;
  to.cluster_id = std::move(from.cluster_id);
  if (from.epoch < 0) return Wrong("epoch", "must not be negative");
  to.epoch = from.epoch;
  if (from.recovery_epoch < 0) return Wrong("recovery_epoch", "must not be negative");
  to.recovery_epoch = from.recovery_epoch;
  RETURN_IF_ERROR(SetUnsigned("ring_size", from.__isset.ring_size, from.ring_size, to.ring_size));
  for (wire::NodeInfo& info : from.nodes) {
    ASSIGN_OR_RETURN(ClusterNode node, FromWire(std::move(info)));
    to.nodes.push_back(std::move(node));
  }
  if (from.token_slots.size() != from.token_nodes.size()) {
    return Wrong("token_nodes", "must have the same length as token_slots");
  }
  for (size_t i = 0; i < from.token_slots.size(); ++i) {
    ASSIGN_OR_RETURN(const placement::Token token,
                     TokenFromWire(from.token_slots[i], from.token_nodes[i]));
    to.tokens.push_back(token);
  }
  for (wire::Keyspace& keyspace : from.keyspaces) {
    ASSIGN_OR_RETURN(KeyspaceInfo info, FromWire(std::move(keyspace)));
    to.keyspaces.push_back(std::move(info));
  }
  for (const wire::ReplicaClass& each : from.classes) {
    ASSIGN_OR_RETURN(const ReplicaClass replica_class, ClassFromWire(each));
    to.classes.push_back(replica_class);
  }
  ASSIGN_OR_RETURN(to.policy, FromWire(from.policy));
  ASSIGN_OR_RETURN(to.full_nodes, IdsFromWire("full_nodes", from.full_nodes));
  for (const wire::DedicatedClass& each : from.dedicated_classes) {
    ASSIGN_OR_RETURN(to.classes.emplace_back(), DedicatedFromWire(each));
  }
  RETURN_IF_ERROR(SetUnsigned("class_id_next", from.__isset.class_id_next, from.class_id_next,
                              to.class_id_next));
  if (from.__isset.eventual) RETURN_IF_ERROR(EventualFromWire(from.eventual, to));
  uint32_t id_next = 1;
  RETURN_IF_ERROR(SetUnsigned("keyspace_id_next", from.__isset.keyspace_id_next,
                              from.keyspace_id_next, id_next));
  to.version = placement::ClusterVersionOf(from.cluster_version);
  to.keyspace_id_next = KeyspaceId(id_next);
  return to;
}

}  // namespace metaring::client
