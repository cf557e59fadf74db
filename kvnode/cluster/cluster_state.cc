// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/cluster_state.h"

#include <utility>

#include "kvnode/client/wire/wire_admin.h"

namespace metaring::cluster {
namespace {

wire::PendingDrop DropToWire(const PendingDrop& drop) {
  wire::PendingDrop to;
  to.__set_name(drop.name);
  to.__set_epoch(drop.epoch);
  if (drop.class_id) to.__set_class_id(static_cast<int32_t>(*drop.class_id));
  to.__set_replicas(static_cast<int32_t>(drop.replicas));
  to.__set_quorum(static_cast<int32_t>(drop.quorum));
  for (const NodeId node : drop.nodes) to.nodes.push_back(static_cast<int64_t>(node.value()));
  to.__isset.nodes = true;
  return to;
}

Result<PendingDrop> DropFromWire(const wire::PendingDrop& from) {
  if (from.quorum < 1 || from.quorum > from.replicas) {
    return Fail(ErrorCode::kInvalidArgument, "pending_drops.quorum: must be 1 to `replicas`");
  }
  PendingDrop to{.name = from.name,
                 .epoch = from.epoch,
                 .replicas = static_cast<uint32_t>(from.replicas),
                 .quorum = static_cast<uint32_t>(from.quorum)};
  if (from.__isset.class_id) to.class_id = static_cast<uint32_t>(from.class_id);
  for (const int64_t node : from.nodes) to.nodes.emplace(static_cast<uint64_t>(node));
  return to;
}

}  // namespace

wire::FetchMapReply ToWire(const ClusterState& state) {
  wire::FetchMapReply to;
  to.__set_cluster_map(client::ToWire(state.map));
  for (const client::Grant& grant : state.grants) to.grants.push_back(client::ToWire(grant));
  to.__isset.grants = !to.grants.empty();
  for (const KeyspaceId id : state.snapshot_keyspaces)
    to.snapshot_keyspaces.push_back(static_cast<int32_t>(id.value()));
  to.__isset.snapshot_keyspaces = !to.snapshot_keyspaces.empty();
  for (const PendingDrop& drop : state.pending_drops) to.pending_drops.push_back(DropToWire(drop));
  to.__isset.pending_drops = !to.pending_drops.empty();
  return to;
}

Result<ClusterState> FromWire(wire::FetchMapReply&& from) {
  ClusterState to;
  ASSIGN_OR_RETURN(to.map, client::FromWire(std::move(from.cluster_map)));
  RETURN_IF_ERROR(CheckNodeVersion(to.map, placement::kClusterVersionMax, "this node"));
  to.grants.reserve(from.grants.size());
  for (wire::Grant& grant : from.grants) {
    ASSIGN_OR_RETURN(client::Grant each, client::FromWire(std::move(grant)));
    to.grants.push_back(std::move(each));
  }
  for (const int32_t id : from.snapshot_keyspaces)
    to.snapshot_keyspaces.emplace(static_cast<uint32_t>(id));
  for (const wire::PendingDrop& drop : from.pending_drops) {
    ASSIGN_OR_RETURN(to.pending_drops.emplace_back(), DropFromWire(drop));
  }
  return to;
}

}  // namespace metaring::cluster
