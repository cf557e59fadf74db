// SPDX-License-Identifier: Apache-2.0
//
// What `kvctl cluster recover` and the nodes tell each other. The fields are those of the IDL
// (thrift/kv.thrift: ReplicaListReply, ClusterRecoverRequest).
#ifndef METARING_KVNODE_CLIENT_RECOVERY_H_
#define METARING_KVNODE_CLIENT_RECOVERY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/base/ids.h"

namespace metaring::client {

inline constexpr size_t kReplicaPageMax = 2048;
inline constexpr size_t kRecoveryOrdersMax = 2048;

struct ReplicaReport {
  GroupId group;
  uint64_t term = 0;
  uint64_t last_index = 0;
  uint64_t last_term = 0;
  std::vector<NodeId> voters;   // of the latest configuration in its log
  std::vector<NodeId> in_sync;  // the voters that all_in_sync waits for
  bool leads = false;           // and has committed an entry in its term
  bool damaged = false;
  bool left = false;
  bool stopped = false;
  std::vector<uint16_t> unsplit;  // dedicated classes whose data is still in this replica
};

struct ReplicaList {
  std::vector<ReplicaReport> replicas;
  std::optional<GroupId> next_group;  // where the next page begins
  int64_t map_epoch = 0;
  std::vector<NodeId> alive;  // the peers that the node has heard from recently
};

enum class RecoveryAction : uint8_t { kForce = 1, kSplitKeep = 2, kSplitDiscard = 3 };

struct RecoveryOrder {
  GroupId group;
  RecoveryAction action = RecoveryAction::kForce;
  uint64_t last_index = 0;
  uint64_t last_term = 0;
  uint64_t term = 0;
  std::vector<NodeId> learners{};

  friend bool operator==(const RecoveryOrder&, const RecoveryOrder&) = default;
};

struct RecoveryStep {
  std::vector<NodeId> lost;
  std::vector<RecoveryOrder> orders{};
  bool fence = false;
  bool settle = false;
};

struct RecoveryResult {
  uint64_t settled = 0;
  bool unsettled = false;
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_RECOVERY_H_
