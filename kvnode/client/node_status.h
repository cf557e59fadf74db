// SPDX-License-Identifier: Apache-2.0
//
// What one node says of itself, of the others and of a slot. The names and meanings are those of
// the IDL (thrift/kv.thrift: NodeStatusReply, SlotStatusReply).
#ifndef METARING_KVNODE_CLIENT_NODE_STATUS_H_
#define METARING_KVNODE_CLIENT_NODE_STATUS_H_

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/placement/by_keyspace.h"

namespace metaring::client {

enum class Liveness : uint8_t {
  kAlive = 1,
  kSuspect = 2,  // it was silent for a while, or its connection broke
  kDead = 3,     // it is taken for gone until it is heard of
};

// What the answering node thinks of another one.
struct PeerView {
  NodeId node;
  Liveness liveness = Liveness::kAlive;
  std::chrono::milliseconds silent{0};  // since it was last heard of
};

// An option of a node's configuration, and what it is now.
struct Setting {
  std::string name;     // "limits.writes_max"
  std::string value;    // as TOML has it
  bool shared = false;  // all nodes of a cluster should have the same
};

// A replica that its node no longer runs, because going on could make it diverge.
struct StoppedReplica {
  uint32_t group = 0;
  std::string reason;
};

// A node's part in the eventual keyspaces.
struct EventualStatus {
  uint64_t hints = 0;  // writes that it keeps for replicas that were unreachable
  uint64_t hint_bytes = 0;
  // It has every write that the other replicas had at this wall-clock time.
  std::optional<std::chrono::milliseconds> agreed_at{};
  uint64_t incoming = 0;  // slots that are being refilled after it lost its data
  uint64_t outgoing = 0;  // slots that it still has to copy to other nodes, or to erase
  std::string failure{};  // why it does not serve these keyspaces; empty: it does
  placement::ByKeyspace<placement::SlotSet> unfilled{};  // the slots that `incoming` counts
  uint64_t damaged = 0;            // records with a wrong checksum that are not repaired yet
  std::string damaged_keyspace{};  // of one of them
  std::string damaged_key{};       // its first 256 bytes
  // The wall-clock time of the highest stored stamp, if it is beyond the skew limit.
  std::optional<std::chrono::milliseconds> future_stamp{};
  std::string future_keyspace{};  // that has this stamp
};

struct NodeStatus {
  NodeId node;
  int64_t map_epoch = 0;          // of the map that it goes by
  uint64_t replicas = 0;          // that it holds, of all slots and classes
  uint64_t leaders = 0;           // of them, those that it leads
  uint64_t under_replicated = 0;  // of those, slots that are not yet as the ring wants them
  uint64_t lag_max = 0;           // of those, the most entries that a replica is behind
  uint64_t damaged = 0;           // of its replicas, those that wait for repair
  uint64_t bytes_used = 0;        // of the store
  uint64_t bytes_quota = 0;
  std::chrono::milliseconds clock{0};  // its wall clock, since 1970
  std::vector<PeerView> peers;         // whose silence would say something
  bool leads_map = false;
  std::vector<Setting> settings;  // if they were asked for

  uint32_t cluster_version_max = 1;  // the highest cluster version that the node supports
  std::string software{};            // "kvnode 0.1.0"; empty: not reported
  uint64_t stopped = 0;              // replicas that the node has stopped
  std::vector<StoppedReplica> stopped_replicas{};  // the first few of them
  uint64_t moving = 0;  // groups that it leads whose members differ from the ring's
  // Of the map's leader: groups of the whole cluster that are not known to match the ring.
  std::optional<uint64_t> cluster_moving{};
  std::optional<EventualStatus> eventual{};  // if the cluster has an eventual keyspace
};

enum class ReplicaRole : uint8_t { kNone = 0, kFollower = 1, kCandidate = 2, kLeader = 3 };

struct ReplicaView {
  NodeId node;
  bool voter = false;             // else a learner
  std::optional<uint64_t> match;  // the last entry that it is known to have; by the leader alone
};

// One replica's copy of a key of an eventual keyspace.
struct KeyCopy {
  NodeId node{};
  bool answered = false;
  bool incoming = false;  // the slot is still being copied to it
  bool damaged = false;
  uint64_t version = 0;             // of the newest write or delete; 0: it has no record
  uint32_t values = 0;              // 0: a tombstone; more than 1: siblings
  uint64_t digest = 0;              // equal on replicas that agree
  std::vector<NodeId> hints_for{};  // nodes that it still has to send the key to
};

// What the answering node has of the slot of a key.
struct SlotStatus {
  SlotId slot;
  std::vector<NodeId> replicas;  // where the ring wants them, the preferred leader first
  ReplicaRole role = ReplicaRole::kNone;
  std::optional<NodeId> leader;  // as far as known
  uint64_t term = 0;
  uint64_t applied = 0;  // entry up to which the answering replica has everything
  std::vector<ReplicaView> members;
  std::optional<uint64_t> version;  // of the key's record; nothing: no record there
  std::vector<KeyCopy> copies{};    // of an eventual keyspace
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_NODE_STATUS_H_
