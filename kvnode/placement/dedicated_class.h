// SPDX-License-Identifier: Apache-2.0
//
// Dedicated replica classes: how the replication factor of a keyspace changes.
//
// Keyspaces with equal `replicas` and `write_ack` share one Raft group per slot. The first time
// that a keyspace is altered, it gets a class of its own. Each of its slots is then split off the
// shared group, in place and with the same members (strong/group/split.h). After the split, the
// class takes the new replication factor, and ordinary membership changes add or remove replicas.
// Later changes need no split. A dedicated class has no founders, and it is dropped with its
// keyspace.
#ifndef METARING_KVNODE_PLACEMENT_DEDICATED_CLASS_H_
#define METARING_KVNODE_PLACEMENT_DEDICATED_CLASS_H_

#include <cstdint>
#include <string>

#include "kvnode/base/result.h"
#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

// Each one adds a Raft group per slot.
inline constexpr size_t kDedicatedClassesMax = 64;
inline constexpr uint32_t kClassIdMax = UINT16_MAX;

// Class ids are the upper half of group ids. Id 0 belongs to the cluster map.
uint16_t SharedClassId(uint32_t replicas, WriteAck write_ack);
uint16_t ClassId(const ReplicaClass& replica_class);

// Null if the map has no such class.
const ReplicaClass* FindClassById(const ClusterMap& map, uint32_t id);
const ReplicaClass* FindDedicatedClass(const ClusterMap& map, KeyspaceId keyspace);

// Sets the replication factor of a keyspace. Returns false if it has that value already. Errors
// leave the map unchanged: kNotFound, kInvalidArgument, kUnsupported at cluster version 1, kTooBig
// over kDedicatedClassesMax, kBusy while the groups of the keyspace are still being created.
Result<bool> AlterReplicas(ClusterMap& map, const std::string& name, uint32_t replicas);

// Records that every slot of the class was split, and gives the class the replication factor of its
// keyspace. Returns false if the class is not splitting.
bool FinishSplit(ClusterMap& map, uint16_t id);

// Part of ValidateMap. kInvalidArgument names the field.
Status ValidateDedicatedClass(const ClusterMap& map, const ReplicaClass& replica_class);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_DEDICATED_CLASS_H_
