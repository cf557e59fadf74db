// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/peer_inbox.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/client/wire/wire_admin.h"

namespace metaring::cluster {
namespace {

// A removed node cannot regain trust by claiming another id.
bool IsUnknownPeer(const MapView& view, const rpc::Identity& peer, NodeId from) {
  if (from == NodeId() || view.Find(from) != nullptr) return false;
  if (peer.role == rpc::Role::kNone) return true;
  const auto was_removed = [&](const placement::ClusterNode& node) {
    return node.name == peer.name && node.state == placement::NodeState::kRemoved;
  };
  return peer.role == rpc::Role::kNode && std::ranges::none_of(view.map().nodes, was_removed);
}

}  // namespace

PeerInbox::PeerInbox(PeerInboxOptions options, Parts parts)
    : options_(std::move(options)), parts_(std::move(parts)) {}

Status PeerInbox::CheckCluster(const std::string& cluster_id) const {
  if (cluster_id == options_.cluster_id) return {};
  return Fail(ErrorCode::kFormatMismatch, fmt::format("this node belongs to cluster {}, not {}",
                                                      options_.cluster_id, Escaped(cluster_id)));
}

Status PeerInbox::CheckSender(const rpc::Identity& peer, const Envelope& envelope) const {
  const NodeId from = envelope.from;
  const std::shared_ptr<const MapView> view = parts_.map.Get();
  const placement::ClusterNode* const node = view == nullptr ? nullptr : view->Find(from);
  if (node == nullptr || from == options_.self) {
    return Fail(ErrorCode::kUnavailable,
                fmt::format("this node's cluster map (epoch {}) has no peer with id {}",
                            view == nullptr ? 0 : view->epoch(), from.value()));
  }
  if (node->state == placement::NodeState::kRemoved) {
    return Fail(ErrorCode::kPermissionDenied,
                fmt::format("node {} was removed from the cluster", from.value()));
  }
  const bool is_its = peer.role == rpc::Role::kNode && peer.name == node->name;
  if (peer.role != rpc::Role::kNone && !is_its) {
    return Fail(
        ErrorCode::kPermissionDenied,
        fmt::format("node {} is named \"{}\", but the peer presented the certificate of {} \"{}\"",
                    from.value(), Escaped(node->name), rpc::RoleName(peer.role), peer.name));
  }
  if (envelope.version_max < view->map().version) {
    return CheckNodeVersion(view->map(), envelope.version_max,
                            fmt::format("node {}", from.value()));
  }
  if (envelope.replaced_epoch > view->replaced_epoch()) {
    // The map is fetched from who is heard to have it.
    parts_.presence.Heard(from, parts_.clock.MonotonicNanos(),
                          std::max(envelope.map_epoch, envelope.replaced_epoch));
    return Fail(
        ErrorCode::kUnavailable,
        fmt::format("this node's cluster map (epoch {}) is out of date and is being refreshed",
                    view->epoch()));
  }
  if (!node->MayHave(envelope.directory)) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("the data directory of node {} was replaced at map epoch {}",
                            from.value(), node->directory_since));
  }
  return {};
}

Status PeerInbox::Admit(const rpc::Identity& peer, const Envelope& envelope) const {
  RETURN_IF_ERROR(CheckCluster(envelope.cluster_id));
  if (envelope.to != options_.self) {
    return Fail(ErrorCode::kFormatMismatch,
                fmt::format("this is node {}, not {}", options_.self.value(), envelope.to.value()));
  }
  return CheckSender(peer, envelope);
}

Result<wire::DeliverReply> PeerInbox::Refuse(const Error& why) {
  refused_.fetch_add(1, std::memory_order_relaxed);
  return Fail(why);
}

