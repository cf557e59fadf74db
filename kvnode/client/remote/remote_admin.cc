// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_admin.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/client/decoding_kv.h"
#include "kvnode/client/remote/await.h"
#include "kvnode/client/remote/hedged_reads.h"
#include "kvnode/client/remote/typed_call.h"
#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/client/wire/wire_eventual.h"
#include "kvnode/client/wire/wire_recovery.h"
#include "kvnode/client/wire/wire_status.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/placement/cluster_version.h"

namespace metaring::client {
namespace {

// Asks and waits. `Convert` as TypedCall's.
template <typename T, typename MethodOf, typename Convert>
Result<T> Ask(RemoteCluster& cluster, const MethodOf& method, typename MethodOf::Request request,
              Repeatable repeatable, RemoteCluster::TimePoint deadline, Convert convert) {
  return Await<T>(cluster.nodes(), [&](auto done) {
    return BeginCall(cluster.nodes(), method, std::move(request), repeatable, deadline,
                     std::move(convert), std::move(done));
  });
}

// A change that is safe to repeat. If an attempt goes unanswered, a failure is kUnknownOutcome.
constexpr Repeatable kIdempotent = Repeatable::kUnderOneId;

// The reply of what only says that it was done.
struct Done {};
constexpr auto kNothing = [](const auto&) -> Result<Done> { return Done{}; };

template <typename T, typename From>
Result<std::vector<T>> ListFromWire(std::vector<From>&& from) {
  std::vector<T> to;
  to.reserve(from.size());
  for (From& item : from) {
    ASSIGN_OR_RETURN(T converted, FromWire(std::move(item)));
    to.push_back(std::move(converted));
  }
  return to;
}

bool IsInconclusive(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kDeadlineExceeded ||
         code == ErrorCode::kBusy || code == ErrorCode::kCancelled;
}

Status Ended(const Result<Done>& outcome) {
  if (!outcome) return Fail(outcome.error());
  return {};
}

// `ask(deadline)` gets a list. One from a node that is cut off from the cluster map is used only if
// the other nodes have no better one within a few seconds.
template <typename AskOnce>
auto AskForConfirmed(RemoteCluster& cluster, RemoteCluster::TimePoint deadline,
                     const AskOnce& ask) {
  constexpr std::chrono::nanoseconds kSearchMax = std::chrono::seconds(6);
  constexpr size_t kStrideMax = 16;
  auto reply = ask(deadline);
  if (!reply || !reply->unconfirmed) return reply;
  // The endpoints may name only this node. Even its old map names others.
  fiber::Baton has_map;
  cluster.maps().WhenKnown([&has_map] { has_map.Post(); });
  has_map.Wait();
  NodeSet& nodes = cluster.nodes();
  // Neighbours in the list often share a rack, and are cut off together.
  const size_t count = std::max<size_t>(nodes.size(), 1);
  size_t stride = std::clamp<size_t>(count / 4, 1, kStrideMax);
  while (std::gcd(stride, count) != 1) ++stride;
  const auto now = std::chrono::steady_clock::now();
  for (size_t asked = 1; asked < count; ++asked) {
    for (size_t step = 0; step < stride; ++step) nodes.Avoid(nodes.PickChannel().node);
    auto other = ask(now + std::min(kSearchMax, (deadline - now) / 3));
    if (!other) break;
    if (!other->unconfirmed) return other;
  }
  return reply;
}

constexpr auto kWholeReply = []<typename Reply>(Reply reply) {
  return Result<Reply>(std::move(reply));
};

}  // namespace

Result<HealthReport> RemoteAdmin::HealthCheck(TimePoint deadline) {
  return Ask<HealthReport>(
      cluster_, kHealthCheck, {}, Repeatable::kAlways, deadline,
      [](wire::HealthCheckReply&& reply) { return FromWire(std::move(reply)); });
}

Result<HealthReport> RemoteAdmin::CheckCluster(TimePoint deadline) {
  wire::HealthCheckRequest request;
  request.__set_check_data(true);
  Result<HealthReport> report =
      Ask<HealthReport>(cluster_, kHealthCheck, request, Repeatable::kAlways, deadline,
                        [](wire::HealthCheckReply&& reply) { return FromWire(std::move(reply)); });
  if (!report || report->data) return report;
  return Fail(ErrorCode::kUnsupported,
              "this node cannot check the cluster's data; upgrade the nodes first");
}

Result<ClusterMap> RemoteAdmin::GetClusterMap(TimePoint deadline) {
  return Ask<ClusterMap>(cluster_, kClusterMap, {}, Repeatable::kAlways, deadline,
                         [](wire::ClusterMapReply&& reply) { return FromWire(std::move(reply)); });
}

Result<std::map<std::string, int64_t>> RemoteAdmin::Stats(TimePoint deadline) {
  using Counters = std::map<std::string, int64_t>;
  return Ask<Counters>(
      cluster_, kStats, {}, Repeatable::kAlways, deadline,
      [](wire::StatsReply&& reply) -> Result<Counters> { return std::move(reply.counters); });
}

// --- keyspaces -----------------------------------------------------------------------------------

Result<KeyspaceInfo> RemoteAdmin::CreateKeyspace(const std::string& name,
                                                 const KeyspaceOptions& options,
                                                 TimePoint deadline) {
  if (options.history.IsOn() || options.history.keep_for_ms != 0) {
    // An older node would ignore the settings and create the keyspace without history.
    ASSIGN_OR_RETURN(const ClusterMap map, GetClusterMap(deadline));
    RETURN_IF_ERROR(
        placement::RequireClusterVersion(map, placement::kClusterVersion2, "keeping history"));
  }
  wire::KeyspaceCreateRequest request;
  request.__set_keyspace(ToWire(KeyspaceInfo{name, KeyspaceId{}, options}));
  Result<KeyspaceInfo> created = Ask<KeyspaceInfo>(
      cluster_, kKeyspaceCreate, std::move(request), Repeatable::kIfNotBegun, deadline,
      [](wire::KeyspaceCreateReply&& reply) { return FromWire(std::move(reply.keyspace)); });
  const std::optional<NodeHello> hello = cluster_.nodes().hello();
  if (!created && created.error().code == ErrorCode::kUnsupported && options.IsEventual() &&
      hello && hello->cluster_version_max < placement::kClusterVersion2) {
    return Fail(ErrorCode::kUnsupported,
                "eventual keyspaces need cluster version 2, which this node does not support; "
                "upgrade all nodes, then run `kvctl cluster upgrade`");
  }
  return created;
}

Result<std::vector<KeyspaceInfo>> RemoteAdmin::ListKeyspaces(TimePoint deadline,
                                                             Unconfirmed unconfirmed) {
  using Reply = wire::KeyspaceListReply;
  NodeSet& nodes = cluster_.nodes();
  wire::KeyspaceListRequest request;
  request.__set_accept_unconfirmed(unconfirmed == Unconfirmed::kAccepted);
  const auto ask = [&](TimePoint until) {
    const auto begin = [&nodes, request, until](HedgedReads::Done<Reply> ended) {
      return BeginCall(nodes, kKeyspaceList, wire::KeyspaceListRequest(request),
                       Repeatable::kAlways, until, kWholeReply, std::move(ended));
    };
    return Await<Reply>(nodes, [&](auto done) {
      return std::make_shared<HedgedReads>(nodes, kSeedHedgeDelay)
          ->Start<Reply>(begin, std::move(done));
    });
  };
  ASSIGN_OR_RETURN(Reply reply, AskForConfirmed(cluster_, deadline, ask));
  return ListFromWire<KeyspaceInfo>(std::move(reply.keyspaces));
}

Result<KeyspaceInfo> RemoteAdmin::FindKeyspace(const std::string& name, TimePoint deadline,
                                               Unconfirmed unconfirmed) {
  // A list comes from one node's map, which may be behind. A request that names the keyspace makes
  // the node confirm its absence.
  constexpr int kListsMax = 3;
  for (int lists = 1;; ++lists) {
    ASSIGN_OR_RETURN(std::vector<KeyspaceInfo> all, ListKeyspaces(deadline, unconfirmed));
    const auto found = std::ranges::find(all, name, &KeyspaceInfo::name);
    if (found != all.end()) return std::move(*found);
    const Result<SlotStatus> slot = GetSlotStatus(name, "", deadline);
    if (!slot && IsInconclusive(slot.error().code)) return Fail(slot.error());
    if (!slot) break;
    if (lists == kListsMax) {
      return Fail(ErrorCode::kUnavailable,
                  fmt::format("not all nodes know keyspace '{}' yet; try again", Escaped(name)));
    }
  }
  return Fail(ErrorCode::kNotFound,
              fmt::format("keyspace '{}' does not exist, or this client has no grant for it",
                          Escaped(name)));
}

Status RemoteAdmin::DropKeyspace(const std::string& name, TimePoint deadline,
                                 std::optional<KeyspaceId> unfinished) {
  wire::KeyspaceDropRequest request;
  request.__set_name(name);
  if (unfinished) request.__set_unfinished_id(static_cast<int32_t>(unfinished->value()));
  return Ended(Ask<Done>(cluster_, kKeyspaceDrop, std::move(request), Repeatable::kIfNotBegun,
                         deadline, kNothing));
}

Status RemoteAdmin::FinishKeyspace(const std::string& name, TimePoint deadline,
                                   std::optional<KeyspaceId> id) {
  wire::KeyspaceFinishRequest request;
  request.__set_name(name);
  if (id) request.__set_keyspace_id(static_cast<int32_t>(id->value()));
  return Ended(Ask<Done>(cluster_, kKeyspaceFinish, std::move(request), Repeatable::kAlways,
                         deadline, kNothing));
}

Status RemoteAdmin::AlterKeyspace(const std::string& name, uint32_t replicas, TimePoint deadline) {
  return AlterKeyspace(name, replicas, {}, deadline);
}

Status RemoteAdmin::AlterKeyspace(const std::string& name, std::optional<uint32_t> replicas,
                                  const placement::HistoryChange& history, TimePoint deadline) {
  wire::KeyspaceAlterRequest request;
  request.__set_name(name);
  if (replicas) request.__set_replicas(static_cast<int32_t>(*replicas));
  if (history.keep_versions)
    request.__set_keep_versions(static_cast<int32_t>(*history.keep_versions));
  if (history.keep_for_ms) request.__set_keep_for_ms(*history.keep_for_ms);
  return Ended(
      Ask<Done>(cluster_, kKeyspaceAlter, std::move(request), kIdempotent, deadline, kNothing));
}

// --- checkpoints ---------------------------------------------------------------------------------

namespace {

wire::Target TargetOf(const KeyspaceInfo& keyspace, std::optional<CheckpointId> at) {
  return ToWire(
      RequestTarget{keyspace.name, keyspace.id, kRequestDeadlineDefault, std::nullopt, at});
}

}  // namespace

Result<CheckpointId> RemoteAdmin::CreateCheckpoint(const KeyspaceInfo& keyspace,
                                                   std::chrono::seconds idle, TimePoint deadline) {
  wire::CheckpointCreateRequest request;
  request.__set_target(TargetOf(keyspace, std::nullopt));
  request.__set_idle_seconds(static_cast<int32_t>(idle.count()));
  return Ask<CheckpointId>(cluster_, kCheckpointCreate, std::move(request), Repeatable::kIfNotBegun,
                           deadline,
                           [](const wire::CheckpointCreateReply& reply) -> Result<CheckpointId> {
                             if (reply.checkpoint == 0)
                               return Fail(ErrorCode::kInvalidArgument, "checkpoint: missing");
                             return CheckpointId(static_cast<uint64_t>(reply.checkpoint));
                           });
}

Status RemoteAdmin::RenewCheckpoint(const KeyspaceInfo& keyspace, CheckpointId id,
                                    TimePoint deadline) {
  wire::CheckpointRenewRequest request;
  request.__set_target(TargetOf(keyspace, id));
  return Ended(Ask<Done>(cluster_, kCheckpointRenew, std::move(request), Repeatable::kAlways,
                         deadline, kNothing));
}

Status RemoteAdmin::DropCheckpoint(const KeyspaceInfo& keyspace, CheckpointId id,
                                   TimePoint deadline) {
  wire::CheckpointDropRequest request;
  request.__set_target(TargetOf(keyspace, id));
  return Ended(Ask<Done>(cluster_, kCheckpointDrop, std::move(request), Repeatable::kAlways,
                         deadline, kNothing));
}

// --- grants --------------------------------------------------------------------------------------

Status RemoteAdmin::SetGrant(const Grant& grant, TimePoint deadline) {
  wire::GrantSetRequest request;
  request.__set_grant(ToWire(grant));
  return Ended(Ask<Done>(cluster_, kGrantSet, std::move(request), Repeatable::kIfNotBegun, deadline,
                         kNothing));
}

Result<std::vector<Grant>> RemoteAdmin::ListGrants(const std::string& client, TimePoint deadline,
                                                   Unconfirmed unconfirmed) {
  wire::GrantListRequest request;
  request.__set_accept_unconfirmed(unconfirmed == Unconfirmed::kAccepted);
  if (!client.empty()) request.__set_client(client);
  const auto ask = [&](TimePoint until) {
    return Ask<wire::GrantListReply>(cluster_, kGrantList, request, Repeatable::kAlways, until,
                                     kWholeReply);
  };
  ASSIGN_OR_RETURN(auto reply, AskForConfirmed(cluster_, deadline, ask));
  return ListFromWire<Grant>(std::move(reply.grants));
}

// --- nodes ---------------------------------------------------------------------------------------

Result<std::string> RemoteAdmin::InitCluster(std::optional<uint32_t> ring_size, TimePoint deadline,
                                             std::optional<uint32_t> cluster_version) {
  wire::ClusterInitRequest request;
  if (cluster_version) request.__set_cluster_version(static_cast<int32_t>(*cluster_version));
  if (ring_size) request.__set_ring_size(static_cast<int32_t>(*ring_size));
  return Ask<std::string>(cluster_, kClusterInit, std::move(request), Repeatable::kIfNotBegun,
                          deadline, [](wire::ClusterInitReply&& reply) -> Result<std::string> {
                            if (reply.cluster_id.empty()) {
                              return Fail(ErrorCode::kInvalidArgument, "cluster_id: missing");
                            }
                            return std::move(reply.cluster_id);
                          });
}

Result<uint32_t> RemoteAdmin::UpgradeCluster(uint32_t version, const std::vector<NodeId>& without,
                                             TimePoint deadline) {
  wire::ClusterUpgradeRequest request;
  request.__set_cluster_version(static_cast<int32_t>(version));
  for (const NodeId node : without) request.without.push_back(static_cast<int64_t>(node.value()));
  request.__isset.without = !without.empty();
  return Ask<uint32_t>(cluster_, kClusterUpgrade, std::move(request), kIdempotent, deadline,
                       [](const wire::ClusterUpgradeReply& reply) -> Result<uint32_t> {
                         return placement::ClusterVersionOf(reply.cluster_version);
                       });
}

Result<ClusterNode> RemoteAdmin::AddNode(const std::string& peer_address, TimePoint deadline) {
  wire::NodeAddRequest request;
  request.__set_peer_address(peer_address);
  return Ask<ClusterNode>(
      cluster_, kNodeAdd, std::move(request), kIdempotent, deadline,
      [](wire::NodeAddReply&& reply) { return FromWire(std::move(reply.node)); });
}

Result<std::vector<ClusterNode>> RemoteAdmin::AddNodes(std::span<const std::string> peer_addresses,
                                                       TimePoint deadline,
                                                       GiveUpOldDirectory give_up) {
  wire::NodeAddRequest request;
  request.__set_peer_address(peer_addresses.front());
  if (give_up == GiveUpOldDirectory::kYes) request.__set_give_up_old_directory(true);
  request.__set_more_peer_addresses({peer_addresses.begin() + 1, peer_addresses.end()});
  return Ask<std::vector<ClusterNode>>(
      cluster_, kNodeAdd, std::move(request), kIdempotent, deadline,
      [](wire::NodeAddReply&& reply) {
        reply.more_nodes.insert(reply.more_nodes.begin(), reply.node);
        return ListFromWire<ClusterNode>(std::move(reply.more_nodes));
      });
}

Status RemoteAdmin::RemoveNodes(std::span<const NodeId> nodes, placement::Force force,
                                TimePoint deadline) {
  wire::NodeRemoveRequest request;
  request.__set_node(static_cast<int64_t>(nodes.front().value()));
  for (const NodeId node : nodes.subspan(1)) {
    request.more_nodes.push_back(static_cast<int64_t>(node.value()));
    request.__isset.more_nodes = true;
  }
  request.__set_force(force == placement::Force::kYes);
  return Ended(
      Ask<Done>(cluster_, kNodeRemove, std::move(request), kIdempotent, deadline, kNothing));
}

Result<ClusterNode> RemoteAdmin::ReplaceNode(NodeId node, const std::string& peer_address,
                                             TimePoint deadline) {
  wire::NodeAddRequest request;
  request.__set_peer_address(peer_address);
  request.__set_replaces(static_cast<int64_t>(node.value()));
  return Ask<ClusterNode>(
      cluster_, kNodeAdd, std::move(request), kIdempotent, deadline,
      [](wire::NodeAddReply&& reply) { return FromWire(std::move(reply.node)); });
}

Status RemoteAdmin::RemoveNode(NodeId node, placement::Force force, TimePoint deadline) {
  return RemoveNodes({&node, 1}, force, deadline);
}

Status RemoteAdmin::CancelRemoval(NodeId node, TimePoint deadline) {
  wire::NodeRemoveRequest request;
  request.__set_node(static_cast<int64_t>(node.value()));
  request.__set_cancel(true);
  return Ended(
      Ask<Done>(cluster_, kNodeRemove, std::move(request), kIdempotent, deadline, kNothing));
}

Status RemoteAdmin::UpdateNode(const placement::NodeUpdate& update, TimePoint deadline) {
  wire::NodeUpdateRequest request;
  request.__set_node(static_cast<int64_t>(update.node.value()));
  if (update.weight) request.__set_weight(static_cast<int32_t>(*update.weight));
  if (update.rack) request.__set_rack(*update.rack);
  request.__set_force(update.force == placement::Force::kYes);
  return Ended(
      Ask<Done>(cluster_, kNodeUpdate, std::move(request), kIdempotent, deadline, kNothing));
}

Result<placement::ClusterPolicy> RemoteAdmin::Configure(const placement::PolicyUpdate& update,
                                                        TimePoint deadline) {
  wire::ClusterConfigureRequest request;
  if (update.heal_after_ms) request.__set_heal_after_ms(*update.heal_after_ms);
  if (update.maintenance_ms) request.__set_maintenance_ms(*update.maintenance_ms);
  if (const auto rate = update.move_bytes_per_second) request.__set_move_bytes_per_second(*rate);
  return Ask<placement::ClusterPolicy>(
      cluster_, kClusterConfigure, std::move(request), kIdempotent, deadline,
      [](const wire::ClusterConfigureReply& reply) { return FromWire(reply.policy); });
}

Result<NodeStatus> RemoteAdmin::GetNodeStatus(TimePoint deadline, WithSettings with) {
  wire::NodeStatusRequest request;
  if (with == WithSettings::kYes) request.__set_settings(true);
  return Ask<NodeStatus>(cluster_, kNodeStatus, std::move(request), Repeatable::kAlways, deadline,
                         [](wire::NodeStatusReply&& reply) { return FromWire(std::move(reply)); });
}

Result<SlotStatus> RemoteAdmin::GetSlotStatus(const std::string& keyspace, ByteView key,
                                              TimePoint deadline) {
  wire::SlotStatusRequest request;
  request.__set_target(ToWire(RequestTarget{keyspace, std::nullopt}));
  request.__set_key(std::string(key));
  return Ask<SlotStatus>(cluster_, kSlotStatus, std::move(request), Repeatable::kAlways, deadline,
                         [](wire::SlotStatusReply&& reply) { return FromWire(std::move(reply)); });
}

Result<ReplicaList> RemoteAdmin::ListReplicas(TimePoint deadline, GroupId first, GroupId last) {
  ReplicaList all;
  for (;;) {
    wire::ReplicaListRequest request;
    request.__set_first_group(first.value());
    ASSIGN_OR_RETURN(
        ReplicaList page,
        Ask<ReplicaList>(cluster_, kReplicaList, std::move(request), Repeatable::kAlways, deadline,
                         [](const wire::ReplicaListReply& reply) { return FromWire(reply); }));
    for (ReplicaReport& report : page.replicas) all.replicas.push_back(std::move(report));
    all.map_epoch = page.map_epoch;
    all.alive = std::move(page.alive);
    if (!page.next_group || *page.next_group > last) return all;
    if (*page.next_group <= first) return Fail(ErrorCode::kIo, "the replica list does not advance");
    first = *page.next_group;
  }
}

Result<RecoveryResult> RemoteAdmin::Recover(const RecoveryStep& step, TimePoint deadline) {
  return Ask<RecoveryResult>(cluster_, kClusterRecover, ToWire(step), Repeatable::kAlways, deadline,
                             [](const wire::ClusterRecoverReply& reply) -> Result<RecoveryResult> {
                               return RecoveryResult{
                                   static_cast<uint64_t>(std::max<int64_t>(reply.settled, 0)),
                                   reply.unsettled};
                             });
}

Status RemoteAdmin::TransferLeader(const std::string& keyspace, ByteView key, NodeId to,
                                   TimePoint deadline) {
  wire::TransferLeaderRequest request;
  request.__set_target(ToWire(RequestTarget{keyspace, std::nullopt}));
  request.__set_key(std::string(key));
  request.__set_node(static_cast<int64_t>(to.value()));
  return Ended(Ask<Done>(cluster_, kTransferLeader, std::move(request), Repeatable::kIfNotBegun,
                         deadline, kNothing));
}

// --- opening -------------------------------------------------------------------------------------

Result<OpenedRemote> OpenRemote(RemoteCluster& cluster, const std::string& name,
                                RemoteCluster::TimePoint deadline) {
  ASSIGN_OR_RETURN(KeyspaceInfo info, RemoteAdmin(cluster).FindKeyspace(name, deadline));
  auto kv = std::make_unique<RemoteKv>(cluster, info);
  return OpenedRemote{std::move(info), std::move(kv)};
}

Result<std::unique_ptr<Kv>> OpenRemoteKv(RemoteCluster& cluster, const std::string& name) {
  ASSIGN_OR_RETURN(OpenedRemote opened, OpenRemote(cluster, name, cluster.DefaultDeadline()));
  if (opened.info.options.IsEventual()) return Fail(NeedsStrong(name, "volumes"));
  // An update would combine a current inode with cached content, and write both back.
  opened.kv->DisableReadCache();
  return std::make_unique<DecodingKv>(std::move(opened.kv), opened.info.options);
}

}  // namespace metaring::client
