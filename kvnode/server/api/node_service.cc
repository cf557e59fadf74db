// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/node_service.h"

#include <fmt/format.h>

#include <Kv.tcc>
#include <Node.tcc>
#include <algorithm>
#include <kv_types.tcc>
#include <node_types.tcc>

#include "kvnode/base/logging.h"
#include "kvnode/client/wire/wire_admin.h"
#include "kvnode/server/api/eventual_service.h"
#include "kvnode/state/command.h"

namespace metaring::server {
namespace {

constexpr int32_t kVersionMin = 1;
constexpr int32_t kVersionMax = 1;
constexpr size_t kClientNameBytesMax = 128;

// The highest version that both speak; a range is absent where the other side has just one.
template <typename Request>
Result<int32_t> VersionFor(const Request& request) {
  const int32_t min = request.__isset.version_min ? request.version_min : kVersionMin;
  const int32_t max = request.__isset.version_max ? request.version_max : std::max(min, 1);
  if (min <= max && min <= kVersionMax && max >= kVersionMin) return std::min(max, kVersionMax);
  return Fail(
      ErrorCode::kUnsupported,
      fmt::format("the caller supports protocol versions {} to {}, but this node supports {} to {}",
                  min, max, kVersionMin, kVersionMax));
}

template <typename Request>
Status CheckCluster(const Request& request, const NodeFacts& facts) {
  const std::optional<std::string> own = facts.cluster_id();
  if (!request.__isset.cluster_id || request.cluster_id == own) return {};
  // It may be about to be.
  if (!own) return Fail(ErrorCode::kUnavailable, "this node is not a member of a cluster yet");
  return Fail(ErrorCode::kFormatMismatch,
              fmt::format("this node belongs to cluster {}, not to cluster {}", *own,
                          Escaped(request.cluster_id)));
}

bool IsOwnClient(std::string_view client_name) {
  const std::string_view program = client_name.substr(0, client_name.find(' '));
  return program == "fusefs" || program == "kvctl" || program == "kvnode" ||
         program == "libmetaring" || program == "metaring-python";
}

Result<wire::HelloReply> Hello(const NodeFacts& facts, const Membership& membership,
                               const Exchange& exchange, const wire::HelloRequest& request) {
  if (request.client_name.size() > kClientNameBytesMax) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("client_name has {} bytes; the limit is {}", request.client_name.size(),
                            kClientNameBytesMax));
  }
  RETURN_IF_ERROR(CheckCluster(request, facts));
  wire::HelloReply reply;
  ASSIGN_OR_RETURN(const int32_t version, VersionFor(request));
  const rpc::Identity& peer = exchange.call.peer();
  LogDebug("server", "connection from {}: {} \"{}\" using {}", exchange.call.remote_address(),
           rpc::RoleName(peer.role), peer.name, Escaped(request.client_name));
  exchange.call.SetFollowsRedirects(!request.forward);
  // The libraries later repeat `hello` without a name, to read the clock.
  if (!request.client_name.empty()) exchange.call.SetIsOwnClient(IsOwnClient(request.client_name));
  reply.__set_version(version);
  if (const auto cluster_id = facts.cluster_id()) reply.__set_cluster_id(*cluster_id);
  reply.__set_node_id(static_cast<int64_t>(facts.node.value()));
  reply.__set_node_name(facts.name);
  reply.__set_software(facts.software);
  reply.__set_key_bytes_max(static_cast<int64_t>(state::kKeyBytesMax));
  reply.__set_value_bytes_max(static_cast<int64_t>(state::kValueBytesMax));
  reply.__set_frame_bytes_max(facts.frame_bytes_max);
  if (const Member* const member = membership.Get()) {
    reply.__set_cluster_version(static_cast<int32_t>(member->map().Get()->map().version));
    reply.__set_leases(reply.cluster_version >= int32_t{placement::kClusterVersion2});
  }
  reply.__set_cluster_version_max(placement::kClusterVersionMax);
  reply.__set_stamp(facts.clock_ms() * 1000);
  reply.__set_peer_name(peer.name);
  reply.__set_peer_role(std::string(rpc::RoleName(peer.role)));
  return reply;
}