Result<wire::DeliverReply> PeerInbox::Deliver(const rpc::Identity& peer,
                                              wire::DeliverRequest&& request) {
  const Result<Envelope> envelope = EnvelopeOf(request);
  if (!envelope) return Refuse(envelope.error());
  if (const Status admitted = Admit(peer, *envelope); !admitted) return Refuse(admitted.error());
  Result<strong::PeerMessage> decoded = FromWire(std::move(request), *envelope);
  if (!decoded) return Refuse(decoded.error());
  parts_.presence.Heard(envelope->from, parts_.clock.MonotonicNanos(), envelope->map_epoch);
  const uint64_t bytes = decoded->PayloadBytes() + kMessageBytes;
  if (waiting_bytes_.fetch_add(bytes) + bytes > options_.waiting_bytes_max) {
    waiting_bytes_.fetch_sub(bytes);
    busy_.fetch_add(1, std::memory_order_relaxed);
    return Fail(ErrorCode::kBusy, "the receiver's replication queue is full");
  }
  messages_.fetch_add(1, std::memory_order_relaxed);
  // A function must be copyable, a message is only moved.
  auto message = std::make_shared<strong::PeerMessage>(*std::move(decoded));
  parts_.post([this, from = envelope->from, message = std::move(message), bytes] {
    waiting_bytes_.fetch_sub(bytes);
    parts_.receive(from, std::move(*message));
  });
  wire::DeliverReply reply;
  reply.__set_map_epoch(parts_.map.epoch());
  return reply;
}

Result<wire::HeartbeatReply> PeerInbox::Heartbeat(const rpc::Identity& peer,
                                                  const wire::HeartbeatRequest& request) {
  if (!request.__isset.cluster_id) {
    return Fail(ErrorCode::kInvalidArgument, "cluster_id: missing");
  }
  if (request.node_id < 0 || request.map_epoch < 0) {
    return Fail(ErrorCode::kInvalidArgument, "node_id and map_epoch: must not be negative");
  }
  const NodeId from(static_cast<uint64_t>(request.node_id));
  const auto view = parts_.map.Get();
  // An unknown member stops a lone node as an old copy. A sender without a map is no member.
  const bool is_member = request.map_epoch > 0 && CheckCluster(request.cluster_id);
  if (view != nullptr && is_member && IsUnknownPeer(*view, peer, from)) {
    parts_.presence.NoteUnknown({from, peer.name, request.peer_address, request.map_epoch});
  }
  RETURN_IF_ERROR(Admit(peer, {request.cluster_id, from, options_.self, request.map_epoch,
                               static_cast<uint64_t>(request.directory), request.replaced_epoch,
                               placement::ClusterVersionOf(request.cluster_version_max)}));
  for (const std::string* address : {&request.address, &request.peer_address}) {
    if (address->empty()) continue;
    const auto valid = client::ParseEndpoint(*address);
    if (!valid) return Fail(valid.error());
  }
  parts_.presence.Heard(from, parts_.clock.MonotonicNanos(), request.map_epoch);
  // Older releases omit addresses that their map has, and that map may not be here yet.
  if (!request.peer_address.empty() || request.map_epoch <= parts_.map.epoch()) {
    parts_.presence.IsAt(from, {request.address, request.peer_address});
  }
  if (request.__isset.process) parts_.presence.Runs(from, request.process);
  if (request.__isset.founded) parts_.presence.Founded(from, request.founded);
  if (request.__isset.report) {
    ASSIGN_OR_RETURN(const NodeReport report, FromWire(request.report));
    parts_.presence.Reported(from, report);
  }
  wire::HeartbeatReply reply;
  reply.__set_clock_ms(parts_.clock.WallNanos() / 1'000'000);
  reply.__set_settings(parts_.settings.Get());
  reply.__set_sequence(request.sequence);
  if (const auto silent = parts_.presence.silent()) {
    reply.__isset.silent = true;
    for (const NodeId node : *silent) reply.silent.push_back(static_cast<int64_t>(node.value()));
  }
  reply.__set_map_epoch(parts_.map.epoch());
  return reply;
}

Result<wire::FetchMapReply> PeerInbox::FetchMap(const wire::FetchMapRequest& request) const {
  RETURN_IF_ERROR(CheckCluster(request.cluster_id));
  wire::FetchMapReply reply;
  const std::shared_ptr<const MapView> view = parts_.map.Get();
  if (view != nullptr && view->epoch() > request.epoch) {
    // An older node would store the map without the fields that it does not know.
    RETURN_IF_ERROR(CheckNodeVersion(view->map(),
                                     placement::ClusterVersionOf(request.cluster_version_max),
                                     fmt::format("node {}", request.node_id)));
    reply = ToWire(view->state());
  }
  return reply;
}

PeerInboxCounters PeerInbox::counters() const {
  return {messages_, refused_, busy_};
}

}  // namespace metaring::cluster
