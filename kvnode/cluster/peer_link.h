// SPDX-License-Identifier: Apache-2.0
//
// PeerLink: the way to one node; what peer_links.h says of each. For the sources of this folder.
#ifndef METARING_KVNODE_CLUSTER_PEER_LINK_H_
#define METARING_KVNODE_CLUSTER_PEER_LINK_H_

#include <node_types.h>

#include <atomic>
#include <memory>
#include <string>

#include "kvnode/base/random.h"
#include "kvnode/client/discovery/endpoint.h"
#include "kvnode/cluster/peer_links.h"
#include "kvnode/cluster/peer_wire.h"
#include "kvnode/cluster/side_channel.h"
#include "kvnode/rpc/channel.h"
#include "kvnode/rpc/delay.h"

namespace metaring::cluster {

// One caller, the loop, but for Flow.
class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
  // All but `address` and `endpoint` outlive it.
  PeerLink(const PeerLinksOptions& options, const PeerLinks::Parts& parts,
           PeerLinksCounters& counters, PeerAddress address, client::Endpoint endpoint);
  ~PeerLink();
  PeerLink(const PeerLink&) = delete;
  PeerLink& operator=(const PeerLink&) = delete;

  const PeerAddress& address() const { return address_; }
  void Send(strong::PeerMessage&& message);
  uint64_t Room() const;
  void Beat();
  void Hurry();
  // `done` comes on the loop in every case, also when the link is gone by then.
  void FetchMap(int64_t have_epoch, PeerLinks::MapCallback done);
  void Ask(const SlotStep& step, PeerLinks::StepCallback done);
  // A new channel; the one before ends when its answers are there, or at the next Open.
  void Open();
  PeerLinkStatus Look() const;

 private:
  Envelope EnvelopeNow() const;

  // What the channel's IO thread touches: the bytes under way, and the way back to the loop.
  struct Flow {
    Flow(const PeerLinks::Parts& parts_in, NodeId node_in, uint64_t bytes_max_in)
        : parts(parts_in), node(node_in), bytes_max(bytes_max_in) {}

    const PeerLinks::Parts parts;
    const NodeId node;
    const uint64_t bytes_max;
    std::atomic<uint64_t> bytes{0};
    // `bytes` has reached bytes_max, and not been at half of it since.
    std::atomic<bool> full{false};
    std::atomic<int64_t> steps{0};       // in flight
    std::atomic<bool> delivered{false};  // something, since the last loss
    // The highest cluster version that the peer supports, by its last greeting; 0: not known.
    std::atomic<uint32_t> version_max{0};
    std::weak_ptr<PeerLink> link;

    // kFormatMismatch: the peer is too old for the cluster version.
    Status CheckVersion() const;
    void Sent(uint64_t sent);
    void Heard(int64_t map_epoch) const;
    // `sent_ns`: monotonic, of the heartbeat.
    void Said(wire::HeartbeatReply&& reply, int64_t sent_ns) const;
    // `step(PeerLink&)` on the loop, if the link is still there then.
    template <typename Step>
    void OnLoop(Step step) const;
    void Broken(const Error& why) const;
    void Ended(uint64_t generation, uint64_t sent, const Result<wire::DeliverReply>& reply);
  };

  bool IsInLargeCluster() const;
  std::chrono::milliseconds Allowed(std::chrono::milliseconds usual) const;
  // Whether the next message is one that is answered. Its answer stands for all before it.
  bool WantsAnswer(rpc::Channel::TimePoint now) const;
  // So much is in flight that a heartbeat behind it may come too late.
  bool HasBacklog() const;
  // Sends a copy of the message's lease heartbeats past the backlog.
  void Overtake(const strong::PeerMessage& message);
  rpc::Greeting GreetingOf() const;
  // `done(PeerLink&, Status)` on the loop.
  template <typename Done>
  void CallHeartbeat(Done done);
  void Lost(uint64_t generation, const Error& why);
  void Note(const Error& why);
  // Closes a connection that was opened before the cluster version rose above the peer's.
  bool DropIfTooOld();
  void Pause();
  void Probe();
  void Probed(const Status& answer);

  const PeerLinksOptions& options_;
  const PeerLinks::Parts& parts_;
  PeerLinksCounters& counters_;
  const PeerAddress address_;
  const client::Endpoint endpoint_;
  std::shared_ptr<Flow> flow_;  // null before the first Open
  std::unique_ptr<rpc::Channel> channel_;
  std::unique_ptr<rpc::Channel> retired_;
  SideChannel steps_;   // clients decide how many steps there are, and the peer may refuse them
  SideChannel bypass_;  // for heartbeats, while channel_ has a backlog
  std::shared_ptr<rpc::Delay> pause_;
  Random random_;
  bool reachable_ = true;
  bool beating_ = false;
  // Of losses; what was sent before one says nothing any more.
  uint64_t generation_ = 0;
  uint64_t told_bytes_ = 0;               // in messages without an answer, since the last with one
  rpc::Channel::TimePoint answer_due_{};  // the next message has one from then on
  uint32_t failures_ = 0;                 // in a row, with nothing delivered between
  uint64_t sequence_ = 0;                 // of heartbeats
  std::string last_error_;
  bool refused_ = false;
  bool denied_ = false;
};

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_PEER_LINK_H_
