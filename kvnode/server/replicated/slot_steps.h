// SPDX-License-Identifier: Apache-2.0
//
// SlotSteps: steps of transactions over several slots and of checkpoints, done by the leader of
// each, on this node or another one.
#ifndef METARING_KVNODE_SERVER_REPLICATED_SLOT_STEPS_H_
#define METARING_KVNODE_SERVER_REPLICATED_SLOT_STEPS_H_

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "kvnode/cluster/slot_step.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/server/replicated/group_reads.h"
#include "kvnode/server/replicated/quiet_slots.h"
#include "kvnode/server/replicated/write_gate.h"

namespace metaring::server {

class CheckpointUses;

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
  };
  explicit SlotSteps(Parts parts) : parts_(std::move(parts)) {}

  // At whoever leads the group, as far as is known. `done` comes once, on any thread, perhaps
  // inside the call, and is to be short. kUnavailable: nobody was found who leads it, or who does
  // has not answered; it may be done then, and may be done again.
  void Do(cluster::SlotStep step, Done done) const;
  // The same for several at once; waits for all, as a fiber or a thread does.
  std::vector<Result<state::Applied>> DoAll(std::vector<cluster::SlotStep> steps) const;
  Result<state::Applied> DoOne(cluster::SlotStep step) const;

  // To this very node, whoever leads; `done` as above.
  void Tell(NodeId node, const std::shared_ptr<const cluster::SlotStep>& step, Done done) const;

  // What another node asks of this one as the leader; waits.
  Result<state::Applied> DoHere(const cluster::SlotStep& step) const;
  // A command, here or not at all. kUnavailable: another node leads the group (Error::ask).
  using SharedStep = std::shared_ptr<const cluster::SlotStep>;
  void Propose(const SharedStep& step, Done done) const;

  int64_t WallNanos() const { return parts_.clock.WallNanos(); }
  QuietSlots& quiet() const { return quiet_; }
  WriteGate& gate() const { return parts_.gate; }

  // Nothing is begun any more: kCancelled.
  void Close() { closed_ = true; }
  bool closed() const { return closed_; }

 private:
  // Nodes that point at each other are not followed for ever.
  static constexpr int kHopsMax = 4;

  Result<state::Applied> AboutCheckpoint(const cluster::SlotStep& step) const;
  void Route(const SharedStep& step, NodeId to, int hops, Done done) const;
  // Who may lead it; zero: nobody is known.
  NodeId LeaderOf(GroupId group) const;
  NodeId AnyReplica(GroupId group) const;  // who has one by the map, mostly
  NodeId NodeAt(const std::string& address) const;

  const Parts parts_;
  mutable std::atomic<uint64_t> turn_{0};  // for AnyReplica
  std::atomic<bool> closed_{false};
  mutable QuietSlots quiet_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_SLOT_STEPS_H_
