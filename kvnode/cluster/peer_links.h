// SPDX-License-Identifier: Apache-2.0
//
// PeerLinks: the way from this node's engine to those of others: a channel to the nodes' listener
// of each, over mutual TLS. A node whose certificate has another name than the one that was meant
// is not spoken to, at whatever host; nor is one that says to `identify`, the first word on every
// connection, that it is of another cluster, or another node, or promises other leases.
//
// Messages to one node arrive in the order of Send, as long as it is reachable. Few of them are
// answered; an answer stands for all messages before. A message that is lost (the connection broke,
// the node was busy, nobody answered in time) makes the node unreachable:
// PeerEvents::Reachable(false), so that cores probe instead of waiting. It is then asked for a sign
// of life, with pauses that grow (each a random part of their upper half), and is reachable again
// when it gives one. What is sent meanwhile is dropped.
//
//            Send, Beat                  a message lost
//   new ----> reachable ----------------------------------> unreachable --pause--> probing
//                 ^                                              ^                  |  |
//                 |                                              +----- no answer --+  |
//                 +----------------------- answer -------------------------------------+
#ifndef METARING_KVNODE_CLUSTER_PEER_LINKS_H_
#define METARING_KVNODE_CLUSTER_PEER_LINKS_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/presence.h"
#include "kvnode/cluster/slot_step.h"
#include "kvnode/rpc/io_threads.h"
#include "kvnode/rpc/tls.h"
#include "kvnode/strong/group/world.h"

namespace metaring::cluster {

// Runs a task on the engine's loop, behind those that it was given before. Thread-safe; never runs
// it inside the call. What is left when the loop ends is dropped.
using Post = std::function<void(std::function<void()>)>;

struct PeerAddress {
  NodeId node;
  std::string name;     // as its certificate has it, and as it says itself
  std::string address;  // HOST:PORT of its nodes' listener
  friend bool operator==(const PeerAddress&, const PeerAddress&) = default;
};

// Called on the loop, never inside a call of PeerLinks.
class PeerEvents {
 public:
  virtual ~PeerEvents() = default;
  virtual void Reachable(NodeId peer, bool reachable) = 0;  // Engine::SetReachable
  virtual void Writable(NodeId peer) = 0;                   // Engine::PeerWritable
};

struct PeerLinksOptions {
  std::string cluster_id;
  NodeId self;
  uint64_t directory = 0;  // placement::ClusterNode::directory of this node
  int64_t process = 0;     // a random number above 0 of this process
  // The addresses of this node, which each heartbeat carries unless they are empty.
  Whereabouts whereabouts = {};
  int64_t lease_ms = 0;  // of this node's promises; others must have the same. 0: not looked at
  // Without: plain text, which needs the next option and loopback addresses.
  std::shared_ptr<const rpc::TlsContext> tls;
  bool allow_insecure_plain_text = false;

  // To one node, sent and not covered by an answer yet. With this much Room is zero until half of
  // it is answered; with twice as much messages are lost. Small ones go whatever Room says.
  uint64_t queue_bytes_max = 32 << 20;
  size_t frame_bytes_max = size_t{20} << 20;
  std::chrono::milliseconds answer_deadline{10'000};  // from Send on
  std::chrono::milliseconds probe_deadline{3'000};
  std::chrono::milliseconds step_deadline{3'000};
  std::chrono::milliseconds connect_deadline{3'000};
  std::chrono::milliseconds pause_min{50};
  std::chrono::milliseconds pause_max{3'000};
  uint64_t seed = 0;                  // of jitter: another one on each node
  std::vector<int32_t> founded = {};  // SetFounded
  NodeReport report = {};             // SetReport
};

struct PeerLinksCounters {
  uint64_t messages = 0;  // sent
  uint64_t bytes = 0;
  uint64_t dropped = 0;  // not sent: unreachable, unknown, too many bytes under way
  uint64_t losses = 0;   // times that a node became unreachable
};

struct PeerLinkStatus {
  NodeId node;
  bool reachable = true;
  uint64_t bytes_in_flight = 0;
  std::string last_error;  // of the last loss; empty: none
  // It is another node, of another cluster, or does not accept this one: that does not heal alone.
  bool refused = false;
  bool denied = false;  // refused with kPermissionDenied, as a removed node is
};

class PeerLink;

// One caller: the loop.
class PeerLinks : public strong::Peers {
 public:
  // What the threads call (clock, presence, post) is there until they have stopped.
  struct Parts {
    rpc::IoThreads& threads;  // they start before and stop after
    const Clock& clock;
    const CurrentMap& map;  // whose epoch is told
    Presence& presence;     // hears of each answer
    PeerEvents& events;
    Post post;
  };

  PeerLinks(PeerLinksOptions options, Parts parts);
  // Ends what is under way. Its threads still run; nothing is told any more.
  ~PeerLinks() override;
  PeerLinks(const PeerLinks&) = delete;
  PeerLinks& operator=(const PeerLinks&) = delete;

  // All nodes but this one. Links to others end; those whose address is new begin anew.
  void SetPeers(const std::vector<PeerAddress>& peers);
  // New certificates, for connections to come. Messages under way are still answered, and may
  // arrive behind later ones, which go by the new connection.
  void SetTls(std::shared_ptr<const rpc::TlsContext> tls);
  // Replica classes of which this node has made all that it founds, to be told in signs of life.
  void SetFounded(std::vector<int32_t> classes) { options_.founded = std::move(classes); }
  // Sent with heartbeats, from cluster version 2 on.
  void SetReport(const NodeReport& report) { options_.report = report; }

  void Send(NodeId to, strong::PeerMessage&& message) override;
  // An unknown node takes nothing.
  uint64_t Room(NodeId to) const override;
  // Asks for a sign of life, unless that is under way.
  void Beat(NodeId to);
  // It was heard of again: the pause before the next attempt to reach it, if there is one, ends.
  void Hurry(NodeId to);
  // Asks for its map, if that is newer than `have_epoch`; nothing: it is not. What is given has a
  // valid map of this cluster; whether it may follow the one at hand is placement::ValidateChange's
  // to say. Called once on the loop, whatever SetPeers does meanwhile; not any more after the
  // destructor. kUnavailable: no such node; kFormatMismatch, kInvalidArgument: another map.
  using MapCallback = std::function<void(Result<std::optional<ClusterState>>)>;
  void FetchMap(NodeId from, int64_t have_epoch, MapCallback done);

  // Asks the leader of a group for a step. Called once, on an IO thread or, when there is no way to
  // the node, inside the call; it does not wait. Errors: as rpc::Channel's, and the node's own.
  using StepCallback = std::function<void(Result<state::Applied>)>;
  void Ask(NodeId to, const SlotStep& step, StepCallback done);

  std::vector<PeerLinkStatus> Look() const;
  const PeerLinksCounters& counters() const { return counters_; }

 private:
  PeerLinksOptions options_;
  const Parts parts_;
  const std::shared_ptr<const bool> alive_ = std::make_shared<const bool>(true);
  std::map<NodeId, std::shared_ptr<PeerLink>> links_;
  PeerLinksCounters counters_;
};

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_PEER_LINKS_H_
