// SPDX-License-Identifier: Apache-2.0
//
// ForcedRecovery destroys a majority of a group's nodes, and then does what `kvctl cluster recover`
// does, with its planner and with the nodes' own code. Other faults go on meanwhile.
//
// The nodes die at a moment when each group has a survivor with all committed entries. A correct
// recovery then loses nothing, so all invariants and the clients' checks still apply.
#ifndef METARING_TESTS_SIM_FORCED_RECOVERY_H_
#define METARING_TESTS_SIM_FORCED_RECOVERY_H_

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/ctl/cluster/recovery_plan.h"
#include "tests/sim/faults.h"
#include "tests/sim/sim_members.h"

namespace metaring::sim {

// One caller.
class ForcedRecovery {
 public:
  struct Parts {
    SimCluster& cluster;
    SimMembers& members;
    Faults& faults;
    int64_t round_ns = 0;
  };
  explicit ForcedRecovery(const Parts& parts) : parts_(parts) {}

  // Whether the other nodes have everything that is committed.
  bool CanLose(const std::set<NodeId>& lost) const;
  // Kills the nodes for good, and recovers from that.
  void Start(const std::set<NodeId>& lost);
  bool is_running() const { return !lost_.empty(); }
  bool WasLost(NodeId node) const { return ever_lost_.contains(node); }
  uint64_t finished() const { return finished_; }

 private:
  struct Survey {
    placement::ClusterMap map;
    ctl::ReplicaLists survivors;
  };

  bool SurvivesWhole(GroupId group, const std::set<NodeId>& lost) const;
  // Nothing until all survivors answer, have one map, and hear from no lost node.
  std::optional<Survey> AskSurvivors() const;
  void Round();

  const Parts parts_;
  std::vector<NodeId> lost_;
  std::set<NodeId> ever_lost_;
  ctl::RecoveryPlan previous_;
  uint64_t finished_ = 0;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_FORCED_RECOVERY_H_
