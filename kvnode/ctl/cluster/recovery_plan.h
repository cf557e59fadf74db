// SPDX-License-Identifier: Apache-2.0
//
// The decisions of `kvctl cluster recover`, as pure functions of the cluster map and the replica
// lists of all surviving nodes.
//
// A group whose survivors can elect a leader is left alone, and Raft guarantees that it lost
// nothing. In any other group the survivor with the most advanced log is forced to be the only
// voter. Such a survivor cannot know what the lost nodes did after it last heard from them: they
// may have dropped it from the in-sync set, or from the group. So a forced group is never reported
// as complete.
//
// Eventual keyspaces need no orders. Fencing takes the lost nodes out of their replica sets, and
// the slots then move from the replicas that are left.
#ifndef METARING_KVNODE_CTL_CLUSTER_RECOVERY_PLAN_H_
#define METARING_KVNODE_CTL_CLUSTER_RECOVERY_PLAN_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "kvnode/client/recovery.h"
#include "kvnode/placement/cluster_map.h"
#include "kvnode/placement/eventual_health.h"

namespace metaring::ctl {

using ReplicaLists = std::map<NodeId, client::ReplicaList>;  // by node

inline constexpr GroupId kClusterMapGroup{0};

constexpr GroupId GroupIdOf(uint16_t class_id, uint32_t slot) {
  return GroupId(uint32_t{class_id} << 16 | slot);
}

// What a group may have lost, from best to worst.
enum class Loss : uint8_t {
  kNone,          // a majority survives
  kNoneIfInSync,  // every write needed a survivor, in the last configuration that they know
  kUnknown,       // an earlier run may have forced the group
  kRecentWrites,  // the survivors may lack acknowledged writes
  kEverything,    // no survivor has a copy
};

struct KeyspaceLoss {
  std::string name;
  uint32_t replicas = 0;
  std::map<Loss, uint32_t> slots;  // how many slots are in each state; not empty

  Loss worst() const { return slots.rbegin()->first; }
};

struct RecoveryPlan {
  std::map<NodeId, std::vector<client::RecoveryOrder>> orders;  // for the slots
  // Where to fence: the map's leader, or the node that `map_orders` makes its leader. Zero: wait.
  NodeId map_node;
  std::vector<client::RecoveryOrder> map_orders;  // none or one
  size_t without_majority = 0;                    // groups, including the map's
  size_t without_leader = 0;                      // groups that cannot serve yet
  size_t stopped = 0;   // groups that are left alone because a replica is stopped
  size_t stranded = 0;  // slots of eventual keyspaces that cannot move without the lost nodes
  bool is_map_stopped = false;  // then no order can be sent
  Loss map_loss = Loss::kNone;
  std::vector<KeyspaceLoss> keyspaces;  // by name
};

// `survivors` has every node of the map that is neither removed nor in `lost`. A survivor that
// `eventual` lacks is taken to be intact.
RecoveryPlan PlanRecovery(const placement::ClusterMap& map, const std::vector<NodeId>& lost,
                          const ReplicaLists& survivors, placement::EventualNodes eventual = {});

using RecoverySteps = std::map<NodeId, client::RecoveryStep>;

// What to send for the cluster map, and for the slots. The lists are not one snapshot, so a group
// whose members are changing can look as if it had no majority. An order is therefore sent only if
// the previous survey led to it too.
RecoverySteps FencingSteps(const RecoveryPlan& plan, const RecoveryPlan& previous,
                           const std::vector<NodeId>& lost);
RecoverySteps ForcingSteps(const RecoveryPlan& plan, const RecoveryPlan& previous,
                           const std::vector<NodeId>& lost);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_RECOVERY_PLAN_H_
