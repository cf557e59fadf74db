// SPDX-License-Identifier: Apache-2.0
#include "kvnode/placement/shared_class.h"

#include <algorithm>
#include <utility>

#include "kvnode/placement/dedicated_class.h"

namespace metaring::placement {

const ReplicaClass* FindSharedClass(const ClusterMap& map, const KeyspaceOptions& options) {
  const auto found = std::ranges::find_if(map.classes, [&](const ReplicaClass& each) {
    return !each.IsDedicated() && each.replicas == options.replicas &&
           each.write_ack == options.write_ack;
  });
  return found == map.classes.end() ? nullptr : &*found;
}

uint16_t SharedClassIdIn(const ClusterMap& map, const KeyspaceOptions& options) {
  const ReplicaClass* const found = FindSharedClass(map, options);
  return found != nullptr ? ClassId(*found) : SharedClassId(options.replicas, options.write_ack);
}

Status AddSharedClass(ClusterMap& map, const KeyspaceOptions& options,
                      const std::vector<NodeId>& founders) {
  if (FindSharedClass(map, options) != nullptr) return {};
  if (map.class_id_next > kClassIdMax) {
    return Fail(ErrorCode::kTooBig,
                "the cluster has used up its replica class ids; choose the replicas and write_ack "
                "of an existing keyspace");
  }
  ReplicaClass added{options.replicas, options.write_ack, founders, false, map.epoch + 1};
  // Until the counter has moved, no class was retired, and the id follows from the options.
  if (map.class_id_next != kDedicatedClassIdMin) {
    added.id = static_cast<uint16_t>(map.class_id_next++);
  }
  map.classes.push_back(std::move(added));
  return {};
}

bool IsUnusedClass(const ClusterMap& map, const ReplicaClass& replica_class) {
  if (replica_class.IsDedicated()) return false;
  return std::ranges::none_of(map.keyspaces, [&](const KeyspaceInfo& keyspace) {
    if (keyspace.options.IsEventual()) return false;
    const ReplicaClass* const own = FindDedicatedClass(map, keyspace.id);
    if (own != nullptr) return own->splitting && own->parent == ClassId(replica_class);
    return FindSharedClass(map, keyspace.options) == &replica_class;
  });
}

void RetireUnusedClasses(ClusterMap& map) {
  std::vector<ReplicaClass> used;
  for (const ReplicaClass& each : map.classes) {
    if (!IsUnusedClass(map, each)) used.push_back(each);
  }
  if (used.size() == map.classes.size()) return;
  map.classes = std::move(used);
  map.class_id_next = std::max(map.class_id_next, kDedicatedClassIdMin + 1);
}

}  // namespace metaring::placement
