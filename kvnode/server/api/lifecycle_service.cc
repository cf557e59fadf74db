// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/lifecycle_service.h"

#include <Kv.tcc>
#include <algorithm>
#include <chrono>
#include <kv_types.tcc>

#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/placement/node_changes.h"

namespace metaring::server {
namespace {

Status ChangeNodes(const Exchange& exchange, Membership& membership, const MapKeeper::Edit& edit) {
  constexpr std::chrono::seconds kChangeWithin{30};
  constexpr std::chrono::seconds kSpreadWithin{2};
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const auto deadline = std::min(exchange.call.deadline(), exchange.call.arrived() + kChangeWithin);
  RETURN_IF_ERROR(member->keeper().Change(edit, deadline));
  // The admin's next command may go to another node.
  member->AwaitPeers(std::min(deadline, std::chrono::steady_clock::now() + kSpreadWithin));
  return {};
}

Result<NodeId> RequestedNode(int64_t id) {
  if (id < 1) return Fail(ErrorCode::kInvalidArgument, "node: missing");
  return NodeId(static_cast<uint64_t>(id));
}

Result<wire::NodeRemoveReply> ServeNodeRemove(const Exchange& exchange, Membership& membership,
                                              const wire::NodeRemoveRequest& request) {
  if (request.more_nodes.size() >= placement::kNodesMax) {
    return Fail(ErrorCode::kInvalidArgument, "more_nodes: more than a cluster can have");
  }
  std::vector<NodeId> nodes(1);
  ASSIGN_OR_RETURN(nodes.front(), RequestedNode(request.node));
  for (const int64_t id : request.more_nodes) {
    ASSIGN_OR_RETURN(nodes.emplace_back(), RequestedNode(id));
  }
  const auto force = static_cast<placement::Force>(request.force);
  RETURN_IF_ERROR(
      ChangeNodes(exchange, membership, [&](cluster::ClusterState& state) -> Result<bool> {
        bool any = false;
        for (const NodeId node : nodes) {
          ASSIGN_OR_RETURN(const bool changed, request.cancel
                                                   ? CancelRemoval(state.map, node)
                                                   : BeginRemoval(state.map, node, force));
          any = any || changed;
        }
        return any;
      }));
  return wire::NodeRemoveReply();
}

Result<wire::NodeUpdateReply> ServeNodeUpdate(const Exchange& exchange, Membership& membership,
                                              const wire::NodeUpdateRequest& request) {
  placement::NodeUpdate update;
  ASSIGN_OR_RETURN(update.node, RequestedNode(request.node));
  if (request.weight < 0) return Fail(ErrorCode::kInvalidArgument, "weight: negative");
  if (request.__isset.weight) update.weight = static_cast<uint32_t>(request.weight);
  if (request.__isset.rack) update.rack = request.rack;
  update.force = static_cast<placement::Force>(request.force);
  RETURN_IF_ERROR(ChangeNodes(exchange, membership, [&](cluster::ClusterState& state) {
    return UpdateNode(state.map, update);
  }));
  return wire::NodeUpdateReply();
}

Result<wire::ClusterConfigureReply> ServeConfigure(const Exchange& exchange, Membership& membership,
                                                   const Clock& clock,
                                                   const wire::ClusterConfigureRequest& request) {
  placement::PolicyUpdate update;
  if (request.__isset.heal_after_ms) update.heal_after_ms = request.heal_after_ms;
  if (request.__isset.maintenance_ms) update.maintenance_ms = request.maintenance_ms;
  if (request.__isset.move_bytes_per_second) {
    update.move_bytes_per_second = request.move_bytes_per_second;
  }
  wire::ClusterConfigureReply reply;
  RETURN_IF_ERROR(ChangeNodes(exchange, membership, [&](cluster::ClusterState& state) {
    Result<bool> changed = UpdatePolicy(state.map, update, clock.WallNanos() / 1'000'000);
    reply.__set_policy(client::ToWire(state.map.policy));
    return changed;
  }));
  return reply;
}

}  // namespace

void AddLifecycleMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                         const Clock& clock) {
  front.Add<Rpc::kNodeRemove>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::NodeRemoveRequest& request) {
        return ServeNodeRemove(exchange, membership, request);
      });
  front.Add<Rpc::kNodeUpdate>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::NodeUpdateRequest& request) {
        return ServeNodeUpdate(exchange, membership, request);
      });
  front.Add<Rpc::kClusterConfigure>(
      dispatcher, Runs::kOnAdminThread,
      [&membership, &clock](const Exchange& exchange, wire::ClusterConfigureRequest& request) {
        return ServeConfigure(exchange, membership, clock, request);
      });
}

}  // namespace metaring::server
