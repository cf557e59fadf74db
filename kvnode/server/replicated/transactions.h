// SPDX-License-Identifier: Apache-2.0
//
// Transactions: drives those over several slots (kvnode/txn decides) with the leaders of the slots,
// and clears the way of commands of one slot that met their locks. An answer is given when the
// decision is durable; what is left to settle then goes on by itself, on a fiber.
#ifndef METARING_KVNODE_SERVER_REPLICATED_TRANSACTIONS_H_
#define METARING_KVNODE_SERVER_REPLICATED_TRANSACTIONS_H_

#include <atomic>
#include <functional>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "kvnode/base/mutex.h"
#include "kvnode/server/replicated/slot_steps.h"
#include "kvnode/server/replicated/transaction_budget.h"
#include "kvnode/state/machine.h"
#include "kvnode/txn/coordinator.h"

namespace metaring::server {

// Where the slots of a transaction are.
struct TransactionGround {
  strong::ClassId replica_class;
  KeyspaceId keyspace;
  state::Scope In(SlotId slot) const { return {slot, keyspace}; }
  GroupId GroupOf(SlotId slot) const { return strong::GroupOf(replica_class, slot); }
  // NOLINTNEXTLINE(modernize-use-nullptr): clang-tidy 14 sees one in what the compiler makes.
  friend auto operator<=>(const TransactionGround&, const TransactionGround&) = default;
};

// What a transaction does in one slot.
struct TransactionPart {
  SlotId slot;
  state::Transaction part;       // without else_reads; the home's with the request id
  std::vector<uint32_t> places;  // of its compares, among all of the transaction
  std::optional<lease::Claim> claim = std::nullopt;  // if the keyspace can have leases
  LeaseProof proof = {};  // of the home, whose caller has passed the lease gate
};

// A command for the leader of the slot.
template <typename Body>
cluster::SlotStep CommandOf(const TransactionGround& ground, SlotId slot, int64_t log_time_nanos,
                            const Body& body) {
  cluster::SlotStep step;
  step.group = ground.GroupOf(slot);
  step.keyspace = ground.keyspace;
  step.command = state::EncodeCommand(ground.In(slot), log_time_nanos, body);
  return step;
}

// Thread-safe.
class Transactions {
 public:
  // All outlive it.
  struct Parts {
    const SlotSteps& steps;
    fiber::Pool& fibers;
    const Clock& clock;
    uint64_t seed;  // random, of this life of the node
  };
  explicit Transactions(const Parts& parts) : parts_(parts) {}

  // `parts` are at least two; the first is home, and led here. Waits. The reads of what has failed
  // are the caller's. kUnavailable, kBusy, kNoSpace: surely not done. kUnknownOutcome: leadership
  // of the home ended; a retry under the same request id tells. One that comes while the request is
  // still under way gets the answer of that: side by side they would be in each other's way.
  Result<state::TransactReply> Run(const TransactionGround& ground,
                                   std::vector<TransactionPart> parts);

  // `command` is of one slot, and `first` is what came of it. Clears what is in its way, and does
  // it again, until it is done. Waits.
  using CommandFunction = std::function<Result<state::Applied>()>;
  Result<state::Applied> Clear(const TransactionGround& ground, SlotId slot,
                               Result<state::Applied> first, const CommandFunction& command) const;

  // Settles what somebody has left behind, here in `slot`. False: not all of it could be. Waits.
  bool Finish(const TransactionGround& ground, SlotId slot, const state::Leftover& leftover);
  // It is settled everywhere. Its home forgets it with others, soon.
  void ForgetSoon(const TransactionGround& ground, SlotId home, state::TxnId id);
  // Lets homes forget what has come together.
  void FlushForgotten();

 private:
  class Attempts;
  static constexpr size_t kForgottenTogether = 64;

  // Where its outcome is kept, its client and its sequence.
  using RequestKey = std::tuple<TransactionGround, SlotId, uint64_t, uint64_t>;
  struct Repeated {
    fiber::Baton answered;
    Result<state::TransactReply> reply;
  };

  Result<state::TransactReply> Coordinate(const TransactionGround& ground,
                                          std::vector<TransactionPart> parts);
  void NoteStep(int64_t nanos);
  txn::ErrandLimits Limits() const;
  state::TxnId NewId(uint64_t born);
  cluster::SlotStep StepOf(const TransactionGround& ground, const txn::Message& message) const;
  void Forget(const TransactionGround& ground, SlotId home, std::vector<state::TxnId> ids) const;

  const Parts parts_;
  std::atomic<uint64_t> ids_{0};
  std::atomic<int64_t> step_nanos_{0};  // how long a logged step takes at present
  TransactionBudget budget_;
  Mutex mutex_;
  std::map<RequestKey, std::vector<Repeated*>> under_way_ GUARDED_BY(mutex_);
  std::map<std::pair<TransactionGround, SlotId>, std::vector<state::TxnId>> forgotten_
      GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_TRANSACTIONS_H_
