// SPDX-License-Identifier: Apache-2.0
//
// Outbox: what a round has to say to each peer, until it is sent as one message, or as several when
// its payloads are more than one may carry. One caller.
#ifndef METARING_KVNODE_STRONG_GROUP_OUTBOX_H_
#define METARING_KVNODE_STRONG_GROUP_OUTBOX_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "kvnode/base/tally.h"
#include "kvnode/strong/group/world.h"

namespace metaring::strong {

class Outbox {
 public:
  explicit Outbox(Peers& peers) : peers_(peers) {}

  // Small things, without payload. The reference is good until the next call.
  PeerMessage& To(NodeId peer) { return open_[peer].message; }
  void Add(NodeId peer, GroupMessage message);
  void Add(NodeId peer, SnapshotChunk chunk);
  void Add(NodeId peer, const ReplicaReport& report);
  // Every message carries it from now on.
  void SetMark(const LogMark& mark) { mark_ = mark; }
  // The peer gets a message even if there is nothing but the mark.
  void SendMark(NodeId peer) { open_[peer].is_due = true; }
  // The marks to a peer also carry these starts, until MarkAccepted names it.
  void SetStarts(Bytes starts) { starts_ = std::move(starts); }
  void MarkAccepted(NodeId peer) { accepted_.insert(peer); }
  // Whether a peer will have something to write to its log.
  bool HasEntriesFor(NodeId peer) const;
  // Payload bytes that may still be added for a peer in this round.
  uint64_t Room(NodeId peer) const;

  void Send();
  uint64_t messages_sent() const { return messages_sent_; }

 private:
  struct Open {
    PeerMessage message;
    uint64_t bytes = 0;        // of its payloads
    uint64_t bytes_round = 0;  // with those that were sent before in this round
    bool is_due = false;
  };
  // Makes room for so many more bytes of payload.
  Open& Fit(NodeId peer, uint64_t bytes);
  void SendTo(NodeId peer, PeerMessage&& message);

  Peers& peers_;
  std::map<NodeId, Open> open_;
  Tally messages_sent_;
  std::optional<LogMark> mark_;
  Bytes starts_;
  std::set<NodeId> accepted_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_OUTBOX_H_
