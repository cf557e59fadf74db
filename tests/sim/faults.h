// SPDX-License-Identifier: Apache-2.0
//
// Faults injects overlapping faults into a simulated cluster:
// - crashes, also during a log write or between two store commits, and paused processes;
// - partitions in one or both directions, and lost, late or duplicated messages;
// - slow, full and corrupted disks, and nodes that return with an empty disk or an old copy;
// - leadership transfers and replaced voters.
#ifndef METARING_TESTS_SIM_FAULTS_H_
#define METARING_TESTS_SIM_FAULTS_H_

#include <cstdint>
#include <set>
#include <vector>

#include "tests/sim/invariants.h"
#include "tests/sim/old_copies.h"
#include "tests/sim/sim_cluster.h"

namespace metaring::sim {

// One caller.
class Faults {
 public:
  struct Parts {
    SimCluster& cluster;
    Invariants& invariants;  // hears of who does not start any more
    std::vector<GroupId> groups;
    raft::WriteAck write_ack = raft::WriteAck::kMajority;
    int64_t lease_ns = 0;     // each fault lasts a part of it, or some
    bool rots = false;        // one of the logs
    bool replaces = false;    // disks, by empty ones; not with the former
    bool controlled = false;  // the controller places replicas, so no fault does
    bool rolls_back = false;  // nodes start from old copies; with none of the three above
  };
  Faults(Parts parts, uint64_t seed) : parts_(std::move(parts)), random_(seed) {}

  void Start();
  // No more of them; everybody is up, on good disks and ways.
  void EndAll();
  bool rotted() const { return rotted_; }
  uint64_t old_copies() const { return old_copies_.restored(); }
  // The node loses power, and comes back some time later.
  void Crash(SimNode& node);
  // It stays down, also after EndAll, until it is revived.
  void Kill(SimNode& node);
  void Revive(SimNode& node);
  bool WillRestart(const SimNode& node) const { return !node.up() && !killed_.contains(node.id()); }
  // For a few leases, `nodes` reach only each other.
  void Partition(const std::set<NodeId>& nodes);

 private:
  using Fault = void (Faults::*)(SimNode& node);

  void Next();
  void CutPower(SimNode& node);
  void CrashBehindCommit(SimNode& node);
  void Pause(SimNode& node);
  void Shun(SimNode& node);
  void CutOff(SimNode& node);
  void CutOneWay(SimNode& node);
  void Disconnect(SimNode& node);
  void BadWeather(SimNode& node);
  void SlowDisk(SimNode& node);
  void FullDisk(SimNode& node);
  void Rot(SimNode& node);
  void ReplaceDisks(SimNode& node);
  void CopyOrRollBack(SimNode& node);
  void MoveLeaders(SimNode& node);
  void ReplaceVoters(SimNode& node);

  void RotBefore(SimNode& node, log::Lsn end);
  void Start(SimNode& node);
  bool Installs(SimNode& node) const;
  bool IsWhole(SimNode& node) const;
  // Who has one already keeps it.
  void MakeReplica(SimNode& node, GroupId group);
  void Tell(NodeId node, NodeId of, bool reachable);
  GroupId AnyGroup() { return parts_.groups[random_.Below(parts_.groups.size())]; }
  NodeId AnyNode() { return NodeId(1 + random_.Below(parts_.cluster.nodes.size())); }
  // Null: nobody who is there believes that it leads.
  SimNode* LeaderOf(GroupId group);
  // How long something lasts.
  int64_t While() { return Lag{parts_.lease_ns / 8, 4 * parts_.lease_ns}.Draw(random_); }
  // `end` is run then, if nothing has ended everything before.
  void After(int64_t nanos, VirtualTime::Task end);

  const Parts parts_;
  Random random_;
  bool over_ = false;
  bool rotted_ = false;
  std::set<NodeId> killed_;
  SimNode* replaced_ = nullptr;  // the last node that got an empty disk or an old copy
  OldCopies old_copies_{parts_.cluster};
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_FAULTS_H_