// Clients need neither grants nor what they may not name.
Result<wire::ClusterMapReply> ClusterMap(const Membership& membership) {
  ASSIGN_OR_RETURN(const Member* const member, membership.Need());
  return client::ToWire(member->map().Get()->map());
}

Result<wire::SlotStepReply> DoSlotStep(Member& member, const Exchange& exchange,
                                       wire::SlotStepRequest& request) {
  RETURN_IF_ERROR(member.inbox().AdmitStep(exchange.call.peer(), cluster::EnvelopeOf(request)));
  ASSIGN_OR_RETURN(const cluster::SlotStep step, cluster::FromWire(std::move(request)));
  ASSIGN_OR_RETURN(state::Applied applied, member.steps().DoHere(step));
  return cluster::ToWire(std::move(applied));
}

wire::StatsReply Stats(const NodeFacts& facts) {
  wire::StatsReply reply;
  reply.counters = facts.counters();
  reply.__isset.counters = true;
  return reply;
}

Result<wire::IdentifyReply> Identify(const NodeFacts& facts, Membership& membership,
                                     const wire::IdentifyRequest& request) {
  if (const Status is_own = CheckCluster(request, facts); !is_own) {
    // Only a connection to a member names a cluster.
    membership.NoteClaimBy(request.cluster_id);
    return Fail(is_own.error());
  }
  wire::IdentifyReply reply;
  ASSIGN_OR_RETURN(const int32_t version, VersionFor(request));
  reply.__set_version(version);
  if (const auto cluster_id = facts.cluster_id()) reply.__set_cluster_id(*cluster_id);
  reply.__set_node_id(static_cast<int64_t>(facts.node.value()));
  reply.__set_node_name(facts.name);
  reply.__set_address(facts.client_address());
  if (!facts.rack.empty()) reply.__set_rack(facts.rack);
  reply.__set_lease_ms(LeaseMs());
  reply.__set_cluster_version_max(placement::kClusterVersionMax);
  reply.__set_clock_ms(facts.clock_ms());
  reply.__set_settings(facts.settings());
  reply.__set_directory(static_cast<int64_t>(facts.directory()));
  if (reply.__isset.cluster_id) return reply;
  RETURN_IF_ERROR(membership.CheckIsStillEmpty(facts.node));
  if (membership.GivesUpOldDirectory()) reply.__set_gives_up_old_directory(true);
  return reply;
}

Result<wire::AdoptReply> Adopt(const NodeFacts& facts, Membership& membership,
                               wire::AdoptRequest& request) {
  if (request.node_id != static_cast<int64_t>(facts.node.value())) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("this is node {}, not {}", facts.node.value(), request.node_id));
  }
  wire::FetchMapReply whole;
  whole.cluster_map = std::move(request.cluster_map);
  whole.grants = std::move(request.grants);
  whole.snapshot_keyspaces = std::move(request.snapshot_keyspaces);
  whole.pending_drops = std::move(request.pending_drops);
  ASSIGN_OR_RETURN(const cluster::ClusterState state, cluster::FromWire(std::move(whole)));
  if (const Status joined = membership.Adopt(state); !joined) {
    LogWarn("cluster", "cannot join the cluster: {}", joined.error().message);
    return Fail(joined.error());
  }
  return wire::AdoptReply();
}

}  // namespace

client::HealthReport HealthOf(const NodeFacts& facts) {
  client::HealthReport report;
  const auto up = std::chrono::steady_clock::now() - facts.started;
  report.uptime = std::chrono::duration_cast<std::chrono::seconds>(up);
  if (facts.draining) {
    report.health = client::Health::kDraining;
    report.message = "the node is shutting down";
  } else if (facts.is_full()) {
    report.health = client::Health::kReadOnly;
    report.message = "the store is full: only reads and deletes are accepted";
  } else if (!facts.cluster_id()) {
    report.message =
        "the node is not a member of a cluster yet; run `kvctl cluster init` or `kvctl cluster "
        "add`";
  }
  if (facts.add_defects) facts.add_defects(report);
  for (ExpiryWarning& warning : facts.expiry_warnings()) {
    report.warnings.push_back(std::move(warning.text));
  }
  for (std::string& each : facts.disagreements()) report.warnings.push_back(std::move(each));
  if (std::string hold = facts.healing_hold ? facts.healing_hold() : ""; !hold.empty()) {
    report.warnings.push_back(std::move(hold));
  }
  return report;
}

