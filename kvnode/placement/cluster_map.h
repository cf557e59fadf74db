// SPDX-License-Identifier: Apache-2.0
//
// ClusterMap: what everybody in a cluster agrees on, as a value. Who may do what (grants) is not in
// it: placement does not depend on that. Its stored and sent form is Thrift and lives with those
// who store and send it.
#ifndef METARING_KVNODE_PLACEMENT_CLUSTER_MAP_H_
#define METARING_KVNODE_PLACEMENT_CLUSTER_MAP_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/placement/by_keyspace.h"
#include "kvnode/placement/cluster_version.h"
#include "kvnode/placement/keyspace.h"
#include "kvnode/placement/slot.h"

namespace metaring::placement {

inline constexpr size_t kNodesMax = 16'384;  // with those that were removed
inline constexpr size_t kKeyspacesMax = 10'000;
inline constexpr uint32_t kWeightMax = 10'000;
inline constexpr uint32_t kWeightDefault = 100;
inline constexpr uint32_t kDedicatedClassIdMin = 256;

// A state moves down this list, except that a cancelled removal turns kLeaving back into kUp.
// Released clients reject any other value, so further states are fields of ClusterNode.
enum class NodeState : uint8_t {
  kJoining = 1,  // the ring counts on it: it has tokens, and is still being filled
  kUp = 2,       // it holds what the ring says
  kLeaving = 3,  // it has no tokens; it serves what it holds until others have it
  kRemoved = 4,  // gone, and kept here because its id never comes back
};
std::string_view NodeStateName(NodeState state);  // "joining"

struct ClusterNode {
  NodeId id;                 // 1 or more, never used again
  std::string name;          // of its certificate; of those not removed nobody else has it
  std::string address;       // HOST:PORT for clients
  std::string peer_address;  // HOST:PORT for nodes
  std::string rack;          // what fails together; those without one are together in rack ""
  uint32_t weight = kWeightDefault;  // its share, in proportion to the others'; 0: it holds nothing
  NodeState state = NodeState::kUp;
  // Its data directory, by a random number that was made with it; 0: not known, any may be its.
  uint64_t directory = 0;
  // The epoch of the map that first had this directory in the place of another one, with which all
  // that the node had promised and acknowledged was lost. 0: it is its first.
  int64_t directory_since = 0;
  // It was down for longer than ClusterPolicy::heal_after_ms, so other nodes hold its slots. It is
  // still a member and is taken back when it returns.
  bool out = false;
  // The tokens that it gave up when it became out or leaving, in order. Giving the same ones back
  // moves the least data.
  std::vector<SlotId> former_slots{};

  // Whether it may be this node that says to have that directory; 0: it says nothing.
  bool MayHave(uint64_t other) const { return directory == 0 || other == 0 || other == directory; }
  // Whether it is neither out, leaving nor removed.
  bool IsActive() const {
    return !out && (state == NodeState::kJoining || state == NodeState::kUp);
  }
  // Whether slots are given to it.
  bool TakesTokens() const { return weight > 0 && IsActive(); }
  friend bool operator==(const ClusterNode&, const ClusterNode&) = default;
};

// The state as operators see it: NodeStateName, or "out".
std::string_view NodeStateName(const ClusterNode& node);

// A virtual node: the place on the ring where `node` begins. A node has as many as its share is.
struct Token {
  SlotId slot;
  NodeId node;
  friend bool operator==(const Token&, const Token&) = default;
};

// Strong keyspaces of equal replicas and write_ack. They share a Raft group for each slot.
struct ReplicaClass {
  uint32_t replicas = 0;
  WriteAck write_ack = WriteAck::kMajority;
  // Each makes a replica of all its groups, in which they are the voters; others only ever join.
  // Fixed, so that no group is made twice.
  std::vector<NodeId> founders;
  // All have. Before, nobody changes a group's members; from then on nobody makes one.
  bool founded = false;
  int64_t since = 0;  // the epoch of the map that first had it
  // Founders that were down when the class became founded. They may not have created their
  // replicas, and create them as replicas that need repair.
  std::vector<NodeId> absent_founders{};
  // The rest, but for `id`, is set only in a class of one keyspace (dedicated_class.h).
  KeyspaceId keyspace{};
  uint16_t id = 0;         // from ClusterMap::class_id_next; 0: SharedClassId
  uint16_t parent = 0;     // the id of the shared class that the keyspace was split from
  bool splitting = false;  // some slots may still be served by the shared class

