// SPDX-License-Identifier: Apache-2.0
//
// Expirer proposes the commands that expire keys and trim history, for the slots that this node
// leads. Every replica watches its timers, so a new leader carries on within a second.
//
// It learns of timers from the engine (strong::DueTable). A pass over all slots finds the rest: at
// once after a start or a change of a keyspace's history settings, and slowly all the time, for
// replicas that a snapshot has filled. A slot without timers costs one look-up in that pass.
#ifndef METARING_KVNODE_SERVER_REPLICATED_EXPIRER_H_
#define METARING_KVNODE_SERVER_REPLICATED_EXPIRER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/server/replicated/transactions.h"

namespace metaring::server {

// Thread-safe, but Tend has one caller. Its tasks end before the pool does, and it outlives them.
class Expirer {
 public:
  // All outlive it.
  struct Parts {
    EngineQueue& loop;
    const store::Store& store;
    const cluster::CurrentMap& map;
    const GroupReads& reads;
    const SlotSteps& steps;
    const Transactions& transactions;
    fiber::Pool& fibers;
    const Clock& clock;
  };
  explicit Expirer(const Parts& parts) : parts_(parts) {}

  // Starts the work that is due. Call it several times a second.
  void Tend();

  // For a request that has met keys past their deadline: expires those of `keys` that are, wherever
  // they are led. It waits for leases and prepared transactions. Errors: kBusy, kUnavailable.
  using KeysBySlot = std::map<SlotId, std::vector<Bytes>>;
  Status ExpireNow(const placement::KeyspaceInfo& keyspace, const TransactionGround& ground,
                   const state::WriteTerms& terms, const KeysBySlot& keys) const;

 private:
  static constexpr size_t kRunningMax = 256;    // scopes with commands in flight
  static constexpr int64_t kRetryMillis = 500;  // also how often a follower looks at due timers
  // Scopes that a pass looks at in each Tend.
  static constexpr size_t kUrgentScopes = 1024;
  static constexpr size_t kRoutineScopes = 16;

  void ContinuePass(const cluster::MapView& map, std::vector<state::Scope>& scopes);
  void Look(const store::View& view, const cluster::MapView& map, state::Scope scope,
            int64_t now_ms);
  Status Work(const placement::KeyspaceInfo& keyspace, const TransactionGround& ground, SlotId slot,
              const state::WriteTerms& terms) const;
  bool Leads(const TransactionGround& ground, SlotId slot) const;

  const Parts parts_;

  std::map<KeyspaceId, uint32_t> epochs_;  // of the history settings, as of the last Tend
  int64_t map_epoch_ = -1;
  std::deque<KeyspaceId> urgent_;  // keyspaces to pass over now
  uint32_t urgent_slot_ = 0;       // of the first of them
  uint64_t routine_ = 0;           // counts through all slots of all keyspaces

  Mutex mutex_;
  std::set<std::pair<KeyspaceId, SlotId>> running_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_EXPIRER_H_
