// SPDX-License-Identifier: Apache-2.0
//
// SwapQueue makes clients take turns at a compare-and-swap of one key.
//
// A client that has just won knows the new version, while a loser must read it first, so the same
// client could win for ever. Once a client has lost several times in a row, the others therefore
// wait for its next attempt. Cross-slot swaps of a key also run one at a time: only one can win,
// and they would abort each other over the locks in their other slots. While swaps are slow, a
// client that has to wait gets its place at once, so turns follow the order of arrival.
//
// The queue is in the leader's memory and only delays requests. The log decides every outcome.
#ifndef METARING_KVNODE_SERVER_REPLICATED_SWAP_QUEUE_H_
#define METARING_KVNODE_SERVER_REPLICATED_SWAP_QUEUE_H_

#include <cstdint>
#include <optional>
#include <unordered_map>
#include <vector>

#include "kvnode/base/clock.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/state/command.h"

namespace metaring::server {

// A transaction whose first compare is the version of a key that it puts or deletes. One that
// writes nothing counts too: the file service swaps keys outside the transaction's home, and waits
// for its turn with such a probe.
struct Swap {
  uint64_t key_hash = 0;
  uint64_t version = 0;
  uint64_t client = 0;        // requests without an id count as one client
  bool is_exclusive = false;  // it will lock keys in other slots
  bool is_probe = false;
  int64_t entered_at_ns = 0;  // set by SwapQueue::Enter
};
std::optional<Swap> SwapOf(KeyspaceId keyspace, const state::Transaction& transaction);

// Thread-safe. Waits as a fiber or a thread does.
class SwapQueue {
 public:
  static constexpr int kLossesForPriority = 4;
  // While the swaps of a key are slow, this limit grows with them, up to tenfold.
  static constexpr int64_t kWaitNanosMax = 1'000'000'000;

  explicit SwapQueue(const Clock& clock) : clock_(clock) {}

  // Waits for the swap's turn, but no longer than kWaitNanosMax. Leave must follow.
  void Enter(Swap& swap);
  // An exclusive swap will take no locks after all, so the next one may enter.
  void Share(Swap& swap);
  // `has_lost`: the compare of the version failed.
  void Leave(const Swap& swap, bool has_lost);
  // How long Enter would wait now, unless another swap leaves.
  int64_t DelayNanos(const Swap& swap) const;
  // Forgets the losers that have not come back.
  void Sweep();

 private:
  struct Loser {
    uint64_t client = 0;
    uint64_t version = 0;  // of its last loss
    int losses = 0;
    int64_t lost_at_ns = 0;
    int64_t pause_ns = 0;  // between a loss and its next attempt
    int64_t has_priority_until_ns = 0;
  };
  struct Contest {
    size_t swaps = 0;                       // waiting or running
    size_t exclusive = 0;                   // running
    std::vector<Loser> losers;              // in the order of their first loss or wait
    std::optional<fiber::CondVar> changed;  // once a swap has waited
    int64_t swap_ns = 0;                    // moving average of the time from Enter to Leave
    int64_t reserved_until_ns = 0;          // for the client whose probe has succeeded

    int64_t WaitNanosMax() const;
    bool IsSlow() const { return WaitNanosMax() > kWaitNanosMax; }
    bool IsOver(int64_t now_ns) const;
    bool IsRepeatOfLoss(const Swap& swap) const;
  };

  int64_t DelayNanos(const Contest& contest, const Swap& swap) const;
  Loser* FindOrAddLoser(Contest& contest, uint64_t client) REQUIRES(mutex_);  // null: too many
  void GivePlace(Contest& contest, const Swap& swap, int64_t until_ns) REQUIRES(mutex_);
  void NoteLoss(Contest& contest, const Swap& swap) REQUIRES(mutex_);

  const Clock& clock_;
  mutable Mutex mutex_;
  std::unordered_map<uint64_t, Contest> contests_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_SWAP_QUEUE_H_
