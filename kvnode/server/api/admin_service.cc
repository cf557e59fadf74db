// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/admin_service.h"

#include <fmt/format.h>

#include <Kv.tcc>
#include <algorithm>
#include <kv_types.tcc>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "kvnode/client/volume_key.h"
#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/client/wire/wire_history.h"
#include "kvnode/cluster/map_edit.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/server/api/cluster_upgrade.h"
#include "kvnode/server/api/history_sweep.h"
#include "kvnode/server/api/keyspace_drop.h"
#include "kvnode/server/api/node_addition.h"

namespace metaring::server {
namespace {

using client::FromWire;
using client::ToWire;

using cluster::ClusterState;

// What an admin waits for, when the request names no deadline.
constexpr std::chrono::seconds kAdminDeadline{30};

// What is left of a request's time for its answer.
constexpr std::chrono::seconds kAnswerWithin{1};

MapKeeper::TimePoint DeadlineOf(const Exchange& exchange) {
  return std::min(exchange.call.deadline(), exchange.call.arrived() + kAdminDeadline);
}

// The keyspace can be used when it returns, and any node may die: the groups of its class are
// there, and led by who has a majority.
Result<wire::KeyspaceCreateReply> Create(const Exchange& exchange, Membership& membership,
                                         wire::KeyspaceCreateRequest& request) {
  if (request.keyspace.__isset.id) {
    return Fail(ErrorCode::kInvalidArgument,
                "keyspace.id: must not be set; the cluster assigns it");
  }
  ASSIGN_OR_RETURN(const client::KeyspaceInfo wanted, FromWire(std::move(request.keyspace)));
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  client::KeyspaceInfo made;
  const auto deadline = DeadlineOf(exchange);
  AwaitFreeKeyspaceName(*member, wanted.name, deadline - kAnswerWithin);
  const MapKeeper::Edit add = [&](ClusterState& state) -> Result<bool> {
    RETURN_IF_ERROR(ClaimKeyspaceName(*member, state, wanted.name));
    const auto founders = member->FoundersFor(state.map, wanted.options.replicas);
    ASSIGN_OR_RETURN(made, cluster::AddKeyspace(state, wanted.name, wanted.options, founders));
    return true;
  };
  RETURN_IF_ERROR(member->keeper().Change(add, deadline));
  member->AwaitPeers();
  RETURN_IF_ERROR(member->AwaitLeaders(wanted.options, deadline - kAnswerWithin));
  wire::KeyspaceCreateReply reply;
  reply.keyspace = client::ToWire(std::move(made));
  reply.__isset.keyspace = true;
  return reply;
}

Result<wire::KeyspaceDropReply> Drop(const Exchange& exchange, Membership& membership,
                                     const wire::KeyspaceDropRequest& request) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  std::optional<KeyspaceId> unfinished;
  if (request.__isset.unfinished_id)
    unfinished = KeyspaceId(static_cast<uint32_t>(request.unfinished_id));
  RETURN_IF_ERROR(DropKeyspace(*member, request.name, unfinished, DeadlineOf(exchange)));
  return wire::KeyspaceDropReply();
}

Result<wire::KeyspaceFinishReply> FinishFilling(const Exchange& exchange, Membership& membership,
                                                const wire::KeyspaceFinishRequest& request) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const auto is_replacement = [&](const placement::KeyspaceInfo& each) {
    return each.name == request.name && std::cmp_not_equal(each.id.value(), request.keyspace_id);
  };
  const auto finish = [&](ClusterState& state) -> Result<bool> {
    if (request.__isset.keyspace_id && std::ranges::any_of(state.map.keyspaces, is_replacement))
      return Fail(ErrorCode::kStale, "the keyspace has been replaced");
    return cluster::FinishKeyspace(state, request.name);
  };
  RETURN_IF_ERROR(member->keeper().Change(finish, DeadlineOf(exchange)));
  member->AwaitPeers(DeadlineOf(exchange) - kAnswerWithin);
  return wire::KeyspaceFinishReply();
}

