// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/clock_witness.h"

#include <algorithm>

#include "kvnode/placement/cluster_version.h"

namespace metaring::eventual {
namespace {

// The stored times lag by up to this much, so that an idle node seldom writes.
constexpr quorum::Stamp kToldLagMicrosMax = 15'000'000;

Bytes ToldRowKey(NodeId node) {
  Bytes key = "c";
  AppendBigU64(key, node.value());
  return key;
}

}  // namespace

void ClockWitness::Load() {
  for (const auto& [node, is_out] : context_.layout->members()) {
    const quorum::Stamp told = Reader(context_.journal.Get(ToldRowKey(node)).value_or("")).Varint();
    peers_[node] = {.told = told, .saved = told};
    told_max_ = std::max(told_max_, told);
  }
}

uint64_t ClockWitness::NoteTold(NodeId peer) {
  if (peer == context_.self) return 0;
  Peer& known = peers_[peer];
  known.told = std::max(known.told, context_.Wall());
  told_max_ = std::max(told_max_, known.told);
  return known.told > known.saved + kToldLagMicrosMax ? Save() : 0;
}

uint64_t ClockWitness::Save() {
  const Layout& layout = *context_.layout;
  if (layout.map().version < placement::kClusterVersion3 || layout.keyspaces().empty() ||
      context_.journal.IsFull()) {
    return 0;
  }
  for (auto& [node, peer] : peers_) {
    if (peer.saved == peer.told) continue;
    Bytes row;
    AppendVarint(row, peer.told);
    context_.journal.Put(ToldRowKey(node), row);
    peer.saved = peer.told;
  }
  return context_.journal.written();
}

bool ClockWitness::Doubts(Scope scope) const {
  const Layout& layout = *context_.layout;
  if (!context_.IsFuture(told_max_) || layout.Find(scope.keyspace)->HasSiblings()) return false;
  return std::ranges::any_of(peers_, [&](const auto& each) {
    return context_.IsFuture(each.second.told) &&
           (layout.IsReplica(scope, each.first) || context_.MayHaveStrays(scope));
  });
}

// A transfer counts if it began after the peer's own clock was corrected too.
bool ClockWitness::HasAllRecordsOf(NodeId peer, quorum::Stamp since) {
  const Layout& layout = *context_.layout;
  const auto margin = static_cast<uint64_t>(context_.options.skew_max_ms) * 1'000;
  for (const auto& [id, keyspace] : layout.keyspaces()) {
    if (keyspace.HasSiblings()) continue;
    for (size_t index = 0; index < keyspace.slots->size(); ++index) {
      const Scope scope{id, SlotId(static_cast<uint16_t>(index))};
      if (!layout.IsReplica(scope, context_.self)) continue;
      if (!layout.IsReplica(scope, peer)) {
        if (context_.MayHaveStrays(scope)) return false;
        continue;
      }
      const auto& received = context_.replicas.Of(scope).received;
      const auto at = received.find(peer);
      if (at == received.end() || at->second <= since + margin || context_.IsFuture(at->second)) {
        return false;
      }
    }
  }
  return true;
}

void ClockWitness::Tick() {
  if (context_.NowMillis() < next_tick_ms_) return;
  next_tick_ms_ = context_.NowMillis() + kRetryMillis;
  told_max_ = 0;
  for (auto& [node, peer] : peers_) {
    if (!context_.IsFuture(peer.told)) {
      peer.doubted_since = 0;
    } else if (peer.doubted_since == 0 || context_.IsFuture(peer.doubted_since)) {
      peer.doubted_since = context_.Wall();
    } else if (!context_.layout->members().contains(node) ||
               HasAllRecordsOf(node, peer.doubted_since)) {
      peer.told = context_.Wall();
      peer.doubted_since = 0;
      Save();
    }
    told_max_ = std::max(told_max_, peer.told);
  }
}

}  // namespace metaring::eventual
