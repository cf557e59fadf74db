// SPDX-License-Identifier: Apache-2.0
//
// Purger removes tombstones. Its safety depends on no clock and no grace period.
//
// 1. No strays. A former replica may hold a deleted value, so a slot keeps its tombstones while it
//    moves, and until its former replicas have handed it over or are removed. The map lists these
//    nodes from cluster version 3 on. Without that list, every node must confirm in a census, once
//    for each epoch, that it holds no slot that it is not a replica of.
// 2. Confirmation. The first replica of a slot sends a batch of tombstones to all replicas, which
//    answer once they have it on disk. Then all of them enter an odd generation in the same way.
// 3. Purge. It tells them to remove the batch and to enter the next, even generation.
//    Records that were read before step 2 and are still in the network carry a lower generation,
//    and are refused.
//
// A replica that misses step 3 spreads its tombstones again, and a later round removes them. A
// replica that has missed step 2 as well can only be an old copy of a disk (Context::Adopt).
#ifndef METARING_KVNODE_EVENTUAL_PURGER_H_
#define METARING_KVNODE_EVENTUAL_PURGER_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller.
class Purger {
 public:
  explicit Purger(Context& context) : context_(context) {}

  void OnLayout(bool epoch_changed);
  void Tick();

 private:
  struct Batch {
    Scope scope{};
    std::vector<KeyedDigest> tombstones{};
    quorum::Stamp highest = 0;
    uint64_t generation = 0;  // in which the replicas are asked to confirm
    std::vector<NodeId> replicas{};
    bool has_more = false;  // the slot has further tombstones that are old enough
    size_t awaited = 0;
    std::vector<CallId> calls{};
  };

  void TakeCensus();
  bool MayPurge(Scope scope) const;
  void PlanRound();
  void StartNextBatch();
  std::vector<KeyedRecord> Collect(Batch& batch);
  void AskToConfirm(const std::vector<KeyedRecord>& records);
  void OnConfirmed(const SlotReply* reply);
  void Abandon();

  Context& context_;
  std::set<NodeId> confirmed_;  // in this epoch's census
  std::vector<CallId> census_calls_;
  int64_t next_census_ms_ = 0;
  int64_t next_round_ms_ = 0;
  std::deque<Scope> round_;
  std::optional<Batch> batch_;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_PURGER_H_
