// SPDX-License-Identifier: Apache-2.0
//
// PeerClocks keeps a node whose clock is wrong from coordinating writes. With a clock that is far
// ahead it would store records that win against every other write for a long time. With one that is
// far behind it would acknowledge writes that lose against older ones.
//
// A probe bounds a peer's clock from both sides, whatever the delay of the messages. The bounds
// advance with the monotonic clock, so a step of the local wall clock is noticed at once.
#ifndef METARING_KVNODE_EVENTUAL_PEER_CLOCKS_H_
#define METARING_KVNODE_EVENTUAL_PEER_CLOCKS_H_

#include <cstdint>
#include <map>
#include <optional>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller.
class PeerClocks {
 public:
  explicit PeerClocks(Context& context) : context_(context) {}

  // Probes a few nodes, in turn.
  void Tick();
  // kUnavailable if a majority of the slot's replicas are reachable and have clocks that are beyond
  // the skew limit from this node's.
  Status Check(const SlotReplicas& sets);
  // Whether the node's clock was within the skew limit of this node's at the last probe.
  bool Agrees(NodeId node) const;

 private:
  struct Peer {
    bool is_known = false;
    bool is_probed = false;  // a call is in flight
    // The peer's wall clock minus this node's monotonic clock, in microseconds.
    int64_t offset_min = 0;
    int64_t offset_max = 0;
  };

  void Probe(NodeId node);
  // A lower bound of the distance to the node's clock, in microseconds. None if it is not known.
  std::optional<int64_t> DistanceTo(NodeId node) const;

  Context& context_;
  std::map<NodeId, Peer> peers_;
  NodeId last_probed_;
  int64_t next_probes_ms_ = 0;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_PEER_CLOCKS_H_
