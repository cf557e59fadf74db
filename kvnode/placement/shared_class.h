// SPDX-License-Identifier: Apache-2.0
//
// Shared replica classes: the Raft groups of all strong keyspaces with equal `replicas` and
// `write_ack`. A class outlives its keyspaces, because founding one takes seconds. An unused class
// is retired when a node is lost, since its groups may have lost their majority with that node.
//
// A class id is never used twice: a node that was down may still have the old groups.
#ifndef METARING_KVNODE_PLACEMENT_SHARED_CLASS_H_
#define METARING_KVNODE_PLACEMENT_SHARED_CLASS_H_

#include <cstdint>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

// The class for keyspaces with these options; null if the map has none.
const ReplicaClass* FindSharedClass(const ClusterMap& map, const KeyspaceOptions& options);
// Its id, or SharedClassId if the map has none.
uint16_t SharedClassIdIn(const ClusterMap& map, const KeyspaceOptions& options);

// Adds the class unless the map has it. kTooBig: the class ids are used up.
Status AddSharedClass(ClusterMap& map, const KeyspaceOptions& options,
                      const std::vector<NodeId>& founders);

// Whether it is a shared class whose groups hold no keyspace.
bool IsUnusedClass(const ClusterMap& map, const ReplicaClass& replica_class);

// Removes the unused classes. Needs cluster version 2.
void RetireUnusedClasses(ClusterMap& map);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_SHARED_CLASS_H_
