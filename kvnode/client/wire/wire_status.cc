// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_status.h"

#include <string>
#include <utility>

#include "kvnode/client/wire/wire_checks.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/slot.h"
#include "kvnode/placement/slot_lists.h"

namespace metaring::client {
namespace {

// Of a field that is 0 when it is absent, as Thrift leaves it.
Status SetFigure(const char* field, int64_t from, uint64_t& to) {
  ASSIGN_OR_RETURN(to, Unsigned(field, from));
  return {};
}

Result<NodeId> NodeOf(const char* field, int64_t from) {
  ASSIGN_OR_RETURN(const uint64_t id, Unsigned(field, from));
  return NodeId(id);
}

Result<PeerView> PeerFromWire(const wire::PeerView& from) {
  PeerView to;
  ASSIGN_OR_RETURN(to.node, NodeOf("peer.node", from.node));
  ASSIGN_OR_RETURN(to.liveness,
                   EnumOf("peer.liveness", from.liveness, Liveness::kAlive, Liveness::kDead));
  ASSIGN_OR_RETURN(const uint64_t silent_ms, Unsigned("peer.silent_ms", from.silent_ms));
  to.silent = std::chrono::milliseconds(silent_ms);
  return to;
}

Result<ReplicaView> ReplicaFromWire(const wire::ReplicaView& from) {
  ReplicaView to;
  ASSIGN_OR_RETURN(to.node, NodeOf("member.node", from.node));
  to.voter = from.voter;
  if (from.__isset.match) {
    ASSIGN_OR_RETURN(to.match, Unsigned("member.match", from.match));
  }
  return to;
}

wire::EventualStatus EventualStatusToWire(const EventualStatus& from) {
  wire::EventualStatus to;
  to.__set_hints(static_cast<int64_t>(from.hints));
  to.__set_hint_bytes(static_cast<int64_t>(from.hint_bytes));
  if (from.agreed_at) to.__set_agreed_at_ms(from.agreed_at->count());
  to.__set_incoming(static_cast<int64_t>(from.incoming));
  to.__set_outgoing(static_cast<int64_t>(from.outgoing));
  if (!from.failure.empty()) to.__set_failure(from.failure);
  if (!from.unfilled.empty()) to.__set_unfilled(EncodeSlotList(from.unfilled));
  if (from.damaged > 0) {
    to.__set_damaged(static_cast<int64_t>(from.damaged));
    to.__set_damaged_keyspace(from.damaged_keyspace);
    to.__set_damaged_key(from.damaged_key);
  }
  if (from.future_stamp) {
    to.__set_future_stamp_ms(from.future_stamp->count());
    to.__set_future_keyspace(from.future_keyspace);
  }
  return to;
}

Result<EventualStatus> EventualStatusFromWire(const wire::EventualStatus& from) {
  EventualStatus to;
  RETURN_IF_ERROR(SetFigure("eventual.hints", from.hints, to.hints));
  RETURN_IF_ERROR(SetFigure("eventual.hint_bytes", from.hint_bytes, to.hint_bytes));
  RETURN_IF_ERROR(SetFigure("eventual.incoming", from.incoming, to.incoming));
  RETURN_IF_ERROR(SetFigure("eventual.outgoing", from.outgoing, to.outgoing));
  if (from.agreed_at_ms < 0) return Wrong("eventual.agreed_at_ms", "must not be negative");
  if (from.__isset.agreed_at_ms) to.agreed_at = std::chrono::milliseconds(from.agreed_at_ms);
  to.failure = from.failure;
  ASSIGN_OR_RETURN(to.unfilled, placement::DecodeSlotSets("eventual.unfilled", from.unfilled));
  RETURN_IF_ERROR(SetFigure("eventual.damaged", from.damaged, to.damaged));
  to.damaged_keyspace = from.damaged_keyspace;
  to.damaged_key = from.damaged_key;
  if (from.future_stamp_ms < 0) return Wrong("eventual.future_stamp_ms", "must not be negative");
  if (from.__isset.future_stamp_ms) {
    to.future_stamp = std::chrono::milliseconds(from.future_stamp_ms);
  }
  to.future_keyspace = from.future_keyspace;
  return to;
}

wire::KeyCopy KeyCopyToWire(const KeyCopy& from) {
  wire::KeyCopy to;
  to.__set_node(static_cast<int64_t>(from.node.value()));
  to.__set_incoming(from.incoming);
  if (!from.answered) return to;
  to.__set_answered(true);
  to.__set_damaged(from.damaged);
  if (from.version != 0) to.__set_version(static_cast<int64_t>(from.version));
  to.__set_values(static_cast<int32_t>(from.values));
  to.__set_digest(static_cast<int64_t>(from.digest));
  for (const NodeId node : from.hints_for)
    to.hints_for.push_back(static_cast<int64_t>(node.value()));
  to.__isset.hints_for = true;
  return to;
}

Result<KeyCopy> KeyCopyFromWire(const wire::KeyCopy& from) {
  KeyCopy to;
  ASSIGN_OR_RETURN(to.node, NodeOf("copy.node", from.node));
  to.answered = from.answered;
  to.incoming = from.incoming;
  to.damaged = from.damaged;
  RETURN_IF_ERROR(SetFigure("copy.version", from.version, to.version));
  ASSIGN_OR_RETURN(to.values, Unsigned("copy.values", from.values));
  to.digest = static_cast<uint64_t>(from.digest);
  for (const int64_t node : from.hints_for) {
    ASSIGN_OR_RETURN(to.hints_for.emplace_back(), NodeOf("copy.hints_for", node));
  }
  return to;
}

}  // namespace

wire::NodeStatusReply ToWire(const NodeStatus& status) {
  wire::NodeStatusReply to;
  to.__set_node(static_cast<int64_t>(status.node.value()));
  to.__set_map_epoch(status.map_epoch);
  to.__set_replicas(static_cast<int64_t>(status.replicas));
  to.__set_leaders(static_cast<int64_t>(status.leaders));
  to.__set_under_replicated(static_cast<int64_t>(status.under_replicated));
  to.__set_lag_max(static_cast<int64_t>(status.lag_max));
  to.__set_damaged(static_cast<int64_t>(status.damaged));
  to.__set_bytes_used(static_cast<int64_t>(status.bytes_used));
  to.__set_bytes_quota(static_cast<int64_t>(status.bytes_quota));
  to.__set_clock_ms(status.clock.count());
  for (const PeerView& peer : status.peers) {
    wire::PeerView& view = to.peers.emplace_back();
    view.__set_node(static_cast<int64_t>(peer.node.value()));
    view.__set_liveness(static_cast<wire::Liveness::type>(peer.liveness));
    view.__set_silent_ms(peer.silent.count());
  }
  to.__isset.peers = true;
  to.__set_leads_map(status.leads_map);
  if (status.eventual) to.__set_eventual(EventualStatusToWire(*status.eventual));
  to.__set_moving(static_cast<int64_t>(status.moving));
  if (status.cluster_moving) to.__set_cluster_moving(static_cast<int64_t>(*status.cluster_moving));
  to.__set_cluster_version_max(static_cast<int32_t>(status.cluster_version_max));
  if (!status.software.empty()) to.__set_software(status.software);
  if (status.stopped != 0) to.__set_stopped(static_cast<int64_t>(status.stopped));
  for (const StoppedReplica& each : status.stopped_replicas) {
    wire::StoppedReplica& replica = to.stopped_replicas.emplace_back();
    replica.__set_group(static_cast<int32_t>(each.group));
    replica.__set_reason(each.reason);
  }
  to.__isset.stopped_replicas = !to.stopped_replicas.empty();
  for (const Setting& each : status.settings) {
    wire::Setting& setting = to.settings.emplace_back();
    setting.__set_name(each.name);
    setting.__set_value(each.value);
    if (each.shared) setting.__set_shared(true);
  }
  to.__isset.settings = !to.settings.empty();
  return to;
}

Result<NodeStatus> FromWire(wire::NodeStatusReply&& from) {
  NodeStatus to;
  if (!from.__isset.node) return Wrong("node", "missing");
  ASSIGN_OR_RETURN(to.node, NodeOf("node", from.node));
  to.map_epoch = from.map_epoch;
  RETURN_IF_ERROR(SetFigure("replicas", from.replicas, to.replicas));
  RETURN_IF_ERROR(SetFigure("leaders", from.leaders, to.leaders));
  RETURN_IF_ERROR(SetFigure("under_replicated", from.under_replicated, to.under_replicated));
  RETURN_IF_ERROR(SetFigure("lag_max", from.lag_max, to.lag_max));
  RETURN_IF_ERROR(SetFigure("damaged", from.damaged, to.damaged));
  RETURN_IF_ERROR(SetFigure("bytes_used", from.bytes_used, to.bytes_used));
  RETURN_IF_ERROR(SetFigure("bytes_quota", from.bytes_quota, to.bytes_quota));
  to.clock = std::chrono::milliseconds(from.clock_ms);
  for (const wire::PeerView& view : from.peers) {
    ASSIGN_OR_RETURN(const PeerView peer, PeerFromWire(view));
    to.peers.push_back(peer);
  }
  to.leads_map = from.leads_map;
  if (from.__isset.eventual) {
    ASSIGN_OR_RETURN(to.eventual, EventualStatusFromWire(from.eventual));
  }
  RETURN_IF_ERROR(SetFigure("moving", from.moving, to.moving));
  if (from.__isset.cluster_moving) {
    RETURN_IF_ERROR(SetFigure("cluster_moving", from.cluster_moving, to.cluster_moving.emplace()));
  }
  to.cluster_version_max = placement::ClusterVersionOf(from.cluster_version_max);
  to.software = std::move(from.software);
  RETURN_IF_ERROR(SetFigure("stopped", from.stopped, to.stopped));
  for (wire::StoppedReplica& each : from.stopped_replicas) {
    to.stopped_replicas.push_back({static_cast<uint32_t>(each.group), std::move(each.reason)});
  }
  for (wire::Setting& each : from.settings) {
    to.settings.push_back({std::move(each.name), std::move(each.value), each.shared});
  }
  return to;
}

wire::SlotStatusReply ToWire(const SlotStatus& status) {
  wire::SlotStatusReply to;
  to.__set_slot(status.slot.value());
  for (const NodeId node : status.replicas) {
    to.replicas.push_back(static_cast<int64_t>(node.value()));
  }
  to.__isset.replicas = true;
  to.__set_role(static_cast<wire::ReplicaRole::type>(status.role));
  if (status.leader) to.__set_leader(static_cast<int64_t>(status.leader->value()));
  to.__set_term(static_cast<int64_t>(status.term));
  to.__set_applied(static_cast<int64_t>(status.applied));
  for (const ReplicaView& member : status.members) {
    wire::ReplicaView& view = to.members.emplace_back();
    view.__set_node(static_cast<int64_t>(member.node.value()));
    view.__set_voter(member.voter);
    if (member.match) view.__set_match(static_cast<int64_t>(*member.match));
  }
  to.__isset.members = true;
  for (const KeyCopy& copy : status.copies) to.copies.push_back(KeyCopyToWire(copy));
  to.__isset.copies = !to.copies.empty();
  if (status.version) to.__set_version(static_cast<int64_t>(*status.version));
  return to;
}

Result<SlotStatus> FromWire(wire::SlotStatusReply&& from) {
  SlotStatus to;
  if (!from.__isset.slot) return Wrong("slot", "missing");
  if (from.slot < 0 || from.slot >= static_cast<int32_t>(placement::kRingSizeMax)) {
    return Wrong("slot", "invalid slot " + std::to_string(from.slot));
  }
  to.slot = SlotId(static_cast<uint16_t>(from.slot));
  for (const int64_t node : from.replicas) {
    ASSIGN_OR_RETURN(const NodeId id, NodeOf("replicas", node));
    to.replicas.push_back(id);
  }
  if (!from.__isset.role) return Wrong("role", "missing");
  ASSIGN_OR_RETURN(to.role, EnumOf("role", from.role, ReplicaRole::kNone, ReplicaRole::kLeader));
  if (from.__isset.leader) {
    ASSIGN_OR_RETURN(to.leader, NodeOf("leader", from.leader));
  }
  RETURN_IF_ERROR(SetFigure("term", from.term, to.term));
  RETURN_IF_ERROR(SetFigure("applied", from.applied, to.applied));
  for (const wire::ReplicaView& view : from.members) {
    ASSIGN_OR_RETURN(const ReplicaView member, ReplicaFromWire(view));
    to.members.push_back(member);
  }
  for (const wire::KeyCopy& copy : from.copies) {
    ASSIGN_OR_RETURN(to.copies.emplace_back(), KeyCopyFromWire(copy));
  }
  if (from.__isset.version) {
    ASSIGN_OR_RETURN(to.version, Unsigned("version", from.version));
  }
  return to;
}

}  // namespace metaring::client
