// SPDX-License-Identifier: Apache-2.0
//
// A node's part in moving a keyspace to a dedicated class (placement/dedicated_class.h). The leader
// of each shared group proposes its split. All of it follows from the map and the store, so it
// resumes after any restart. The daemon and the simulator both use it.
#ifndef METARING_KVNODE_CLUSTER_SPLIT_DRIVER_H_
#define METARING_KVNODE_CLUSTER_SPLIT_DRIVER_H_

#include "kvnode/placement/cluster_map.h"
#include "kvnode/strong/engine.h"

namespace metaring::cluster {

strong::SplitOrder SplitOrderOf(const placement::ReplicaClass& dedicated, SlotId slot);

// On the engine's loop. Proposes the splits of the groups that this node leads, and destroys the
// replicas of dropped dedicated classes. Returns true if nothing is left to do.
bool AdvanceSplits(strong::Engine& engine, const placement::ClusterMap& map);

// On the engine's loop. Whether an empty replica of the group may be created on this node now.
bool MayCreateReplica(strong::Engine& engine, const placement::ClusterMap& map, GroupId group);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_SPLIT_DRIVER_H_
