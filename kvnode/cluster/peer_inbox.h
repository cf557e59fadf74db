// SPDX-License-Identifier: Apache-2.0
//
// PeerInbox: what other nodes may ask of this one's engine and map, from the nodes' listener to the
// loop. It believes nobody: the sender must be a node of the map whose name is in the certificate
// that the connection showed, and must mean this node of this cluster. (Over plain text there is no
// certificate, and the listener is of loopback alone.) So must its data directory be the one that
// the map has for it: one that was replaced may have been copied, or come back from a repair.
//
// Who was told that a directory is replaced tells it on with every message, and who has not heard
// of it takes none before it has that map. So nobody who knows of anything that came after the
// replacement believes the former directory any more.
//
// What waits for the loop is bounded; over it a message is refused as kBusy, which its sender takes
// for a loss.
#ifndef METARING_KVNODE_CLUSTER_PEER_INBOX_H_
#define METARING_KVNODE_CLUSTER_PEER_INBOX_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

#include "kvnode/base/clock.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/peer_links.h"
#include "kvnode/cluster/peer_wire.h"
#include "kvnode/cluster/presence.h"
#include "kvnode/rpc/identity.h"

namespace metaring::cluster {

struct PeerInboxOptions {
  std::string cluster_id;
  NodeId self;
  uint64_t waiting_bytes_max = 128 << 20;  // of payloads, and kMessageBytes for each message
};

// Since the start.
struct PeerInboxCounters {
  uint64_t messages = 0;  // given to the loop
  uint64_t refused = 0;   // wrong cluster, wrong node, not in the map, a wrong name, nonsense
  uint64_t busy = 0;
};

// Thread-safe. Outlives the listener that calls it, and the loop that it posts to.
class PeerInbox {
 public:
  // What a message costs beside its payloads, about.
  static constexpr uint64_t kMessageBytes = 1024;

  struct Parts {
    const Clock& clock;
    const CurrentMap& map;
    Presence& presence;
    const OwnSettings& settings;  // are told to who sends heartbeats
    Post post;
    // Engine::Receive, on the loop.
    std::function<void(NodeId from, strong::PeerMessage&& message)> receive;
  };
  PeerInbox(PeerInboxOptions options, Parts parts);
  PeerInbox(const PeerInbox&) = delete;
  PeerInbox& operator=(const PeerInbox&) = delete;
  ~PeerInbox() = default;

  // The methods of node.thrift; `peer` is who the certificate says it is. Calls of one connection
  // are given to the loop in their order. kFormatMismatch, kPermissionDenied, kInvalidArgument,
  // kBusy; kUnavailable: the sender is not in this node's map (yet).
  Result<wire::DeliverReply> Deliver(const rpc::Identity& peer, wire::DeliverRequest&& request);
  Result<wire::HeartbeatReply> Heartbeat(const rpc::Identity& peer,
                                         const wire::HeartbeatRequest& request);
  // To every node of the cluster, also to one that is not in the map yet.
  Result<wire::FetchMapReply> FetchMap(const wire::FetchMapRequest& request) const;

  // Whether a step of that envelope is this node's to do, and the sender's to ask for.
  Status AdmitStep(const rpc::Identity& peer, const Envelope& envelope) const {
    return Admit(peer, envelope);
  }

  // The same for the packets of eventual keyspaces. They also count as a sign of life.
  Status AdmitAndNote(const rpc::Identity& peer, const Envelope& envelope) {
    RETURN_IF_ERROR(Admit(peer, envelope));
    parts_.presence.Heard(envelope.from, parts_.clock.MonotonicNanos(), envelope.map_epoch);
    return {};
  }

  PeerInboxCounters counters() const;

 private:
  Status CheckCluster(const std::string& cluster_id) const;
  Status CheckSender(const rpc::Identity& peer, const Envelope& envelope) const;
  Status Admit(const rpc::Identity& peer, const Envelope& envelope) const;
  Result<wire::DeliverReply> Refuse(const Error& why);

  const PeerInboxOptions options_;
  const Parts parts_;
  std::atomic<uint64_t> waiting_bytes_{0};
  std::atomic<uint64_t> messages_{0};
  std::atomic<uint64_t> refused_{0};
  std::atomic<uint64_t> busy_{0};
};

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_PEER_INBOX_H_
