// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/peer_clocks.h"

#include <fmt/format.h>

#include <algorithm>

namespace metaring::eventual {
namespace {

constexpr size_t kProbesPerSecond = 8;
constexpr quorum::Stamp kClockMax = uint64_t{1} << 62;

}  // namespace

void PeerClocks::Tick() {
  if (context_.NowMillis() < next_probes_ms_ || context_.layout->keyspaces().empty()) return;
  next_probes_ms_ = context_.NowMillis() + 1'000;
  const std::map<NodeId, bool>& members = context_.layout->members();
  for (size_t i = 0; i < std::min(kProbesPerSecond, members.size()); ++i) {
    const auto next = members.upper_bound(last_probed_);
    last_probed_ = (next == members.end() ? members.begin() : next)->first;
    Probe(last_probed_);
  }
}

void PeerClocks::Probe(NodeId node) {
  if (!context_.IsReachable(node)) peers_[node].is_known = false;  // it may restart
  if (node == context_.self || !context_.IsReachable(node) || peers_[node].is_probed) return;
  peers_[node].is_probed = true;
  const int64_t sent = context_.clock.MonotonicNanos() / 1'000;
  context_.exchange.Call<CensusReply>(
      node, CensusRequest(), 0, kRetryMillis, [this, node, sent](const CensusReply* reply) {
        Peer& peer = peers_[node];
        peer.is_probed = false;
        peer.is_known = reply != nullptr && reply->clock < kClockMax;
        if (!peer.is_known) return;
        const auto clock = static_cast<int64_t>(reply->clock);
        peer.offset_min = clock - context_.clock.MonotonicNanos() / 1'000;
        peer.offset_max = clock - sent;
      });
}

std::optional<int64_t> PeerClocks::DistanceTo(NodeId node) const {
  const auto peer = peers_.find(node);
  if (peer == peers_.end() || !peer->second.is_known) return std::nullopt;
  const int64_t offset = (context_.clock.WallNanos() - context_.clock.MonotonicNanos()) / 1'000;
  return std::max(offset - peer->second.offset_max, peer->second.offset_min - offset);
}

bool PeerClocks::Agrees(NodeId node) const {
  return node == context_.self ||
         DistanceTo(node).value_or(INT64_MAX) <= context_.options.skew_max_ms * 1'000;
}

Status PeerClocks::Check(const SlotReplicas& sets) {
  size_t differing = 0;
  int64_t difference = 0;
  for (const NodeId node : sets.current) {
    const int64_t apart = DistanceTo(node).value_or(0);
    if (apart <= context_.options.skew_max_ms * 1'000 || !context_.IsReachable(node)) continue;
    ++differing;
    difference = apart;
  }
  if (2 * differing <= sets.current.size()) return {};
  for (const NodeId node : sets.current) Probe(node);  // their clocks may have been set too
  ++context_.counters.stamps_refused;
  return Fail(ErrorCode::kUnavailable,
              fmt::format("the clock of node {} is {} ms away from those of the other replicas, "
                          "and the limit is {} ms; nothing was written; synchronize the clocks",
                          context_.self.value(), difference / 1'000, context_.options.skew_max_ms));
}

}  // namespace metaring::eventual
