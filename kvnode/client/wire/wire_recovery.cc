// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_recovery.h"

#include <string>
#include <vector>

#include "kvnode/client/wire/wire_checks.h"

namespace metaring::client {
namespace {

std::vector<int64_t> NodeIdsToWire(const std::vector<NodeId>& nodes) {
  std::vector<int64_t> to;
  to.reserve(nodes.size());
  for (const NodeId node : nodes) to.push_back(static_cast<int64_t>(node.value()));
  return to;
}

Result<std::vector<NodeId>> NodeIdsFromWire(const char* field, const std::vector<int64_t>& from) {
  std::vector<NodeId> to;
  to.reserve(from.size());
  for (const int64_t node : from) {
    if (node < 1) return Wrong(field, "node ids start at 1");
    to.emplace_back(static_cast<uint64_t>(node));
  }
  return to;
}

Result<ReplicaReport> ReportFromWire(const wire::ReplicaReport& from) {
  ReplicaReport to;
  ASSIGN_OR_RETURN(to.group, GroupIdFromWire("replica.group", from.group));
  ASSIGN_OR_RETURN(to.term, Unsigned("replica.term", from.term));
  ASSIGN_OR_RETURN(to.last_index, Unsigned("replica.last_index", from.last_index));
  ASSIGN_OR_RETURN(to.last_term, Unsigned("replica.last_term", from.last_term));
  ASSIGN_OR_RETURN(to.voters, NodeIdsFromWire("replica.voters", from.voters));
  ASSIGN_OR_RETURN(to.in_sync, NodeIdsFromWire("replica.in_sync", from.in_sync));
  to.leads = from.leads;
  to.damaged = from.damaged;
  to.left = from.left;
  to.stopped = from.stopped;
  for (const int32_t id : from.unsplit) {
    if (id < 0 || id > UINT16_MAX) return Wrong("replica.unsplit", "not a class id");
    to.unsplit.push_back(static_cast<uint16_t>(id));
  }
  return to;
}

Result<RecoveryOrder> OrderFromWire(const wire::RecoveryOrder& from) {
  if (!from.__isset.group) return Wrong("order.group", "missing");
  if (!from.__isset.action) return Wrong("order.action", "missing");
  RecoveryOrder to;
  ASSIGN_OR_RETURN(to.group, GroupIdFromWire("order.group", from.group));
  ASSIGN_OR_RETURN(to.action, EnumOf("order.action", from.action, RecoveryAction::kForce,
                                     RecoveryAction::kSplitDiscard));
  ASSIGN_OR_RETURN(to.last_index, Unsigned("order.last_index", from.last_index));
  ASSIGN_OR_RETURN(to.last_term, Unsigned("order.last_term", from.last_term));
  ASSIGN_OR_RETURN(to.term, Unsigned("order.term", from.term));
  ASSIGN_OR_RETURN(to.learners, NodeIdsFromWire("order.learners", from.learners));
  return to;
}

}  // namespace

Result<GroupId> GroupIdFromWire(const char* field, int64_t group) {
  if (group < 0 || group > int64_t{UINT32_MAX}) return Wrong(field, "not a group id");
  return GroupId(static_cast<uint32_t>(group));
}

wire::ReplicaListReply ToWire(const ReplicaList& list) {
  wire::ReplicaListReply to;
  for (const ReplicaReport& report : list.replicas) {
    wire::ReplicaReport& each = to.replicas.emplace_back();
    each.__set_group(report.group.value());
    each.__set_term(static_cast<int64_t>(report.term));
    each.__set_last_index(static_cast<int64_t>(report.last_index));
    each.__set_last_term(static_cast<int64_t>(report.last_term));
    each.__set_voters(NodeIdsToWire(report.voters));
    each.__set_in_sync(NodeIdsToWire(report.in_sync));
    each.__set_leads(report.leads);
    each.__set_damaged(report.damaged);
    each.__set_left(report.left);
    each.__set_stopped(report.stopped);
    each.__set_unsplit({report.unsplit.begin(), report.unsplit.end()});
  }
  to.__isset.replicas = true;
  if (list.next_group) to.__set_next_group(list.next_group->value());
  to.__set_map_epoch(list.map_epoch);
  to.__set_alive(NodeIdsToWire(list.alive));
  return to;
}

Result<ReplicaList> FromWire(const wire::ReplicaListReply& from) {
  ReplicaList to;
  for (const wire::ReplicaReport& report : from.replicas) {
    ASSIGN_OR_RETURN(to.replicas.emplace_back(), ReportFromWire(report));
  }
  if (from.__isset.next_group) {
    ASSIGN_OR_RETURN(to.next_group, GroupIdFromWire("next_group", from.next_group));
  }
  to.map_epoch = from.map_epoch;
  ASSIGN_OR_RETURN(to.alive, NodeIdsFromWire("alive", from.alive));
  return to;
}

wire::ClusterRecoverRequest ToWire(const RecoveryStep& step) {
  wire::ClusterRecoverRequest to;
  to.__set_lost(NodeIdsToWire(step.lost));
  for (const RecoveryOrder& order : step.orders) {
    wire::RecoveryOrder& each = to.orders.emplace_back();
    each.__set_group(order.group.value());
    each.__set_action(static_cast<wire::RecoveryAction::type>(order.action));
    each.__set_last_index(static_cast<int64_t>(order.last_index));
    each.__set_last_term(static_cast<int64_t>(order.last_term));
    each.__set_term(static_cast<int64_t>(order.term));
    each.__set_learners(NodeIdsToWire(order.learners));
  }
  to.__isset.orders = true;
  to.__set_fence(step.fence);
  to.__set_settle(step.settle);
  return to;
}

Result<RecoveryStep> FromWire(const wire::ClusterRecoverRequest& from) {
  if (!from.__isset.lost) return Wrong("lost", "missing");
  if (from.orders.size() > kRecoveryOrdersMax) {
    return Wrong("orders", "the limit is " + std::to_string(kRecoveryOrdersMax));
  }
  RecoveryStep to;
  ASSIGN_OR_RETURN(to.lost, NodeIdsFromWire("lost", from.lost));
  for (const wire::RecoveryOrder& order : from.orders) {
    ASSIGN_OR_RETURN(to.orders.emplace_back(), OrderFromWire(order));
  }
  to.fence = from.fence;
  to.settle = from.settle;
  return to;
}

}  // namespace metaring::client
