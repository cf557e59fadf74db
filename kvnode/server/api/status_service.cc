// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/status_service.h"

#include <Kv.tcc>
#include <algorithm>
#include <kv_types.tcc>

#include "kvnode/client/wire/wire_status.h"
#include "kvnode/raft/term.h"
#include "kvnode/server/api/eventual_service.h"

namespace metaring::server {
namespace {

// What is begun ends within this, or is said to have been begun.
constexpr std::chrono::seconds kTransferWithin{5};
constexpr size_t kStoppedListedMax = 16;

client::ReplicaRole RoleOf(raft::Role role) {
  switch (role) {
    case raft::Role::kLeader:
      return client::ReplicaRole::kLeader;
    case raft::Role::kFollower:
      return client::ReplicaRole::kFollower;
    default:
      return client::ReplicaRole::kCandidate;
  }
}

std::vector<client::Setting> SettingsOf(const NodeFacts& facts) {
  const cluster::Settings shared = facts.settings();
  std::vector<client::Setting> settings;
  for (auto& [name, value] : facts.all_settings()) {
    settings.push_back({name, value, shared.contains(name)});
  }
  return settings;
}

Result<client::NodeStatus> NodeStatus(Membership& membership, const Clock& clock) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const MemberReport report = member->Report();
  const store::Usage usage = member->usage();
  client::NodeStatus status;
  status.node = NodeId(member->identity().node_id);
  status.map_epoch = report.map_epoch;
  status.replicas = report.replicas.replicas;
  status.leaders = report.replicas.leaders;
  status.under_replicated = report.replicas.under_replicated;
  status.lag_max = report.replicas.lag_max;
  status.damaged = report.replicas.damaged;
  status.bytes_used = usage.bytes_used;
  status.bytes_quota = usage.bytes_quota;
  status.clock = std::chrono::milliseconds(clock.WallNanos() / 1'000'000);
  status.leads_map = report.leads_map;
  status.cluster_version_max = placement::kClusterVersionMax;
  status.stopped = report.stopped.size();
  for (const auto& [group, reason] : report.stopped) {
    if (status.stopped_replicas.size() == kStoppedListedMax) break;
    status.stopped_replicas.push_back({group.value(), reason});
  }
  status.moving = report.replicas.moving;
  status.cluster_moving = report.unplaced;
  status.eventual = report.eventual;
  const int64_t now_ns = clock.MonotonicNanos();
  for (const MemberReport::Peer& peer : report.peers) {
    if (!peer.is_expected) continue;
    const int64_t silent_ns = std::max<int64_t>(now_ns - peer.health.heard_at_ns, 0);
    status.peers.push_back(
        {peer.node, peer.health.liveness, std::chrono::milliseconds(silent_ns / 1'000'000)});
  }
  return status;
}

std::vector<client::ReplicaView> MembersOf(const strong::GroupStatus& status) {
  std::vector<client::ReplicaView> members;
  for (const strong::MemberStatus& member : status.members) {
    client::ReplicaView& view = members.emplace_back();
    view.node = member.node;
    view.voter = member.role == raft::MemberRole::kVoter;
    if (status.role == raft::Role::kLeader) view.match = member.match.value();
  }
  return members;
}

Result<wire::SlotStatusReply> SlotStatus(const Exchange& exchange, Membership& membership,
                                         const wire::SlotStatusRequest& request) {
  if (exchange.eventual != nullptr) return EventualSlotStatus(exchange, request);
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  const ReplicatedKv& kv = *exchange.keyspace;
  client::SlotStatus status;
  ASSIGN_OR_RETURN(status.slot, kv.SlotOf(request.key));
  const GroupId group = kv.GroupOf(status.slot);
  status.replicas = TargetOf(*member->map().Get(), group);
  const auto replica = member->Look(group);
  if (!replica) return client::ToWire(status);
  status.role = RoleOf(replica->role);
  if (replica->leader != NodeId()) status.leader = replica->leader;
  status.term = raft::ElectionOf(replica->term);
  status.applied = replica->applied_index.value();
  status.members = MembersOf(*replica);
  const auto record = kv.Get(request.key, ReadMode::kStale);
  if (record && *record) status.version = (*record)->version;
  return client::ToWire(status);
}

Result<wire::TransferLeaderReply> TransferLeader(const Exchange& exchange, Membership& membership,
                                                 const wire::TransferLeaderRequest& request) {
  ASSIGN_OR_RETURN(Member* const member, membership.Need());
  if (request.node < 1) return Fail(ErrorCode::kInvalidArgument, "node: missing");
  const ReplicatedKv& kv = *exchange.keyspace;
  ASSIGN_OR_RETURN(const SlotId slot, kv.SlotOf(request.key));
  const auto deadline =
      std::min(exchange.call.deadline(), std::chrono::steady_clock::now() + kTransferWithin);
  RETURN_IF_ERROR(member->TransferLeadership(
      kv.GroupOf(slot), NodeId(static_cast<uint64_t>(request.node)), deadline));
  return wire::TransferLeaderReply();
}

}  // namespace

void AddStatusMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                      const NodeFacts& facts, const Clock& clock) {
  front.Add<Rpc::kNodeStatus>(
      dispatcher, Runs::kOnFiber,
      [&membership, &facts, &clock](const Exchange&, const wire::NodeStatusRequest& request)
          -> Result<wire::NodeStatusReply> {
        ASSIGN_OR_RETURN(client::NodeStatus status, NodeStatus(membership, clock));
        status.software = facts.software;
        if (request.settings) status.settings = SettingsOf(facts);
        return client::ToWire(status);
      });
  front.Add<Rpc::kSlotStatus>(
      dispatcher, Runs::kOnFiber,
      [&membership](const Exchange& exchange, wire::SlotStatusRequest& request) {
        return SlotStatus(exchange, membership, request);
      });
  front.Add<Rpc::kTransferLeader>(
      dispatcher, Runs::kOnAdminThread,
      [&membership](const Exchange& exchange, wire::TransferLeaderRequest& request) {
        return TransferLeader(exchange, membership, request);
      });
}

}  // namespace metaring::server