void AddInfoMethods(Front& front, rpc::Dispatcher& dispatcher, const NodeFacts& facts,
                    const Membership& membership) {
  front.Add<Rpc::kHello>(
      dispatcher, Runs::kHere,
      [&facts, &membership](const Exchange& exchange, wire::HelloRequest& request) {
        return Hello(facts, membership, exchange, request);
      });
  front.AddTried<Rpc::kHealthCheck>(
      dispatcher,
      [&facts](const Exchange&,
               wire::HealthCheckRequest& request) -> std::optional<Result<wire::HealthCheckReply>> {
        if (request.check_data && facts.check_data) return std::nullopt;
        return ToWire(HealthOf(facts));
      },
      [&facts](const Exchange& exchange, wire::HealthCheckRequest&) {
        client::HealthReport report = HealthOf(facts);
        report.data = facts.check_data(exchange.call.deadline());
        return Result<wire::HealthCheckReply>(ToWire(report));
      });
  front.Add<Rpc::kClusterMap>(
      dispatcher, Runs::kHere,
      [&membership](const Exchange&, wire::ClusterMapRequest&) { return ClusterMap(membership); });
  front.Add<Rpc::kStats>(dispatcher, Runs::kOnAdminThread,
                         [&facts](const Exchange&, wire::StatsRequest&) {
                           return Result<wire::StatsReply>(Stats(facts));
                         });
}

void AddNodeMethods(Front& front, rpc::Dispatcher& dispatcher, const NodeFacts& facts,
                    Membership& membership) {
  front.Add<Rpc::kIdentify>(dispatcher, Runs::kHere,
                            [&facts, &membership](const Exchange&, wire::IdentifyRequest& request) {
                              return Identify(facts, membership, request);
                            });
  front.Add<Rpc::kHeartbeat>(
      dispatcher, Runs::kHere,
      [&membership](const Exchange& exchange,
                    wire::HeartbeatRequest& request) -> Result<wire::HeartbeatReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return member->inbox().Heartbeat(exchange.call.peer(), request);
      });
  front.Add<Rpc::kDeliver>(
      dispatcher, Runs::kHere,
      [&membership](const Exchange& exchange,
                    wire::DeliverRequest& request) -> Result<wire::DeliverReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return member->inbox().Deliver(exchange.call.peer(), std::move(request));
      });
  AddEventualDeliver(front, dispatcher, membership);
  front.Add<Rpc::kFetchMap>(
      dispatcher, Runs::kHere,
      [&membership](const Exchange&,
                    wire::FetchMapRequest& request) -> Result<wire::FetchMapReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return member->inbox().FetchMap(request);
      });
  front.Add<Rpc::kSlotStep>(
      dispatcher, Runs::kOnNodeFiber,
      [&membership](const Exchange& exchange,
                    wire::SlotStepRequest& request) -> Result<wire::SlotStepReply> {
        ASSIGN_OR_RETURN(Member* const member, membership.Need());
        return DoSlotStep(*member, exchange, request);
      });
  front.Add<Rpc::kAdopt>(dispatcher, Runs::kOnAdminThread,
                         [&facts, &membership](const Exchange&, wire::AdoptRequest& request) {
                           return Adopt(facts, membership, request);
                         });
}

namespace {

// Of all rows, those that belong to the other listener; an RPC that is new is among them.
template <size_t... kIndex>
void AddElsewhere(Front& front, rpc::Dispatcher& clients, rpc::Dispatcher& nodes,
                  std::index_sequence<kIndex...>) {
  const auto add = [&]<Rpc kRpc>() {
    const bool of_clients = RowOf(kRpc).listener == Listener::kClients;
    front.AddElsewhere<kRpc>(of_clients ? nodes : clients);
  };
  (add.template operator()<static_cast<Rpc>(kIndex)>(), ...);
}

}  // namespace

void AddMethodsElsewhere(Front& front, rpc::Dispatcher& clients, rpc::Dispatcher& nodes) {
  AddElsewhere(front, clients, nodes, std::make_index_sequence<kRpcCount>());
}

}  // namespace metaring::server
