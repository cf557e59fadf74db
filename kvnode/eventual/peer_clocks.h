// SPDX-License-Identifier: Apache-2.0
//
// PeerClocks keeps a node whose clock is wrong from coordinating writes. With a clock that is far
// ahead it would store records that win against every other write for a long time. With one that is
// far behind it would acknowledge writes that lose against older ones.
//
// A probe bounds a peer's clock from both sides, whatever the delay of the messages. The bounds
// advance with the monotonic clock, so a step of the local wall clock is noticed at once, even
// while the peer is unreachable.
#ifndef METARING_KVNODE_EVENTUAL_PEER_CLOCKS_H_
#define METARING_KVNODE_EVENTUAL_PEER_CLOCKS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller.
class PeerClocks {
 public:
  explicit PeerClocks(Context& context) : context_(context) {}

  // Probes a few nodes, in turn, and those that writes wait for.
  void Tick();
  // kUnavailable if a majority of the slot's replicas are reachable and have clocks that are beyond
  // the skew limit from this node's.
  Status Check(const SlotReplicas& sets);
  // For an lww write: kUnavailable unless a majority of the replicas confirms this node's clock. A
  // write at ONE must work on a single node, so it passes if nothing contradicts the clock.
  Status Confirm(const SlotReplicas& sets, placement::Consistency level);
  // Whether no majority confirms the clock, and new probes could change that.
  bool NeedsProbes(const SlotReplicas& sets) const;
  // Calls `done` from Tick when those probes are answered, needless or overdue.
  void AwaitProbes(const SlotReplicas& sets, int64_t timeout_ms, std::function<void()> done);

  // Whether the node answered the last probe with a clock within the skew limit of this node's.
  bool Agrees(NodeId node) const { return IsCurrent(node) && IsNear(node); }
  // The same for a clock beyond the limit.
  bool Differs(NodeId node) const { return IsCurrent(node) && !IsNear(node); }

 private:
  struct Peer {
    bool is_current = false;               // it answered the last probe, and is still reachable
    int64_t next_probe_ms = 0;             // 0 unless a call is in flight
    std::optional<int64_t> measured_ms{};  // when the last answered probe was sent
    bool was_near = false;                 // at that time
    // The peer's wall clock minus this node's monotonic clock, in microseconds.
    int64_t offset_min = 0;
    int64_t offset_max = 0;
  };

  struct Waiter {
    SlotReplicas sets{};
    int64_t since_ms = 0;
    int64_t deadline_ms = 0;
    std::function<void()> done{};
  };

  void ProbeNextPartner();
  void Probe(NodeId node);
  // False if the waiter needs no further answer.
  bool ProbeFor(const Waiter& waiter);
  bool IsConfirmed(const SlotReplicas& sets) const;
  bool IsCurrent(NodeId node) const;
  // Whether the node's last answer, however old, is within the skew limit.
  bool IsNear(NodeId node) const;
  // A lower bound of the distance to the node's clock, in microseconds. None if it is not known.
  std::optional<int64_t> DistanceTo(NodeId node) const;

  Context& context_;
  std::map<NodeId, Peer> peers_;
  std::vector<Waiter> waiters_;  // bounded by Options::requests_max
  NodeId last_probed_;
  std::set<NodeId> unprobed_;  // partners that this round has yet to probe
  int64_t next_probes_ms_ = 0;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_PEER_CLOCKS_H_
