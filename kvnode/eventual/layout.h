// SPDX-License-Identifier: Apache-2.0
//
// Layout is what the driver needs of one cluster map: the eventual keyspaces, the replicas of each
// of their slots, and the state of the nodes.
#ifndef METARING_KVNODE_EVENTUAL_LAYOUT_H_
#define METARING_KVNODE_EVENTUAL_LAYOUT_H_

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "kvnode/placement/cluster_map.h"
#include "kvnode/placement/eventual_ring.h"
#include "kvnode/quorum/tally.h"

namespace metaring::eventual {

// One slot of one keyspace.
struct Scope {
  KeyspaceId keyspace{};
  SlotId slot{};

  // NOLINTNEXTLINE(modernize-use-nullptr): version 14 takes the literal 0 of the default for one.
  auto operator<=>(const Scope&) const = default;
};

struct SlotReplicas : placement::ReplicaSets {
  std::vector<NodeId> all{};
  // Of both sets and of the disks of their nodes. Two nodes with different maps agree about the
  // slot if their fingerprints are equal.
  uint64_t fingerprint = 0;

  bool IsCurrent(NodeId node) const;
};

struct KeyspaceLayout {
  placement::KeyspaceInfo info{};
  std::shared_ptr<const std::vector<SlotReplicas>> slots{};
  // A restore may write lww versions with old stamps. No tombstone is purged meanwhile. Nodes of
  // 0.2.0 hold back the purge only for a keyspace with history.
  bool accepts_imports = false;

  bool HasSiblings() const { return info.options.conflict == placement::Conflict::kSiblings; }
};

// Immutable.
class Layout {
 public:
  explicit Layout(std::shared_ptr<const placement::ClusterMap> map);

  const placement::ClusterMap& map() const { return *map_; }
  // The epoch of the map in which a move last began or ended, or a disk was replaced.
  int64_t epoch() const { return epoch_; }
  const std::map<KeyspaceId, KeyspaceLayout>& keyspaces() const { return keyspaces_; }

  // Null if there is no such eventual keyspace or slot.
  const KeyspaceLayout* Find(KeyspaceId keyspace) const;
  const SlotReplicas* Find(Scope scope) const;
  Scope ScopeOf(const KeyspaceLayout& keyspace, ByteView key) const;
  bool IsDropped(KeyspaceId keyspace) const;
  bool IsReplica(Scope scope, NodeId node) const;
  // Whether any key belongs to the slot, which must exist.
  bool IsUsed(Scope scope) const;

  // The nodes that are not removed, and whether each is out.
  const std::map<NodeId, bool>& members() const { return members_; }
  // The other replicas of the node's slots.
  std::set<NodeId> PartnersOf(NodeId node) const;
  // False if the map says that only the slot's replicas have a copy of it.
  bool MayHaveStrays(Scope scope) const;
  // Whether it is neither out nor removed. Moves wait only for such nodes.
  bool IsIn(NodeId node) const;
  const std::set<NodeId>& leaving() const { return leaving_; }

 private:
  std::shared_ptr<const placement::ClusterMap> map_;
  int64_t epoch_ = 0;
  std::map<KeyspaceId, KeyspaceLayout> keyspaces_;
  std::map<NodeId, bool> members_;
  std::set<NodeId> leaving_;
};

inline quorum::Level ToLevel(placement::Consistency level) {
  static_assert(static_cast<int>(placement::Consistency::kOne) == 1 &&
                static_cast<int>(placement::Consistency::kAll) == 3);
  return static_cast<quorum::Level>(level);
}

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_LAYOUT_H_
