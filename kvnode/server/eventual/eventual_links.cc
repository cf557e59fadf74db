// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/eventual/eventual_links.h"

#include <Node.h>

#include <Node.tcc>
#include <algorithm>
#include <chrono>
#include <kv_types.tcc>
#include <node_types.tcc>

#include "kvnode/base/logging.h"
#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/cluster/peer_call.h"
#include "kvnode/eventual/host.h"

namespace metaring::server {
namespace {

constexpr char kDeliverMethod[] = "eventual_deliver";
// An acknowledgement is asked for after this time or this many bytes, so that a peer which works
// through a backlog is not taken for silent.
constexpr int64_t kAskEveryNanos = 100'000'000;
constexpr uint64_t kAskEveryBytes = 256 << 10;
constexpr std::chrono::seconds kAcknowledgedWithin{60};
constexpr size_t kLinkQueueBytesMax = size_t{96} << 20;
// A large cluster opens many connections at once, and most of its pairs exchange single packets.
constexpr int64_t kPatienceWithManyPeers = 5;
constexpr int64_t kAskManyPeersEveryNanos = 2'000'000'000;
constexpr int64_t kAdoptedWithinNanos = 5'000'000'000;
constexpr int64_t kProbePauseMinNanos = 20'000'000;
constexpr int64_t kProbePauseMaxNanos = 500'000'000;

}  // namespace

int64_t EventualLinks::Patience() const {
  return has_many_peers_ ? kPatienceWithManyPeers : 1;
}

bool EventualLinks::Connect(NodeId to, Link& link) const {
  const auto view = parts_.map.Get();
  const placement::ClusterNode* const node = view->Find(to);
  if (node == nullptr) return false;
  const Result<client::Endpoint> endpoint = client::ParseEndpoint(parts_.address_of(*node));
  if (!endpoint) return false;
  rpc::ChannelOptions options;
  options.host = endpoint->host;
  options.port = endpoint->port;
  options.tls = parts_.tls;
  options.allow_insecure_plain_text = parts_.tls == nullptr;
  options.peer_name = node->name;
  options.server_name = "*";
  options.queue_bytes_max = kLinkQueueBytesMax;
  options.connect_deadline *= has_many_peers_ ? 2 * kPatienceWithManyPeers : 1;
  link.outcomes = std::make_shared<Outcomes>();
  link.channel = std::make_unique<rpc::Channel>(
      parts_.threads, std::move(options),
      [outcomes = link.outcomes](const Error& /*why*/) { outcomes->closed = true; });
  link.asked = link.answered = 0;
  link.ask_at_ns = 0;
  return true;
}

void EventualLinks::Transmit(NodeId to, Link& link, Bytes packet) const {
  if (link.channel == nullptr && !Connect(to, link)) return;
  const auto view = parts_.map.Get();
  wire::Node_eventual_deliver_args arguments;
  wire::EventualDeliverRequest& request = arguments.request;
  request.__set_cluster_id(view->map().cluster_id);
  request.__set_from_node(static_cast<int64_t>(parts_.self.value()));
  request.__set_to_node(static_cast<int64_t>(to.value()));
  request.__set_map_epoch(view->epoch());
  request.__set_directory(static_cast<int64_t>(parts_.directory));
  request.__set_replaced_epoch(view->replaced_epoch());
  request.__set_cluster_version_max(placement::kClusterVersionMax);
  link.unasked_bytes += packet.size();
  if (!packet.empty()) request.messages.push_back(std::move(packet));
  request.__isset.messages = arguments.__isset.request = true;
  Bytes frame = rpc::BeginFrame(rpc::MessageType::kCall, kDeliverMethod, 0);
  rpc::AppendEncoded(frame, arguments);

  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const bool asks = now_ns >= link.ask_at_ns || link.unasked_bytes >= kAskEveryBytes;
  if (!asks && link.channel->Tell(frame)) return;
  if (link.asked++ == link.answered) link.waits_since_ns = now_ns;
  link.ask_at_ns = now_ns + (has_many_peers_ ? kAskManyPeersEveryNanos : kAskEveryNanos);
  link.unasked_bytes = 0;
  if (std::exchange(link.replaced_epoch, view->replaced_epoch()) != view->replaced_epoch()) {
    link.may_lag_until_ns = now_ns + Patience() * kAdoptedWithinNanos;
  }
  if (link.first_asked_ns == 0) link.first_asked_ns = now_ns;
  const placement::ClusterNode* const node = view->Find(to);
  const bool is_new = node != nullptr && node->state == placement::NodeState::kJoining &&
                      now_ns - link.first_asked_ns < Patience() * kAdoptedWithinNanos;
  const bool may_lag = is_new || (link.reachable && now_ns < link.may_lag_until_ns);
  link.channel->CallEncoded(
      kDeliverMethod, std::move(frame), std::chrono::steady_clock::now() + kAcknowledgedWithin,
      [outcomes = link.outcomes, may_lag](const Result<ByteView>& raw) {
        const auto reply = cluster::ReplyOf<wire::Node_eventual_deliver_result>(raw);
        // A full queue loses the packet, but the peer is alive. So is a new node, which is in the
        // map a moment before it learns that it is a member, and a peer that has yet to learn that
        // a disk was replaced.
        if (reply || reply.error().code == ErrorCode::kBusy ||
            (may_lag && raw && reply.error().code == ErrorCode::kUnavailable)) {
          ++outcomes->answers;
        } else {
          outcomes->failed = true;
        }
      });
}

void EventualLinks::Send(NodeId to, Bytes packet) {
  Link& link = links_[to];
  if (link.reachable) Transmit(to, link, std::move(packet));
}

bool EventualLinks::IsReachable(NodeId node) const {
  const auto link = links_.find(node);
  return link == links_.end() || link->second.reachable;
}

void EventualLinks::HeardFrom(NodeId node) {
  const auto link = links_.find(node);
  if (link == links_.end() || link->second.reachable) return;
  const int64_t soon_ns = link->second.probe_at_ns - link->second.pause_ns + kProbePauseMinNanos;
  link->second.probe_at_ns = soon_ns;
  link->second.pause_ns = kProbePauseMinNanos;
}

void EventualLinks::TickLink(NodeId node, Link& link, int64_t now_ns) const {
  if (link.channel == nullptr) {
    if (now_ns >= link.probe_at_ns) Transmit(node, link, {});
    return;
  }
  if (const uint64_t answers = link.outcomes->answers; answers != link.answered) {
    link.answered = answers;
    link.waits_since_ns = now_ns;
    link.pause_ns = 0;
    if (!link.reachable) LogInfo("eventual", "node {} is reachable again", node.value());
    link.reachable = true;
  }
  const bool is_connecting = has_many_peers_ && link.answered == 0;
  const int64_t silence_max_ns = (is_connecting ? 2 : 1) * Patience() * kSilenceMaxNanos;
  const bool is_silent =
      link.asked > link.answered && now_ns - link.waits_since_ns > silence_max_ns;
  if (!is_silent && !link.outcomes->failed && !link.outcomes->closed) return;
  link.channel.reset();
  // A connection that worked may have been closed as idle, so the next one decides.
  if (link.answered > 0 && !is_silent) return Transmit(node, link, {});
  if (link.reachable) LogWarn("eventual", "node {} is unreachable", node.value());
  link.reachable = false;
  link.pause_ns =
      std::clamp(2 * link.pause_ns, kProbePauseMinNanos, Patience() * kProbePauseMaxNanos);
  link.probe_at_ns = now_ns + link.pause_ns;
}

void EventualLinks::Tick() {
  const int64_t now_ns = parts_.clock.MonotonicNanos();
  const bool was_paused = now_ns - std::exchange(ticked_at_ns_, now_ns) > kSilenceMaxNanos / 3;
  const auto view = parts_.map.Get();
  if (std::exchange(map_epoch_, view->epoch()) != view->epoch()) {
    has_many_peers_ = view->member_count() > eventual::kFewNodesMax;
    std::erase_if(links_, [&](const auto& each) {
      const placement::ClusterNode* const node = view->Find(each.first);
      return node == nullptr || node->state == placement::NodeState::kRemoved;
    });
  }
  for (auto& [node, link] : links_) {
    // Answers may still be waiting for a process that was stopped.
    if (was_paused) link.waits_since_ns = now_ns;
    TickLink(node, link, now_ns);
  }
}

}  // namespace metaring::server