Status RefuseHistoryOfVolume(Member& member, const std::string& name) {
  const auto kv = member.keyspaces().Find(name, std::nullopt);
  if (!kv || (*kv)->info().options.IsEventual()) return {};
  ASSIGN_OR_RETURN(const SlotId slot, (*kv)->SlotOf(client::kVolumeRecordKey));
  cluster::SlotStep step;
  step.group = (*kv)->GroupOf(slot);
  step.keyspace = (*kv)->info().id;
  step.keys = {client::kVolumeRecordKey};
  const Result<state::Applied> answer = member.steps().DoOne(std::move(step));
  // Without Error::ask, which names the slot's leader and not that of the cluster map.
  if (!answer) return Fail(answer.error().code, answer.error().message);
  if (answer->reads.empty() || !answer->reads.front()) return {};
  return client::VolumeKeepsNoHistory(name);
}

Result<wire::KeyspaceAlterReply> Alter(const Exchange& exchange, Membership& membership,
                                       const wire::KeyspaceAlterRequest& request) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const auto replicas = static_cast<uint32_t>(std::max(request.replicas, 0));
  ASSIGN_OR_RETURN(const placement::HistoryChange history, client::HistoryChangeOf(request));
  if (history.keep_versions.value_or(0) > 0) {
    RETURN_IF_ERROR(RefuseHistoryOfVolume(*member, request.name));
  }
  RETURN_IF_ERROR(FinishSweepsBefore(history, *member, request.name, DeadlineOf(exchange)));
  const bool may_raise = !history.empty() && !OnlyLowersLimits(history, *member, request.name);
  const MapKeeper::Edit alter = [&](ClusterState& state) -> Result<bool> {
    if (history.empty()) return placement::AlterReplicas(state.map, request.name, replicas);
    ASSIGN_OR_RETURN(const bool first, placement::AlterHistory(state.map, request.name, history));
    if (!request.__isset.replicas) return first;
    ASSIGN_OR_RETURN(const bool second,
                     placement::AlterReplicas(state.map, request.name, replicas));
    return first || second;
  };
  RETURN_IF_ERROR(member->keeper().Change(alter, DeadlineOf(exchange)));
  member->AwaitPeers();
  if (may_raise) {
    RETURN_IF_ERROR(
        ApplySettingsToSlots(*member, request.name, DeadlineOf(exchange) - kAnswerWithin));
  }
  return wire::KeyspaceAlterReply();
}

Result<wire::GrantSetReply> SetGrant(const Exchange& exchange, Membership& membership,
                                     wire::GrantSetRequest& request) {
  ASSIGN_OR_RETURN(const Grant grant, FromWire(std::move(request.grant)));
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  RETURN_IF_ERROR(member->keeper().Change(
      [&](ClusterState& state) { return cluster::SetGrant(state, grant); }, DeadlineOf(exchange)));
  member->AwaitPeers();
  return wire::GrantSetReply();
}

Result<wire::ClusterInitReply> Init(Membership& membership,
                                    const wire::ClusterInitRequest& request) {
  uint32_t ring_size = placement::kRingSizeDefault;
  if (request.__isset.ring_size) ring_size = static_cast<uint32_t>(request.ring_size);
  uint32_t version = placement::kClusterVersionMax;
  if (request.__isset.cluster_version) {
    ASSIGN_OR_RETURN(version, SupportedVersion(request.cluster_version));
  }
  ASSIGN_OR_RETURN(const std::string cluster_id, membership.Found(ring_size, version));
  wire::ClusterInitReply reply;
  reply.__set_cluster_id(cluster_id);
  return reply;
}

Result<wire::ClusterUpgradeReply> Upgrade(const Exchange& exchange, Membership& membership,
                                          const wire::ClusterUpgradeRequest& request) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  uint32_t version = placement::kClusterVersionMax;
  if (request.__isset.cluster_version) {
    ASSIGN_OR_RETURN(version, SupportedVersion(request.cluster_version));
  }
  std::set<NodeId> without;
  for (const int64_t node : request.without) without.emplace(static_cast<uint64_t>(node));
  RETURN_IF_ERROR(UpgradeCluster(*member, version, without, DeadlineOf(exchange) - kAnswerWithin));
  member->AwaitPeers();
  wire::ClusterUpgradeReply reply;
  reply.__set_cluster_version(static_cast<int32_t>(member->map().Get()->map().version));
  return reply;
}

