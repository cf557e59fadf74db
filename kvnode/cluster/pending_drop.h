// SPDX-License-Identifier: Apache-2.0
//
// A node serves a dropped keyspace until it gets the new cluster map. If the name were reused
// meanwhile, nodes that are cut off could answer for the new keyspace from the old one, and
// acknowledge writes that they later erase. So the drop stays *pending*, and the name reserved,
// while the nodes that lack it can form a quorum of some slot.
#ifndef METARING_KVNODE_CLUSTER_PENDING_DROP_H_
#define METARING_KVNODE_CLUSTER_PENDING_DROP_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kvnode/placement/cluster_map.h"
#include "kvnode/placement/ring.h"

namespace metaring::cluster {

struct PendingDrop {
  std::string name;
  int64_t epoch = 0;                   // of the first map without the keyspace
  std::optional<uint32_t> class_id{};  // nothing: it was eventual
  uint32_t replicas = 0;
  uint32_t quorum = 0;
  std::set<NodeId> nodes{};  // that are not known to have that map

  friend bool operator==(const PendingDrop&, const PendingDrop&) = default;
};

// What the leader of the map knows.
struct DropFacts {
  const placement::ClusterMap& map;
  const placement::Ring& ring;
  bool is_placed = false;              // all replicas are where `ring` wants them
  std::map<NodeId, int64_t> epochs{};  // that the nodes have reported
};

// For a keyspace of facts.map, which the next epoch drops.
PendingDrop BeginDrop(const placement::KeyspaceInfo& keyspace, const DropFacts& facts);

// Removes the nodes that have confirmed a drop, and the drops that are complete.
void AdvanceDrops(std::vector<PendingDrop>& drops, const DropFacts& facts);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_PENDING_DROP_H_