  bool IsDedicated() const { return keyspace != KeyspaceId(); }

  friend bool operator==(const ReplicaClass&, const ReplicaClass&) = default;
};

// Cluster-wide settings for healing and data movement.
struct ClusterPolicy {
  static constexpr int64_t kUntilEnded = INT64_MAX;

  int64_t heal_after_ms = 600'000;           // down time after which a node becomes out; 0: never
  int64_t maintenance_until_ms = 0;          // wall clock; no node becomes out before it; 0: none
  int64_t move_bytes_per_second = 64 << 20;  // that a node sends to new replicas; 0: unlimited
  friend bool operator==(const ClusterPolicy&, const ClusterPolicy&) = default;
};

// A copy of the ring and of the replication factors, which determines the replicas of eventual
// keyspaces.
struct EventualLayout {
  std::vector<Token> tokens{};
  std::map<NodeId, std::string> racks{};      // of the nodes that have tokens and a rack
  std::map<KeyspaceId, uint32_t> replicas{};  // of every eventual keyspace
  friend bool operator==(const EventualLayout&, const EventualLayout&) = default;
};

// Where eventual keyspaces are stored (eventual_move.h). It is empty while there are none.
struct EventualPlacement {
  int64_t epoch = 0;                     // of the map in which a move last began or ended
  EventualLayout current{};              // these replicas hold the data
  std::optional<EventualLayout> next{};  // the data is being copied to these
  // The rest needs cluster version 3.
  // Slots that could not move with the others, and their replicas, which override `current`. While
  // there are any, `next` is set.
  ByKeyspace<SlotNodes> pinned{};
  // Former replicas that may still have a copy of a slot. None: not tracked, so any node may.
  std::optional<ByKeyspace<SlotNodes>> strays{};
  friend bool operator==(const EventualPlacement&, const EventualPlacement&) = default;
};

struct ClusterMap {
  std::string cluster_id;                 // 32 hex digits
  int64_t epoch = 0;                      // grows with every change of the map
  uint32_t ring_size = kRingSizeDefault;  // slots; fixed
  std::vector<ClusterNode> nodes;         // in any order
  std::vector<Token> tokens;              // by slot, at most one in each (allocation.h)
  std::vector<KeyspaceInfo> keyspaces;    // in any order
  std::vector<ReplicaClass> classes;      // in any order (shared_class.h)
  // Grows with each keyspace that is made: who has an id below it and is not in `keyspaces` was
  // dropped, and never comes back.
  KeyspaceId keyspace_id_next{1};
  // The next class id to assign. A class with a lower id that is not in `classes` was
  // dropped.
  uint32_t class_id_next = kDedicatedClassIdMin;
  uint32_t version = kClusterVersion1;  // the cluster version; never decreases
  ClusterPolicy policy{};
  std::vector<NodeId> full_nodes{};  // nearly out of space, so they get no new replicas; in order
  EventualPlacement eventual{};
  // The epoch at the last forced recovery, which invalidates watch cursors; 0: there was none.
  int64_t recovery_epoch = 0;
};

// Nothing when `map` has no such node.
const ClusterNode* FindNode(const ClusterMap& map, NodeId id);

// kInvalidArgument, naming the field and its limit.
Status ValidateMap(const ClusterMap& map);
// The same for `to` as what comes after the valid map `from`: another cluster or ring size, an
// epoch that does not grow, a node that vanished, came back or changed its name, a keyspace whose
// fixed properties changed, ids of keyspaces that are given out again, a class that has other
// founders or is founded no more, a data directory that changed without its epoch.
Status ValidateChange(const ClusterMap& from, const ClusterMap& to);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_CLUSTER_MAP_H_
