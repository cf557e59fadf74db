// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/peer_clocks.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace metaring::eventual {
namespace {

constexpr size_t kProbesPerSecond = 8;
constexpr quorum::Stamp kClockMax = uint64_t{1} << 62;

}  // namespace

void PeerClocks::Tick() {
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    if (ProbeFor(waiter)) {
      waiters_.push_back(std::move(waiter));
    } else {
      waiter.done();
    }
  }
  if (context_.NowMillis() < next_probes_ms_ || context_.layout->keyspaces().empty()) return;
  next_probes_ms_ = context_.NowMillis() + 1'000;
  if (context_.HasManyPeers()) return ProbeNextPartner();
  const std::map<NodeId, bool>& members = context_.layout->members();
  for (size_t i = 0; i < std::min(kProbesPerSecond, members.size()); ++i) {
    const auto next = members.upper_bound(last_probed_);
    last_probed_ = (next == members.end() ? members.begin() : next)->first;
    Probe(last_probed_);
  }
}

// Only the clocks of a slot's replicas are compared, and other nodes would each need a connection.
void PeerClocks::ProbeNextPartner() {
  if (unprobed_.empty()) {
    unprobed_ = context_.layout->PartnersOf(context_.self);
    last_probed_ = context_.self;
  }
  if (unprobed_.empty()) return;
  const auto next = unprobed_.upper_bound(last_probed_);
  last_probed_ = unprobed_.extract(next == unprobed_.end() ? unprobed_.begin() : next).value();
  if (context_.layout->members().contains(last_probed_)) Probe(last_probed_);
}

void PeerClocks::Probe(NodeId node) {
  if (node == context_.self) return;
  if (!context_.IsReachable(node)) peers_[node].is_current = false;  // it may restart
  if (!context_.IsReachable(node) || context_.NowMillis() < peers_[node].next_probe_ms) return;
  peers_[node].next_probe_ms = context_.NowMillis() + context_.options.resend_ms;
  const int64_t sent = context_.clock.MonotonicNanos() / 1'000;
  context_.exchange.Call<CensusReply>(
      node, CensusRequest(), 0, context_.RequestTimeoutMillis(),
      [this, node, sent](const CensusReply* reply) {
        Peer& peer = peers_[node];
        if (peer.measured_ms > sent / 1'000) return;  // a later probe has overtaken it
        peer.next_probe_ms = 0;
        peer.is_current = reply != nullptr && reply->clock < kClockMax;
        if (!peer.is_current) return;
        const auto clock = static_cast<int64_t>(reply->clock);
        peer.offset_min = clock - context_.clock.MonotonicNanos() / 1'000;
        peer.offset_max = clock - sent;
        peer.measured_ms = sent / 1'000;
        peer.was_near = IsNear(node);
      });
}

bool PeerClocks::ProbeFor(const Waiter& waiter) {
  if (context_.NowMillis() >= waiter.deadline_ms || IsConfirmed(waiter.sets)) return false;
  bool waits = false;
  for (const NodeId node : waiter.sets.current) {
    if (IsNear(node) || !context_.IsReachable(node)) continue;
    if (peers_[node].measured_ms >= waiter.since_ms) continue;
    Probe(node);
    waits = true;
  }
  return waits;
}

bool PeerClocks::NeedsProbes(const SlotReplicas& sets) const {
  return !IsConfirmed(sets) && std::ranges::any_of(sets.current, [this](NodeId node) {
    return context_.IsReachable(node) && !IsNear(node);
  });
}

void PeerClocks::AwaitProbes(const SlotReplicas& sets, int64_t timeout_ms,
                             std::function<void()> done) {
  const int64_t now = context_.NowMillis();
  waiters_.push_back({sets, now, now + timeout_ms, std::move(done)});
  ProbeFor(waiters_.back());
}

std::optional<int64_t> PeerClocks::DistanceTo(NodeId node) const {
  const auto peer = peers_.find(node);
  if (peer == peers_.end() || !peer->second.measured_ms) return std::nullopt;
  const int64_t offset = (context_.clock.WallNanos() - context_.clock.MonotonicNanos()) / 1'000;
  return std::max(offset - peer->second.offset_max, peer->second.offset_min - offset);
}

bool PeerClocks::IsCurrent(NodeId node) const {
  const auto peer = peers_.find(node);
  return node == context_.self || (peer != peers_.end() && peer->second.is_current);
}

bool PeerClocks::IsNear(NodeId node) const {
  return node == context_.self ||
         DistanceTo(node).value_or(INT64_MAX) <= context_.options.skew_max_ms * 1'000;
}

bool PeerClocks::IsConfirmed(const SlotReplicas& sets) const {
  size_t near = 0;
  for (const NodeId node : sets.current) {
    if (context_.IsReachable(node) && IsNear(node) && 2 * ++near > sets.current.size()) return true;
  }
  return false;
}

Status PeerClocks::Confirm(const SlotReplicas& sets, placement::Consistency level) {
  if (IsConfirmed(sets)) return {};
  size_t near = 0;
  size_t far = 0;
  bool is_contradicted = false;
  for (const NodeId node : sets.current) {
    if (IsNear(node)) {
      ++near;
    } else if (DistanceTo(node)) {
      ++far;
      // One peer that was stopped because of its wrong clock says nothing about this one.
      is_contradicted = is_contradicted || context_.IsReachable(node) || peers_[node].was_near;
    }
  }
  const size_t half = sets.current.size() / 2;
  if (level == placement::Consistency::kOne && (near > half || (!is_contradicted && far <= half))) {
    return {};
  }
  ++context_.counters.stamps_refused;
  return Fail(ErrorCode::kUnavailable,
              fmt::format("no majority of the replicas confirms that the clock of node {} is "
                          "within {} ms of theirs; nothing was written; synchronize the clocks and "
                          "restore any missing nodes",
                          context_.self.value(), context_.options.skew_max_ms));
}

Status PeerClocks::Check(const SlotReplicas& sets) {
  size_t differing = 0;
  int64_t difference = 0;
  for (const NodeId node : sets.current) {
    if (!Differs(node) || !context_.IsReachable(node)) continue;
    ++differing;
    difference = DistanceTo(node).value_or(0);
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
