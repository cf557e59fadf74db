// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/outbox.h"

#include <algorithm>

#include "kvnode/base/wake_batch.h"

namespace metaring::strong {

Outbox::Open& Outbox::Fit(NodeId peer, uint64_t bytes) {
  Open& open = open_[peer];
  const bool full = open.bytes + bytes > kPeerMessageBytesMax ||
                    open.message.groups.size() >= kPeerMessageItemsMax ||
                    open.message.chunks.size() >= kPeerMessageItemsMax ||
                    open.message.reports.size() >= kPeerMessageItemsMax;
  if (full && !open.message.Empty()) {
    SendTo(peer, std::exchange(open.message, {}));
    open.bytes = 0;
  }
  open.bytes += bytes;
  open.bytes_round += bytes;
  return open;
}

void Outbox::Add(NodeId peer, GroupMessage message) {
  const uint64_t bytes = message.PayloadBytes();
  Fit(peer, bytes).message.groups.push_back(std::move(message));
}

void Outbox::Add(NodeId peer, SnapshotChunk chunk) {
  const uint64_t bytes = chunk.data->size();
  Fit(peer, bytes).message.chunks.push_back(std::move(chunk));
}

void Outbox::Add(NodeId peer, const ReplicaReport& report) {
  Fit(peer, 0).message.reports.push_back(report);
}

bool Outbox::HasEntriesFor(NodeId peer) const {
  const auto at = open_.find(peer);
  if (at == open_.end()) return false;
  const std::vector<GroupMessage>& groups = at->second.message.groups;
  return std::any_of(groups.begin(), groups.end(),
                     [](const GroupMessage& group) { return !group.entries.empty(); });
}

uint64_t Outbox::Room(NodeId peer) const {
  const uint64_t room = peers_.Room(peer);
  const auto at = open_.find(peer);
  return at == open_.end() ? room : room - std::min(room, at->second.bytes_round);
}

void Outbox::SendTo(NodeId peer, PeerMessage&& message) {
  message.mark = mark_;
  if (message.mark && !accepted_.contains(peer)) message.mark->starts = starts_;
  peers_.Send(peer, std::move(message));
  ++messages_sent_;
}

void Outbox::Send() {
  const WakeBatch together;
  for (auto& [peer, open] : open_) {
    if (open.is_due || !open.message.Empty()) SendTo(peer, std::move(open.message));
  }
  open_.clear();
}

}  // namespace metaring::strong
