// SPDX-License-Identifier: Apache-2.0
//
// Convergence: what a node has to do so that its replicas get to where the ring says. The ring is
// the target, the groups' own configurations are the truth, and the difference is a bounded list of
// work; it is done, and one asks again. A pure function of what is known.
//
//   founders of a class:  each makes a replica of all its groups, in which they are the voters, and
//            says so; when all have: founded (FoundedClasses)
//   replica, by the ring, of a founded class:  makes an empty replica, which its leader finds
//   leader:  goes to the ring's voters, step by step (voter_plan.h); then hands over to
//            the first of the preference list, if that one is alive and has everything, as long as
//            it leads clearly more than the ring gives it: what an operator has moved stays
//
// A replica that the ring no longer wants is erased once a committed configuration excludes it. It
// may have missed that configuration, so it asks the nodes that the ring wants instead.
//
// A node whose data directory was replaced may have had a replica of every group that is older. It
// makes such a one as one that returns: with nothing, and not believed before it is repaired.
#ifndef METARING_KVNODE_CLUSTER_CONVERGENCE_H_
#define METARING_KVNODE_CLUSTER_CONVERGENCE_H_

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/groups.h"
#include "kvnode/cluster/node_report.h"
#include "kvnode/strong/group/options.h"

namespace metaring::cluster {

// Of groups at a time.
inline constexpr size_t kVoterChangesMax = 64;
inline constexpr size_t kTransfersMax = 16;
// Replicas that are erased at a time.
inline constexpr size_t kDestroysMax = 16;

// What this node has of all groups together.
struct ReplicaCounts {
  uint64_t replicas = 0;
  uint64_t leaders = 0;
  uint64_t leaderless = 0;        // nobody is known to lead them: nothing can be written there now
  uint64_t under_replicated = 0;  // led: not at the ring's voters, or one of them is not up to date
  uint64_t lag_max = 0;           // led: entries that a member is behind
  uint64_t damaged = 0;
  uint64_t moving = 0;         // led: the members differ from the ring's
  uint64_t beyond_repair = 0;  // of `damaged`, those that are their group's only replica
};

struct ConvergenceWork {
  struct NewReplica {
    GroupId group;
    raft::WriteAck write_ack = raft::WriteAck::kMajority;
    // That the group begins with; empty: the replica waits for the leader, who has others.
    std::vector<NodeId> voters;
    bool returns = false;  // Engine::RecreateGroup
  };
  struct Voters {
    GroupId group;
    std::vector<NodeId> voters;
  };
  struct Transfer {
    GroupId group;
    NodeId to;
  };
  std::vector<NewReplica> create;
  std::vector<GroupId> campaign;  // new ones, which this node is the first to lead
  std::vector<Voters> set_voters;
  std::vector<Transfer> transfer;
  std::vector<GroupId> destroy;     // they went on without this node, and the ring does not want it
  std::vector<Voters> ask_if_left;  // the ring does not want it, and these nodes may know more
  // Of which this node has made all that it founds, and the map does not call them founded yet.
  std::vector<strong::ClassId> founded;

  // Nothing is left to do and nothing is under way.
  bool settled = true;
  // Of what was looked at for it, which are all groups of the map.
  ReplicaCounts counts;
  NodeReport report;  // but for nearly_full
  NodeId map_leader;  // known only to control nodes

  // Whether there is work whose result shows within milliseconds.
  bool Acts() const {
    return !create.empty() || !campaign.empty() || !set_voters.empty() || !transfer.empty() ||
           !destroy.empty();
  }
};

struct ConvergenceInput {
  const MapView& view;
  NodeId self;
  std::function<std::optional<strong::GroupStatus>(GroupId)> look;  // Engine::Look
  std::function<bool(NodeId)> is_alive;
  // Another node has a newer map. A leader changes nothing then: it might undo the newer map.
  bool map_is_stale = false;
  bool asks_if_left = false;  // fill ConvergenceWork::ask_if_left; true every few seconds
  // Set if the data directory is an old copy. The node may have founded the classes up to this
  // epoch before, and has forgotten their writes.
  std::optional<int64_t> forgotten_epoch = {};
};

ConvergenceWork PlanConvergence(const ConvergenceInput& input);
ReplicaCounts CountReplicas(const ConvergenceInput& input, const std::vector<GroupId>& groups);

// Classes that the map may call founded; `made`: of which ones each node has made all that it
// founds. For one whose directory was replaced since nobody waits: it founds nothing any more.
// If a majority has made its part and replicas have somewhere to move, the `dead` founders are not
// waited for either, and are returned as ReplicaClass::absent_founders.
std::vector<placement::ReplicaClass> FoundedClasses(
    const MapView& view, const std::map<NodeId, std::set<strong::ClassId>>& made,
    const std::set<NodeId>& dead = {});

// Groups that were on this node's lost data directory alone: the ring wants them nowhere else, and
// the replica that returned has nothing and hears of no leader. Nobody can repair it.
std::vector<GroupId> LostGroups(const ConvergenceInput& input);

// Where the map wants the replicas of a group; empty: the group is of no class of the map.
std::vector<NodeId> TargetOf(const MapView& view, GroupId group);

// Which place `self` has among those that campaign when `leader` is gone: in the order of the
// preference list, so that no two ask for votes at the same moment, and who wins is who clients ask
// next.
uint8_t ElectionRank(const MapView& view, GroupId group, NodeId leader, NodeId self);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_CONVERGENCE_H_
