// SPDX-License-Identifier: Apache-2.0
//
// SimMembers drives the production controller (kvnode/cluster/controller.h) on every node of a
// simulated cluster, as server::Member does on a real one. The cluster map is a record of its own
// Raft group. Heartbeats and fetches of the map travel over the simulated network.
//
// It checks two invariants: all nodes see the same map for an epoch, and no group's committed
// configuration has a node when that node becomes removed, except by a forced recovery.
#ifndef METARING_TESTS_SIM_SIM_MEMBERS_H_
#define METARING_TESTS_SIM_SIM_MEMBERS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/client/recovery.h"
#include "kvnode/cluster/controller.h"
#include "tests/sim/invariants.h"
#include "tests/sim/sim_cluster.h"

namespace metaring::sim {

// One caller.
class SimMembers {
 public:
  using Edit = std::function<Result<bool>(cluster::ClusterState&)>;
  struct Parts {
    SimCluster& cluster;
    Invariants& invariants;
    int64_t beat_ns = 0;  // between heartbeats; the controller's other times are in proportion
    uint32_t ring_size = 0;
    std::function<void(SimNode&)> on_removed;  // the node has learnt that it is removed
  };
  // What the maps have said so far.
  struct Counts {
    uint64_t removed = 0;
    uint64_t marked_out = 0;
    uint64_t taken_back = 0;
    uint64_t splits = 0;
  };

  // Node 1 founds the cluster. Every other node begins once the map has it.
  SimMembers(Parts parts, uint64_t seed);

  static placement::ClusterNode NodeOf(NodeId id, std::string rack = "");

  // As an admin's request to the leader of the map. It may be lost.
  void Change(const Edit& edit);

  // What `kvctl cluster recover` gets from a node. Nothing if the node does not answer.
  std::optional<client::ReplicaList> ListReplicas(NodeId id) const;
  // As a request of that command. It may be lost.
  void Recover(NodeId id, const client::RecoveryStep& step);
  // Null: the node is in no cluster.
  std::shared_ptr<const cluster::MapView> MapOf(NodeId node) const {
    return members_.at(node).view;
  }

  // Of a running node.
  const std::vector<cluster::PeerState>& PeersOf(NodeId node) const {
    return members_.at(node).process->controller.peers();
  }

  // The newest map that any node has.
  const cluster::CurrentMap& map() const { return newest_; }
  const Counts& counts() const { return counts_; }
  std::vector<GroupId> Groups() const;
  // The voters and learners of the group's newest configuration that is known to be committed.
  std::vector<strong::MemberStatus> MembersOf(GroupId group) const;
  // Why the cluster is not at rest: a node is joining or leaving, a group does not match the ring
  // or has a voter that is down, or a node holds a replica that it should not. Empty: it is.
  std::string WhyUnsettled() const;

 private:
  struct Process {
    Process(NodeId id, const cluster::ControllerLimits& limits) : controller(id, limits) {}
    uint64_t incarnation = 0;
    cluster::Controller controller;
    cluster::Presence presence;
    raft::LogIndex followed;
    std::optional<cluster::Converged> converged;
    std::vector<NodeId> denied_by;
    cluster::NodeReport report;
    std::vector<int32_t> founded;
  };
  struct Member {
    std::shared_ptr<const cluster::MapView> view;  // on its disk; null: it is in no cluster
    std::unique_ptr<Process> process;
  };
  struct StoredMap {
    cluster::ClusterState state;
    uint64_t version = 0;
  };

  void StepLater(SimNode& node);
  void Step(SimNode& node);
  void Follow(SimNode& node);
  void Take(NodeId node, const std::shared_ptr<const cluster::MapView>& view);
  std::shared_ptr<const cluster::MapView> Intern(cluster::ClusterState state);
  void NoteNewest(const cluster::MapView& view);
  StoredMap ReadMap(SimNode& node);
  void Write(SimNode& node, const Edit& edit);
  void Converge(SimNode& node, cluster::Actions::Converge how);
  void FinishSplits(SimNode& node);
  bool Admits(NodeId to, NodeId from) const;
  // Whether another node of this node's own map is running.
  bool KnowsARunningPeer(NodeId id) const;
  // Runs `task` on the process of `to`, if the message arrives and there is one.
  void Carry(NodeId from, NodeId to, std::function<void(Process&)> task);
  void Beat(NodeId from, NodeId to);
  void Fetch(NodeId node, NodeId from);

  const Parts parts_;
  cluster::ControllerLimits limits_;
  Random random_;
  std::map<NodeId, Member> members_;
  std::map<int64_t, std::shared_ptr<const cluster::MapView>> views_;  // by epoch
  cluster::CurrentMap newest_;
  std::map<GroupId, strong::GroupStatus> committed_;  // with the newest committed configuration
  Counts counts_;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_MEMBERS_H_