// An empty reply, or a refusal if the node's map may be behind and the caller does not accept that.
template <typename Reply, typename Request>
Result<Reply> ListReplyFor(const Exchange& exchange, const Request& request) {
  Reply reply;
  if (!exchange.caught_up || *exchange.caught_up) return reply;
  const bool accepted = request.__isset.accept_unconfirmed ? request.accept_unconfirmed
                                                           : exchange.accepts_unconfirmed;
  if (!accepted) {
    return Fail(ErrorCode::kUnavailable, "this node cannot confirm that its list is current: " +
                                             exchange.caught_up->error().message);
  }
  reply.__set_unconfirmed(true);
  return reply;
}

// Clients see what they have a grant for.
Result<wire::KeyspaceListReply> List(const KeyspaceTable& keyspaces, const Grants& grants,
                                     const Exchange& exchange,
                                     const wire::KeyspaceListRequest& request) {
  const rpc::Identity& peer = exchange.call.peer();
  ASSIGN_OR_RETURN(auto reply, ListReplyFor<wire::KeyspaceListReply>(exchange, request));
  reply.__isset.keyspaces = true;
  for (client::KeyspaceInfo& info : keyspaces.List()) {
    if (peer.role == rpc::Role::kClient && !grants.Of(peer.name, info.name)) continue;
    reply.keyspaces.push_back(client::ToWire(std::move(info)));
  }
  return reply;
}

Result<wire::GrantListReply> ListGrants(const Exchange& exchange, const Grants& grants,
                                        const wire::GrantListRequest& request) {
  std::optional<std::string> client;
  if (request.__isset.client) client = request.client;
  ASSIGN_OR_RETURN(auto reply, ListReplyFor<wire::GrantListReply>(exchange, request));
  reply.__isset.grants = true;
  for (Grant& grant : grants.List(client)) reply.grants.push_back(ToWire(std::move(grant)));
  return reply;
}

}  // namespace

void AddAdminMethods(Front& front, rpc::Dispatcher& dispatcher, const KeyspaceTable& keyspaces,
                     const Grants& grants, Membership& membership) {
  front.Add<Rpc::kKeyspaceCreate>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::KeyspaceCreateRequest& request) {
        return Create(exchange, membership, request);
      });
  front.Add<Rpc::kKeyspaceList>(
      dispatcher, Runs::kOnReadThread,
      [&keyspaces, &grants](const Exchange& exchange, wire::KeyspaceListRequest& request) {
        return List(keyspaces, grants, exchange, request);
      });
  front.Add<Rpc::kKeyspaceDrop>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::KeyspaceDropRequest& request) {
        return Drop(exchange, membership, request);
      });
  front.Add<Rpc::kKeyspaceFinish>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::KeyspaceFinishRequest& request) {
        return FinishFilling(exchange, membership, request);
      });
  front.Add<Rpc::kKeyspaceAlter>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::KeyspaceAlterRequest& request) {
        return Alter(exchange, membership, request);
      });
  front.Add<Rpc::kGrantSet>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::GrantSetRequest& request) {
        return SetGrant(exchange, membership, request);
      });
  front.Add<Rpc::kGrantList>(dispatcher, Runs::kOnReadThread,
                             [&grants](const Exchange& exchange, wire::GrantListRequest& request) {
                               return ListGrants(exchange, grants, request);
                             });
  front.Add<Rpc::kClusterInit>(dispatcher, Runs::kOnAdminThread,
                               [&membership](const Exchange&, wire::ClusterInitRequest& request) {
                                 return Init(membership, request);
                               });
  front.Add<Rpc::kClusterUpgrade>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::ClusterUpgradeRequest& request) {
        return Upgrade(exchange, membership, request);
      });
  front.Add<Rpc::kNodeAdd>(dispatcher, Runs::kOnAdminThread,
                           [&membership](const Exchange& exchange, wire::NodeAddRequest& request) {
                             return AddNodes(membership, request, DeadlineOf(exchange));
                           });
}

}  // namespace metaring::server
