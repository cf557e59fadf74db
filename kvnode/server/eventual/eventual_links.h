// SPDX-License-Identifier: Apache-2.0
//
// EventualLinks carries the driver's packets to other nodes and tells which nodes are reachable.
//
// Each peer gets one connection, opened by its first packet and apart from those of Raft, so that
// neither kind of keyspace queues behind the other. Few packets are acknowledged. A peer becomes
// unreachable when it refuses a connection or a packet, or acknowledges nothing for
// kSilenceMaxNanos. Its packets are then dropped, and empty ones probe it until it answers.
#ifndef METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_LINKS_H_
#define METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_LINKS_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <utility>

#include "kvnode/base/clock.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/rpc/channel.h"

namespace metaring::server {

// One caller. Destroy it before its threads stop.
class EventualLinks {
 public:
  static constexpr int64_t kSilenceMaxNanos = 3'000'000'000;

  struct Parts {
    NodeId self;
    uint64_t directory = 0;
    const Clock& clock;
    const cluster::CurrentMap& map;
    rpc::IoThreads& threads;
    std::function<std::string(const placement::ClusterNode&)> address_of;  // of its nodes' listener
    std::shared_ptr<const rpc::TlsContext> tls;                            // null: plain text
    std::function<bool(NodeId)> is_suspect;  // as eventual::Host::IsSuspect
  };
  explicit EventualLinks(Parts parts) : parts_(std::move(parts)) {}

  // For new connections.
  void SetTls(std::shared_ptr<const rpc::TlsContext> tls) { parts_.tls = std::move(tls); }
  void Send(NodeId to, Bytes packet);
  // True for a node that nothing was sent to yet.
  bool IsReachable(NodeId node) const;
  bool IsSuspect(NodeId node) const { return parts_.is_suspect(node); }
  // A packet came from the node. If it is unreachable, it is probed without further delay.
  void HeardFrom(NodeId node);
  // Tells the node that this one runs.
  void Greet(NodeId node) { Send(node, {}); }
  // Takes note of answers, failures and silence. Call it every few milliseconds.
  void Tick();

 private:
  // What the I/O thread reports about one connection.
  struct Outcomes {
    std::atomic<uint64_t> answers{0};
    std::atomic<bool> failed{false};
    std::atomic<bool> closed{false};
  };
  struct Link {
    std::unique_ptr<rpc::Channel> channel;  // null while it waits for probe_at_ns
    std::shared_ptr<Outcomes> outcomes;
    bool reachable = true;
    uint64_t asked = 0;     // acknowledgements, on this connection
    uint64_t answered = 0;  // of these, as of the last Tick
    int64_t first_asked_ns = 0;
    int64_t replaced_epoch = 0;    // of the map, at the last request for an acknowledgement
    int64_t may_lag_until_ns = 0;  // the peer may still be fetching that map
    int64_t waits_since_ns = 0;
    int64_t ask_at_ns = 0;
    uint64_t unasked_bytes = 0;
    int64_t probe_at_ns = 0;
    int64_t pause_ns = 0;
  };

  int64_t Patience() const;  // a factor of the timeouts
  bool Connect(NodeId to, Link& link) const;
  void Transmit(NodeId to, Link& link, Bytes packet) const;
  void TickLink(NodeId node, Link& link, int64_t now_ns) const;

  Parts parts_;
  std::unordered_map<NodeId, Link> links_;
  int64_t ticked_at_ns_ = 0;
  int64_t map_epoch_ = 0;
  bool has_many_peers_ = false;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_EVENTUAL_EVENTUAL_LINKS_H_
