// SPDX-License-Identifier: Apache-2.0
//
// SlotSteps: steps of transactions over several slots and of checkpoints, done by the leader of
// each, on this node or another one.
//
// A step goes to the leader that this node knows, and follows redirects. Once a node has failed
// without naming another, the network to the leader may be cut, so each further node is asked to
// relay the step. A relay sends it on directly and never asks for a second relay. Every step may be
// applied twice, so one that timed out can be sent again on another path.
#ifndef METARING_KVNODE_SERVER_REPLICATED_SLOT_STEPS_H_
#define METARING_KVNODE_SERVER_REPLICATED_SLOT_STEPS_H_

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "kvnode/cluster/slot_step.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/server/replicated/group_reads.h"
#include "kvnode/server/replicated/lease_gate.h"
#include "kvnode/server/replicated/quiet_slots.h"
#include "kvnode/server/replicated/write_gate.h"

namespace metaring::server {

class CheckpointUses;
class CopyBudget;

// Thread-safe.
class SlotSteps {
 public:
  using Done = std::function<void(Result<state::Applied>)>;
  // Asks another node; `done` comes once, on any thread.
  using Send =
      std::function<void(NodeId to, std::shared_ptr<const cluster::SlotStep> step, Done done)>;
  // All outlive it.
  struct Parts {
    NodeId self;
    EngineQueue& loop;
    const cluster::CurrentMap& map;
    const GroupReads& reads;
    fiber::Pool& fibers;
    const Clock& clock;
    Send send;
    WriteGate& gate;
    CheckpointUses& uses;
    LeaseGate& leases;
    CopyBudget& copies;
    std::function<bool(NodeId)> is_suspect = {};  // null: no node is
  };
  explicit SlotSteps(Parts parts) : parts_(std::move(parts)) {}

  // Whether the node has fallen silent. In a large cluster its link notices that late.
  bool IsSuspect(NodeId node) const { return parts_.is_suspect && parts_.is_suspect(node); }

  // At whoever leads the group, as far as is known. `done` comes once, on any thread, perhaps
  // inside the call, and is to be short. kUnavailable: nobody was found who leads it, or who does
  // has not answered; it may be done then, and may be done again.
  void Do(cluster::SlotStep step, Done done) const;
  // The same for several at once; waits for all, as a fiber or a thread does.
  std::vector<Result<state::Applied>> DoAll(std::vector<cluster::SlotStep> steps) const;
  Result<state::Applied> DoOne(cluster::SlotStep step) const;

  // To this very node, whoever leads, through a relay if it is unreachable; `done` as above.
  void Tell(NodeId node, const std::shared_ptr<const cluster::SlotStep>& step, Done done) const;

  // What another node asks of this one as the leader or as a relay; waits.
  Result<state::Applied> DoHere(const cluster::SlotStep& step) const;
  // A command, here or not at all. kUnavailable: another node leads the group (Error::ask).
  using SharedStep = std::shared_ptr<const cluster::SlotStep>;
  void Propose(const SharedStep& step, Done done, LeaseProof proof = {}) const;

  // The group to address for another slot of a keyspace that `group` serves in its own slot.
  GroupId GroupBeside(GroupId group, KeyspaceId keyspace, SlotId slot) const;

  int64_t WallNanos() const { return parts_.clock.WallNanos(); }
  QuietSlots& quiet() const { return quiet_; }
  WriteGate& gate() const { return parts_.gate; }

  // Nothing is begun any more: kCancelled.
  void Close() { closed_ = true; }
  bool closed() const { return closed_; }

 private:
  // Nodes that point at each other are not followed for ever.
  static constexpr int kHopsMax = 5;
  static constexpr int kRelayHopsMax = 2;  // of a relay itself
  static constexpr int kTellRelaysMax = 2;

  // The search for the leader, for one step. One attempt is in flight at a time.
  struct Search {
    SharedStep step;
    Done done;
    int hops_left = 0;
    bool may_relay = false;
    bool timed_out = false;      // an attempt has
    std::vector<NodeId> failed;  // not asked again, if may_relay
  };

  Result<LeasePass> PassLeases(const cluster::SlotStep& step) const;
  // For a step with a command; waits.
  Result<state::Applied> ProposeHere(const SharedStep& step) const;
  Result<state::Applied> AboutCheckpoint(const cluster::SlotStep& step) const;
  void Begin(cluster::SlotStep step, int hops, bool may_relay, Done done) const;
  void Route(const std::shared_ptr<Search>& search, NodeId to) const;
  // Whom to ask after `asked` failed with `error`; zero: nobody.
  NodeId NextHop(Search& search, NodeId asked, const Error& error) const;
  void TellThrough(NodeId node, NodeId through, const SharedStep& step, int relays_left,
                   Done done) const;
  Result<state::Applied> Relay(cluster::SlotStep step) const;
  bool MayRelay() const;
  GroupId OwnerOf(const cluster::SlotStep& step) const;  // its group, or the one split off it
  // Who may lead it; zero: nobody is known.
  NodeId LeaderOf(GroupId group) const;
  // Who has one by the map, mostly.
  NodeId AnyReplica(GroupId group, const std::vector<NodeId>& except = {}) const;
  NodeId RandomReplica(GroupId group, const std::vector<NodeId>& except) const;
  NodeId AnyNode(const std::vector<NodeId>& except) const;
  NodeId NodeAt(const std::string& address) const;

  const Parts parts_;
  mutable std::atomic<uint64_t> turn_{0};  // for AnyReplica
  std::atomic<bool> closed_{false};
  mutable QuietSlots quiet_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_SLOT_STEPS_H_
