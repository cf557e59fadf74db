// SPDX-License-Identifier: Apache-2.0
//
// LeftoverSweep cleans up after clients and coordinators that are gone, in the slots that this node
// leads. It settles cross-slot transactions that no request has met, ends unused checkpoints and
// drops unused staged values. It visits a few slots at a time, and those that keep a checkpoint
// from being created.
#ifndef METARING_KVNODE_SERVER_REPLICATED_LEFTOVERS_H_
#define METARING_KVNODE_SERVER_REPLICATED_LEFTOVERS_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "kvnode/server/replicated/checkpoints.h"
#include "kvnode/server/replicated/transactions.h"

namespace metaring::server {

// One caller. Its tasks end before the pool does, and it outlives them.
class LeftoverSweep {
 public:
  // Since they were seen first. Who coordinates needs less, or others have come to know better.
  static constexpr int64_t kAgeMinNanos = 10'000'000'000;
  static constexpr size_t kSlotsAtATime = 256;

  // All outlive it.
  struct Parts {
    NodeId self;
    EngineQueue& loop;
    const store::Store& store;
    const cluster::CurrentMap& map;
    const Clock& clock;
    fiber::Pool& fibers;
    const SlotSteps& steps;
    Transactions& transactions;
    const Checkpoints& checkpoints;
  };
  explicit LeftoverSweep(const Parts& parts) : parts_(parts) {}

  // Looks at the next slots, and begins to settle what it finds that is older than that. False: it
  // does not look while the last finds are being settled.
  bool Look(int64_t age_min_nanos = kAgeMinNanos);

 private:
  struct Found {
    TransactionGround ground;
    SlotId slot;
    state::Leftover leftover;
    std::optional<state::CheckpointId> checkpoint = std::nullopt;  // or this is left
  };
  struct Visit {
    const placement::KeyspaceInfo* keyspace = nullptr;
    SlotId slot;
    bool is_blocked = false;
  };
  std::vector<Visit> NextVisits(const cluster::MapView& map);
  std::vector<Found> Find(int64_t age_min_nanos);

  void DropOldStaged(const store::View& view, const TransactionGround& ground, SlotId slot,
                     int64_t age_min_nanos);

  // Staged values that have stayed unused since a time.
  struct Unused {
    int64_t since_ns = 0;
    std::vector<uint64_t> ids = {};
  };
  using SeenAt = std::map<state::TxnId, int64_t>;

  const Parts parts_;
  uint64_t next_ = 0;  // of all slots of all keyspaces
  std::map<std::pair<TransactionGround, SlotId>, SeenAt> seen_;
  std::map<std::pair<TransactionGround, SlotId>, Unused> unused_;
  std::atomic<bool> settling_{false};
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_LEFTOVERS_H_
