// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/dedicated_class.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/bytes.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/eventual_move.h"
#include "kvnode/placement/shared_class.h"

namespace metaring::placement {
namespace {

constexpr uint32_t kAllInSyncClassBit = 16;
static_assert(kReplicasMax < kAllInSyncClassBit);

Status AddDedicatedClass(ClusterMap& map, const KeyspaceInfo& keyspace) {
  const KeyspaceOptions& options = keyspace.options;
  const uint16_t parent_id = SharedClassIdIn(map, options);
  const ReplicaClass* const parent = FindClassById(map, parent_id);
  if (parent == nullptr || !parent->founded) {
    return Fail(ErrorCode::kBusy,
                fmt::format("keyspace \"{}\" is still being created; check in `kvctl status` that "
                            "all nodes are up, then try again",
                            keyspace.name));
  }
  const auto count = std::count_if(map.classes.begin(), map.classes.end(),
                                   [](const ReplicaClass& each) { return each.IsDedicated(); });
  if (static_cast<size_t>(count) >= kDedicatedClassesMax || map.class_id_next > kClassIdMax) {
    return Fail(ErrorCode::kTooBig,
                fmt::format("a cluster can have at most {} altered keyspaces; copy \"{}\" into a "
                            "new keyspace with the replication factor that you need",
                            kDedicatedClassesMax, keyspace.name));
  }
  ReplicaClass& added = map.classes.emplace_back();
  added.replicas = options.replicas;
  added.write_ack = options.write_ack;
  added.founded = true;
  added.since = map.epoch + 1;
  added.keyspace = keyspace.id;
  added.id = static_cast<uint16_t>(map.class_id_next++);
  added.parent = parent_id;
  added.splitting = true;
  return {};
}

}  // namespace

uint16_t SharedClassId(uint32_t replicas, WriteAck write_ack) {
  return static_cast<uint16_t>(replicas +
                               (write_ack == WriteAck::kAllInSync ? kAllInSyncClassBit : 0));
}

uint16_t ClassId(const ReplicaClass& replica_class) {
  if (replica_class.id != 0) return replica_class.id;
  return SharedClassId(replica_class.replicas, replica_class.write_ack);
}

const ReplicaClass* FindClassById(const ClusterMap& map, uint32_t id) {
  for (const ReplicaClass& each : map.classes) {
    if (ClassId(each) == id) return &each;
  }
  return nullptr;
}

const ReplicaClass* FindDedicatedClass(const ClusterMap& map, KeyspaceId keyspace) {
  for (const ReplicaClass& each : map.classes) {
    if (each.IsDedicated() && each.keyspace == keyspace) return &each;
  }
  return nullptr;
}

Result<bool> AlterReplicas(ClusterMap& map, const std::string& name, uint32_t replicas) {
  RETURN_IF_ERROR(RequireClusterVersion(map, kClusterVersion2, "altering a keyspace"));
  const auto keyspace = std::find_if(map.keyspaces.begin(), map.keyspaces.end(),
                                     [&](const KeyspaceInfo& each) { return each.name == name; });
  if (keyspace == map.keyspaces.end()) {
    return Fail(ErrorCode::kNotFound, fmt::format("keyspace \"{}\" does not exist", Escaped(name)));
  }
  KeyspaceOptions altered = keyspace->options;
  altered.replicas = replicas;
  RETURN_IF_ERROR(ValidateKeyspaceProperties(altered));
  if (keyspace->options.replicas == replicas) return false;
  if (altered.IsEventual()) {
    // Lowering the factor is always possible, even if it stays above the number of nodes.
    if (replicas > keyspace->options.replicas)
      RETURN_IF_ERROR(CheckEventualReplicas(map, replicas));
  } else if (FindDedicatedClass(map, keyspace->id) == nullptr) {
    RETURN_IF_ERROR(AddDedicatedClass(map, *keyspace));
  }
  keyspace->options = altered;
  for (ReplicaClass& each : map.classes) {
    if (each.keyspace == keyspace->id && !each.splitting) each.replicas = replicas;
  }
  return true;
}

bool FinishSplit(ClusterMap& map, uint16_t id) {
  for (ReplicaClass& each : map.classes) {
    if (each.id != id || !each.splitting) continue;
    each.splitting = false;
    for (const KeyspaceInfo& keyspace : map.keyspaces) {
      if (keyspace.id == each.keyspace) each.replicas = keyspace.options.replicas;
    }
    return true;
  }
  return false;
}

Status ValidateDedicatedClass(const ClusterMap& map, const ReplicaClass& replica_class) {
  const auto invalid = [&](const char* what) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("dedicated class {}: {}", replica_class.id, what));
  };
  if (replica_class.id < kDedicatedClassIdMin || replica_class.id >= map.class_id_next) {
    return invalid("id is out of range");
  }
  const ReplicaClass* const parent = FindClassById(map, replica_class.parent);
  // The parent may be retired once the split is over.
  if (parent == nullptr ? replica_class.splitting : parent->IsDedicated()) {
    return invalid("parent is not a shared class");
  }
  if (FindDedicatedClass(map, replica_class.keyspace) != &replica_class) {
    return invalid("its keyspace has another dedicated class");
  }
  const bool exists =
      std::any_of(map.keyspaces.begin(), map.keyspaces.end(),
                  [&](const KeyspaceInfo& each) { return each.id == replica_class.keyspace; });
  if (!exists) return invalid("its keyspace does not exist");
  return {};
}

}  // namespace metaring::placement
