// SPDX-License-Identifier: Apache-2.0
//
// The next step of a group's leader towards the replicas that the ring wants: add before remove.
//
//   1. Add the missing nodes that can take a replica. The engine makes each a learner, fills it and
//      promotes it. Nodes that are down or nearly full are skipped, so they block nothing.
//   2. If the ring does not want the leader, transfer leadership to a node that it wants.
//   3. Remove one surplus voter, the least useful first, if a healthy majority remains.
//
// The step is computed again from the group's actual configuration each time. A change of the ring
// therefore replaces a step that is under way.
#ifndef METARING_KVNODE_CLUSTER_VOTER_PLAN_H_
#define METARING_KVNODE_CLUSTER_VOTER_PLAN_H_

#include <functional>
#include <vector>

#include "kvnode/strong/group/options.h"

namespace metaring::cluster {

struct VoterPlanInput {
  const strong::GroupStatus& status;  // of the leader
  const std::vector<NodeId>& target;  // the ring's preference list
  NodeId self;
  const std::function<bool(NodeId)>& is_alive;
  const std::vector<NodeId>& full_nodes;
};

struct VoterStep {
  std::vector<NodeId> voters;  // for Engine::SetVoters; the current ones if nothing can be done
  bool adds = false;           // some of them are new
};

VoterStep NextVoters(const VoterPlanInput& input);

// Whether the member can become the leader without a pause for clients.
bool CanLead(const strong::GroupStatus& status, NodeId node);

// Whether these nodes are the voters and there is no learner.
bool VotersAre(const strong::GroupStatus& status, const std::vector<NodeId>& nodes);

// The number of entries that the member lacks. `status` is the leader's.
uint64_t LagOf(const strong::GroupStatus& status, const strong::MemberStatus& member);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_VOTER_PLAN_H_
