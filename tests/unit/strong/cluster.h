// SPDX-License-Identifier: Apache-2.0
//
// A few engines under virtual time, as tests/sim makes them, in good weather and with good disks:
// nothing is random, and a test says what happens. The simulator does the rest.
#ifndef METARING_TESTS_UNIT_STRONG_CLUSTER_H_
#define METARING_TESTS_UNIT_STRONG_CLUSTER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "kvnode/state/read.h"
#include "kvnode/strong/engine.h"
#include "tests/sim/sim_cluster.h"

namespace metaring::strong {

inline constexpr SlotId kSlot{7};
inline constexpr GroupId kGroup = GroupOf(ClassId(1), kSlot);
inline constexpr state::Scope kScope{kSlot, KeyspaceId(5)};

class Cluster : public sim::SimCluster {
 public:
  // Nodes 1 to `count`, all up, without groups.
  explicit Cluster(int count, const EngineOptions& options = {});

  // On all nodes, with these voters; on others nothing.
  void Create(const std::vector<uint64_t>& voters, GroupId group = kGroup,
              raft::WriteAck write_ack = raft::WriteAck::kMajority);
  sim::SimNode& node(uint64_t id) { return At(NodeId(id)); }
  Engine& engine(uint64_t id) { return node(id).engine(); }
  void Run(int64_t millis) { time.Run(millis * 1'000'000); }
  // Runs until it is true; false after `millis`.
  bool RunUntil(const std::function<bool()>& condition, int64_t millis = 20'000);
  // The same, looking after every single task.
  bool StepUntil(const std::function<bool()>& condition, int64_t tasks = 1'000'000);
  // The node that leads and has committed in its term, once there is one; 0: none came.
  uint64_t Leader(GroupId group = kGroup);
  void Isolate(uint64_t id, bool cut = true);

  // On one node, to the end; kDeadlineExceeded when no answer came.
  Result<state::TransactReply> Put(uint64_t id, const Bytes& key, const Bytes& value,
                                   GroupId group = kGroup);
  Result<std::optional<Bytes>> Get(uint64_t id, ReadMode mode, const Bytes& key);
  // What the node's store has, whoever may read it.
  std::optional<Bytes> Stored(uint64_t id, const Bytes& key, GroupId group = kGroup);
};

Bytes PutCommand(const Bytes& key, const Bytes& value, state::Scope scope = kScope);

}  // namespace metaring::strong

#endif  // METARING_TESTS_UNIT_STRONG_CLUSTER_H_
