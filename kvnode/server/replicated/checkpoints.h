// SPDX-License-Identifier: Apache-2.0
//
// Checkpoints: makes one of a whole keyspace out of one in each of its slots (state/checkpoint.h).
//
//   1. every node lets new writes of the keyspace wait, and those that have begun come to an end
//   2. one is begun in each slot
//   3. each slot is asked whether it stood still since
//   4. the writes go on
//
// When all say yes there was an instant, after the last answer of 2 and before the first question
// of 3, at which the whole keyspace was what its checkpoints have. A transaction that was committed
// by then is in it everywhere: where it was not settled yet, it was found prepared, or its settling
// was a write. When one says no (a write had begun before and took long, a leader moved, a node was
// not heard of) all is dropped, the writes go on, and it is tried anew, with more time. Only 3
// decides; 1 is what makes it come out well.
//
// For a snapshot, the slots first recall their write leases, and step 3 also requires that there is
// none. So no mount had buffered changes at that instant.
//
// A client renews its checkpoint, and the nodes note that in memory. The leader of a slot ends a
// checkpoint there that has been idle for its limit, or whose client has lost its grant. A node
// whose store is full ends one that keeps overwritten or deleted records, to free their space.
// copy_budget.h ends one before it keeps more than the disk can take.
#ifndef METARING_KVNODE_SERVER_REPLICATED_CHECKPOINTS_H_
#define METARING_KVNODE_SERVER_REPLICATED_CHECKPOINTS_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/server/replicated/slot_steps.h"
#include "kvnode/server/replicated/transactions.h"

namespace metaring::server {

// When a checkpoint was last used, as far as this node has heard. Thread-safe.
class CheckpointUses {
 public:
  explicit CheckpointUses(const Clock& clock) : clock_(clock) {}

  void Note(state::CheckpointId id);
  // Since then; of one that it never heard of, from now on.
  std::chrono::nanoseconds IdleTime(state::CheckpointId id);
  // Whether either was called in the last minutes, as they are while a checkpoint exists.
  bool IsAnyRecent() const { return clock_.MonotonicNanos() < recent_until_ns_; }

  // Slots that did not stand still for a new checkpoint. An abandoned lock may be the cause.
  using BlockedSlots = std::set<std::pair<KeyspaceId, SlotId>>;
  void NoteBlocked(KeyspaceId keyspace, SlotId slot) {
    const MutexLock lock(mutex_);
    blocked_.emplace(keyspace, slot);
  }
  BlockedSlots TakeBlocked() {
    const MutexLock lock(mutex_);
    return std::exchange(blocked_, {});
  }

 private:
  // Over it those that were longest without use are forgotten, and count as new.
  static constexpr size_t kKnownMax = 1024;
  static constexpr int64_t kRecentNanos = 600'000'000'000;

  const Clock& clock_;
  std::atomic<int64_t> recent_until_ns_{0};
  Mutex mutex_;
  std::map<state::CheckpointId, int64_t> used_at_ns_ GUARDED_BY(mutex_);
  BlockedSlots blocked_ GUARDED_BY(mutex_);
};

// What one node's replicas hold of a checkpoint.
struct CheckpointSummary {
  state::Checkpoint checkpoint;  // of one of the slots
  std::chrono::nanoseconds idle{0};
};

cluster::SlotStep QuestionOf(const TransactionGround& ground, SlotId slot,
                             cluster::CheckpointStep::Ask ask, state::CheckpointId id = {});

// Whether a client may read a keyspace. Thread-safe.
using HasGrant = std::function<bool(std::string_view client, std::string_view keyspace)>;

// Thread-safe. Waits as a fiber or a thread does.
class Checkpoints {
 public:
  // All outlive it.
  struct Parts {
    const SlotSteps& steps;
    const cluster::CurrentMap& map;
    const store::Store& store;
    CheckpointUses& uses;
    uint64_t seed;       // random, of this life of the node
    HasGrant has_grant;  // empty: every client has
    const Clock& clock;
  };
  explicit Checkpoints(Parts parts) : parts_(std::move(parts)) {}

  // `slots`: all of the keyspace. kTooBig: it has as many as it may; kBusy: it never stood still.
  // The owner is not recorded before cluster version 3.
  Result<state::CheckpointId> Begin(const TransactionGround& ground,
                                    const std::vector<SlotId>& slots, std::chrono::seconds idle,
                                    state::CheckpointOwner owner);
  struct Cut {
    state::CheckpointId id;
    uint64_t mark_sum = 0;
  };
  // The checkpoint of a snapshot, which expires unless it is pinned (snapshots.h). kBusy also if a
  // mount has not flushed by the monotonic time `until_ns`.
  Result<Cut> BeginSnapshot(const TransactionGround& ground, const std::vector<SlotId>& slots,
                            bool has_leases, int64_t until_ns);
  // Somebody uses it. `slot`: any of the keyspace. kNotFound: it is over.
  Status Renew(const TransactionGround& ground, SlotId slot, state::CheckpointId id) const;
  // Slots whose leaders are not to be had end it by themselves, later.
  void End(const TransactionGround& ground, std::vector<SlotId> slots,
           state::CheckpointId id) const;

  // Those in this node's replicas of the slots, by id.
  Result<std::vector<CheckpointSummary>> List(KeyspaceId keyspace,
                                              const std::vector<SlotId>& slots) const;
  // Those of one slot that must be ended.
  std::vector<state::CheckpointId> FindLeft(const store::View& view,
                                            const placement::KeyspaceInfo& keyspace, SlotId slot,
                                            uint64_t ring_size) const;

  CheckpointUses::BlockedSlots TakeBlockedSlots() const { return parts_.uses.TakeBlocked(); }

  // Asks the leaders of all the slots, many at a time.
  using StepOf = std::function<cluster::SlotStep(SlotId slot)>;
  std::vector<Result<state::Applied>> InAll(const std::vector<SlotId>& slots,
                                            const StepOf& step_of) const;

 private:
  static constexpr int kAttemptsMax = 6;
  static constexpr int kEndRoundsMax = 1000;
  static constexpr std::chrono::milliseconds kHoldMin{250};
  static constexpr size_t kSlotsAtATime = 1024;
  // The idle limit without a grant. A node may learn of a new grant after its first checkpoint.
  static constexpr std::chrono::seconds kIdleWithoutGrant{3};

  using Ask = cluster::CheckpointStep::Ask;
  uint64_t NextRandom();
  std::chrono::milliseconds HoldFor(int attempt) const;
  // Steps 1 to 4. On error the checkpoint is ended.
  Result<Cut> Attempt(const TransactionGround& ground, const std::vector<SlotId>& slots,
                      const state::BeginCheckpoint& begin, int attempt, Ask check);
  Result<Cut> TryBegin(const TransactionGround& ground, const std::vector<SlotId>& slots,
                       const state::BeginCheckpoint& begin, Ask check) const;
  Status RecallWriteLeases(const TransactionGround& ground, const std::vector<SlotId>& slots,
                           state::CheckpointId id, int64_t until_ns) const;
  // Tells all nodes that it is used, and for how long writes are to wait. Waits for the answers of
  // those that can be reached, if it is any time.
  void TellAll(KeyspaceId keyspace, state::CheckpointId id, std::chrono::milliseconds hold) const;

  const Parts parts_;
  std::atomic<uint64_t> ids_{0};
  std::atomic<int64_t> cut_ns_{0};  // how long steps 2 and 3 took the last time
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_CHECKPOINTS_H_
