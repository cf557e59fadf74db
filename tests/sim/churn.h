// SPDX-License-Identifier: Apache-2.0
//
// Churn changes the nodes of a simulated cluster at random: joins, removals, cancelled removals,
// replacements, new weights and racks, founders that lose their slots and get them back, deaths
// that last, and returns. It stays within what the cluster promises to survive: at least three
// nodes hold data, and a node dies only when no group counts on another dead one, or on a founder
// that has no replica yet. The replication factor drops below three only when all deaths are known.
//
// With `has_incidents`, it also changes the keyspace's replication factor, and loses majorities for
// good (forced_recovery.h).
#ifndef METARING_TESTS_SIM_CHURN_H_
#define METARING_TESTS_SIM_CHURN_H_

#include <cstdint>
#include <functional>
#include <set>

#include "tests/sim/faults.h"
#include "tests/sim/forced_recovery.h"
#include "tests/sim/sim_members.h"

namespace metaring::sim {

// One caller.
class Churn {
 public:
  struct Parts {
    SimCluster& cluster;
    SimMembers& members;
    Faults& faults;
    placement::KeyspaceOptions keyspace;
    int64_t lease_ns = 0;
    bool has_incidents = false;
  };
  Churn(const Parts& parts, uint64_t seed) : parts_(parts), random_(seed) {}

  // Adds the first nodes and creates the keyspace; sometimes one of its founders is dead by then.
  // To be called again and again until it returns true.
  bool Found();
  void Start();
  // No further changes, except that a last node may join and die while it receives data. A node
  // that is dead stays so.
  void Stop();
  const ForcedRecovery& recovery() const { return recovery_; }

 private:
  void Next();
  void Join();
  void Remove();
  void Cancel();
  void Replace();
  void Update();
  void Kill();
  bool AwaitsItsFounder(GroupId group) const;
  void KillIfSurvivable(NodeId id);
  void Return();
  bool ALeaderTrustsADeadNode() const;
  void Alter();
  void LoseMajority();
  bool TryToLoseMajority();
  // A majority of a random group, with the nodes that are dead already.
  std::set<NodeId> AnyMajority();
  void DrainFounders();
  void RefillFounders();
  void SetWeightOfFounders(uint32_t weight);
  bool FoundersHoldSlots() const;
  bool IsLearner(NodeId id) const;
  // Runs `action` as soon as `condition` holds, unless that takes more than `polls` polls.
  void When(int polls, const std::function<bool()>& condition, const std::function<void()>& action);
  // Applies `edit` unless fewer than three running nodes would hold data. After a recovery there
  // may be fewer already.
  void Change(const std::function<Result<bool>(cluster::ClusterState&)>& edit);
  size_t RunningHolders(const placement::ClusterMap& map) const;
  NodeId AnyMember();
  placement::ClusterNode Newcomer();

  const Parts parts_;
  Random random_;
  const size_t first_nodes_ = 3 + random_.Below(3);
  const bool founder_dies_ = first_nodes_ > 3 && random_.OneIn(2);
  std::set<NodeId> dead_;
  uint32_t replicas_asked_ = parts_.keyspace.replicas;  // by the last Alter
  ForcedRecovery recovery_{{parts_.cluster, parts_.members, parts_.faults, parts_.lease_ns / 2}};
  bool stopped_ = false;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_CHURN_H_
