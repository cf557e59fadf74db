// SPDX-License-Identifier: Apache-2.0
//
// Synchronizer decides which transfers run. Each keyspace has up to three passes over its slots:
//
//   move      after each change of the layout, until it succeeds: sends moving slots to their next
//             replicas, and hands over and then erases the slots that this node no longer holds
//   repair    on an operator's request, once
//   periodic  anti-entropy; a pair that fails is tried again every second until the next round
#ifndef METARING_KVNODE_EVENTUAL_SYNCHRONIZER_H_
#define METARING_KVNODE_EVENTUAL_SYNCHRONIZER_H_

#include <array>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <vector>

#include "kvnode/eventual/transfer.h"

namespace metaring::eventual {

// One caller.
class Synchronizer {
 public:
  explicit Synchronizer(Context& context) : context_(context) {}

  // `replicas_changed`: the replicas of some slot may be other ones now, or out.
  void OnLayout(bool replicas_changed);
  // Starts the passes and retries that are due, and renews the budgets.
  void Tick();
  // Returns whether more can be done at once.
  bool Work();
  RepairProgress StartRepair(KeyspaceId keyspace);

  // Whether every moving slot is filled here, and was sent to all of its next replicas.
  bool HasStreamed() const;
  bool HoldsStrayData() const;
  void AddTo(KeyspaceStatus& status) const;

 private:
  enum Kind : uint8_t { kMove, kRepair, kPeriodic, kKinds };  // in the order of priority
  struct Pair {
    SlotId slot{};
    NodeId peer{};
    bool has_failed = false;  // before
  };
  struct Pass {
    std::deque<Pair> queued{};
    std::vector<Pair> failed{};
  };
  struct Keyspace {
    std::array<Pass, kKinds> passes{};
    std::vector<SlotId> moving{};          // that this node is a current or a next replica of
    std::map<SlotId, size_t> to_stream{};  // the transfers that a moving slot still needs
    std::map<SlotId, size_t> strays{};     // the same, before the slot may be erased
    std::vector<SlotId> to_erase{};
    int64_t next_round_ms = 0;
    RepairProgress repair{};
  };
  struct Running {
    KeyspaceId keyspace{};
    Kind kind = kMove;
    Pair pair{};
    std::unique_ptr<Transfer> transfer{};
  };

  void PlanMove(const KeyspaceLayout& layout, Keyspace& keyspace);
  std::deque<Pair> AllPairs(KeyspaceId keyspace) const;
  void GroupByPeer(std::deque<Pair>& pairs) const;
  void StartRound(int64_t now);
  void QueueRetries(int64_t now);
  void StartTransfers();
  bool StepTransfers();
  void Conclude(Keyspace& keyspace, Kind kind, Pair pair, bool succeeded);
  bool EraseSome();
  bool WaitsForRefill(KeyspaceId id, Kind kind, SlotId slot) const;
  placement::SlotSet UnmovedSlots(KeyspaceId id) const;
  placement::SlotSet UnfilledSlots(KeyspaceId id) const;
  bool HasUntriedWork() const;
  bool IsStalled() const;

  Context& context_;
  std::map<KeyspaceId, Keyspace> keyspaces_;
  std::list<Running> running_;
  std::vector<KeyspaceId> to_drop_;
  bool has_queued_ = false;  // perhaps
  bool has_erasable_ = false;
  bool has_untried_work_ = true;  // as of the last tick
  uint64_t erased_at_ = 0;        // the journal sequence number of the last erasure
  int64_t progress_at_ms_ = 0;    // when a move was last planned, or a transfer of it succeeded
  int64_t last_tick_ms_ = 0;
  int64_t next_retry_ms_ = 0;
  int64_t next_batch_ms_ = 0;
  int64_t periodic_budget_ = 0;  // transfers that may start before the next tick
  int64_t byte_budget_ = 0;      // ClusterPolicy::move_bytes_per_second
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_SYNCHRONIZER_H_
