// SPDX-License-Identifier: Apache-2.0
//
// OldCopies starts nodes from earlier copies of their directories, one at a time. It stays within
// what the cluster promises to repair: every other node has heard from the node since the copy was
// made, and keeps running until the node has learnt that it is an old copy.
//
// Copies that no peer can recognise are tested in tests/unit/strong/old_copy_test.cc.
#ifndef METARING_TESTS_SIM_OLD_COPIES_H_
#define METARING_TESTS_SIM_OLD_COPIES_H_

#include <cstdint>
#include <optional>
#include <set>

#include "tests/sim/node_image.h"
#include "tests/sim/sim_cluster.h"

namespace metaring::sim {

// One caller.
class OldCopies {
 public:
  explicit OldCopies(SimCluster& cluster) : cluster_(cluster) {}

  // The node has just crashed, and its log was durable up to `durable`.
  void Take(SimNode& node, log::Lsn durable);
  // The node of the copy. Null before Take, and once that node has learnt that it is an old copy.
  SimNode* copied() const { return copy_ ? copy_->node : nullptr; }
  bool MayRestore() const;
  // The node is down.
  void Restore();
  // Whether `node` must not restart now.
  bool IsWitness(const SimNode& node) const;
  uint64_t restored() const { return restored_; }

  void Crashed(NodeId node);

 private:
  struct Copy {
    SimNode* node = nullptr;
    NodeImage image;
    uint64_t durable = 0;
    uint64_t era = 0;
    std::set<NodeId> witnesses{};
    bool is_restored = false;
  };

  void Hear(NodeId to, NodeId from, const strong::LogMark& mark);

  SimCluster& cluster_;
  std::optional<Copy> copy_;
  uint64_t restored_ = 0;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_OLD_COPIES_H_
