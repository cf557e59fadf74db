// SPDX-License-Identifier: Apache-2.0
//
// ClusterSight: what one node knows of its whole cluster without asking anybody: the map, whom it
// hears, and who leads what it has replicas of. From that comes how many slots lack a replica, and
// which cannot be written. It is one node's view: a node that is cut off sees all others gone.
#ifndef METARING_KVNODE_SERVER_MEMBER_CLUSTER_SIGHT_H_
#define METARING_KVNODE_SERVER_MEMBER_CLUSTER_SIGHT_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <unordered_map>
#include <vector>

#include "kvnode/server/member/member.h"

namespace metaring::server {

struct NodeSight {
  const placement::ClusterNode* node = nullptr;  // of the map
  // In a large cluster it comes from the control nodes. Nothing: they do not answer.
  std::optional<cluster::Liveness> liveness;
  std::chrono::milliseconds silent{0};  // since it was last heard of
  int64_t map_epoch = 0;                // of its map, as it has said last
  uint64_t replicas = 0;                // slots that it should have, by the ring
  uint64_t first_replicas = 0;          // of them, those that it leads when all are well
  uint64_t leaders = 0;                 // that it leads, of what has a replica here

  bool IsMissing() const { return liveness && *liveness != cluster::Liveness::kAlive; }
};

// Neighbours on the ring that lack as many replicas.
struct SlotRun {
  uint32_t first = 0;
  uint32_t count = 0;
  uint32_t alive = 0;
};

// Immutable.
class ClusterSight {
 public:
  struct Parts {
    std::shared_ptr<const cluster::MapView> view;
    NodeId self;
    MemberReport report;
    int64_t now_ns = 0;                        // by the clock of the report
    std::function<NodeId(GroupId)> leader_of;  // zero: not known here
  };
  explicit ClusterSight(Parts parts);

  const std::vector<NodeSight>& nodes() const { return nodes_; }  // not the removed ones; by id
  size_t missing_nodes() const;
  // Of the keyspaces that have most; without keyspaces, what a new one would have.
  uint32_t replicas() const { return replicas_; }
  uint32_t slots() const { return parts_.view->map().ring_size; }
  const std::vector<SlotRun>& lacking() const { return lacking_; }
  // Slots that have a replica on a node that is missing.
  uint32_t lacking_slots() const;
  // Of them, those where too few are left to write, in the keyspaces that have fewest replicas.
  uint32_t stopped_slots() const { return stopped_slots_; }
  const placement::ClusterMap& map() const { return parts_.view->map(); }
  int64_t epoch() const { return parts_.view->epoch(); }
  const std::vector<placement::KeyspaceInfo>& keyspaces() const {
    return parts_.view->map().keyspaces;
  }
  NodeId self() const { return parts_.self; }
  // This node has a replica of the map: it hears everybody, and should know who leads the map.
  bool hears_map() const { return hears_map_; }
  bool knows_map_leader() const { return knows_map_leader_; }

  nlohmann::json NodesJson() const;
  nlohmann::json SlotsJson() const;
  // The healing policy, and the groups that move according to the nodes that this one hears.
  nlohmann::json MovementJson() const;
  // Where the slots are, which changes with the map alone: runs of slots that have the same nodes,
  // [how many, node, node, node], the preferred leader first.
  nlohmann::json RingJson() const;

 private:
  void LookAtNodes();
  void LookAtSlots();
  void LookAtLeaders();
  NodeSight* Find(NodeId node);

  const Parts parts_;
  uint32_t replicas_ = 0;
  uint32_t replicas_min_ = 0;
  bool hears_map_ = false;
  bool knows_map_leader_ = false;
  std::vector<NodeSight> nodes_;
  std::unordered_map<NodeId, size_t> places_;  // in nodes_
  std::vector<SlotRun> lacking_;
  uint32_t stopped_slots_ = 0;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_CLUSTER_SIGHT_H_
