// SPDX-License-Identifier: Apache-2.0
//
// Which Raft groups a cluster has: one of the map itself, and for each replica class one a slot.
#ifndef METARING_KVNODE_CLUSTER_GROUPS_H_
#define METARING_KVNODE_CLUSTER_GROUPS_H_

#include <functional>
#include <vector>

#include "kvnode/cluster/current_map.h"
#include "kvnode/placement/cluster_map.h"
#include "kvnode/placement/dedicated_class.h"
#include "kvnode/strong/group/ids.h"
#include "kvnode/strong/group/options.h"

namespace metaring::cluster {

// Of the cluster map: keyspace 0 is in it, whole.
inline constexpr GroupId kMapGroup = strong::GroupOf(strong::ClassId(0), SlotId(0));
inline constexpr size_t kControlNodesMax = 5;

// The id of the first class that a cluster has for these properties (placement/shared_class.h).
strong::ClassId ClassIdOf(uint32_t replicas, placement::WriteAck write_ack);
inline strong::ClassId ClassIdOf(const placement::ReplicaClass& replica_class) {
  return strong::ClassId(placement::ClassId(replica_class));
}
// No map has this class. Eventual keyspaces belong to it, because they have no Raft groups.
inline constexpr strong::ClassId kNoClass{placement::kDedicatedClassIdMin - 1};
// The class to send requests for a keyspace to. During a split this is the shared class, whose
// replicas know which slots have moved (strong::SplitTable).
strong::ClassId ClassIdOf(const placement::ClusterMap& map,
                          const placement::KeyspaceInfo& keyspace);
raft::WriteAck RaftAckOf(placement::WriteAck write_ack);

// The nodes that should hold the map's replicas, by id: active nodes with the lowest ids, from as
// many racks as possible. Cluster version 1 ignores racks.
std::vector<NodeId> ControlNodes(const placement::ClusterMap& map);

// Those that found a class of so many replicas: `self`, who then sees how it goes, and others,
// first those that are alive; fewer when there are no more.
std::vector<NodeId> ChooseFounders(const placement::ClusterMap& map, uint32_t replicas, NodeId self,
                                   const std::function<bool(NodeId)>& is_alive);

// Those that a node has links to and watches.
std::vector<NodeId> OtherNodes(const MapView& view, NodeId self);
// Of them, those that it asks for signs of life, by which it also hears of new maps: all; in a
// cluster of more than kAskAllMax only those that have a replica of the map.
inline constexpr size_t kAskAllMax = 16;
std::vector<NodeId> AskedNodes(const MapView& view, NodeId self);
// Of them, those whose silence says something to `self`: all, when it asks all or all ask it; else
// those that it asks. Of others it has no opinion while they are silent.
std::vector<NodeId> ExpectedNodes(const MapView& view, NodeId self);

// Whether idle groups stop their heartbeats (strong/reads/support_driver.h). In a small cluster
// they cost little, and keep the failover of idle groups at one second.
bool LetsGroupsSleep(const MapView& view);
// While a node is leaving, leaders check their sleeping followers this often.
inline constexpr int64_t kSleepLeasesWhileDraining = 4;

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_GROUPS_H_
