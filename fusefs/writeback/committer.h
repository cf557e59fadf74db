// SPDX-License-Identifier: Apache-2.0
//
// Committer: brings one batch at a time into the store, under its leases or by a replay. It repeats
// a transaction until its outcome is known, so a batch is never applied twice.
#ifndef METARING_FUSEFS_WRITEBACK_COMMITTER_H_
#define METARING_FUSEFS_WRITEBACK_COMMITTER_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <vector>

#include "fusefs/writeback/batch_queue.h"
#include "fusefs/writeback/staged_run.h"
#include "fusefs/writeback/store.h"
#include "kvnode/base/clock.h"

namespace metaring::fusefs::writeback {

// Asked before each replay, with the monotonic time of the oldest change. Returns a key that must
// exist when the replay commits, or an empty one. kIo: the changes must not be stored.
using ReplayGate = std::function<Result<Bytes>(int64_t since_ns)>;

// One caller, except for GiveUpAt. `store` and `clock` outlive it.
class Committer {
 public:
  struct Options {
    uint64_t client_id = 0;
    std::chrono::nanoseconds full_wait_max = {};  // while even the store's reserve is refused
    std::function<void()> found_full = {};
  };

  Committer(Store& store, const Clock& clock, Options options)
      : store_(store), clock_(clock), options_(std::move(options)) {}

  // After that monotonic time, nothing is repeated. Thread-safe.
  void GiveUpAt(int64_t at_ns) { give_up_ns_ = at_ns; }

  // False: a lease has ended or a guard has failed, and nothing was applied.
  Result<bool> Commit(const PendingBatch& batch);
  // Makes one attempt. False: nothing was applied, and the batches must be committed one by one.
  Result<bool> TryCommit(StagedRun run);
  // Returns the indexes of the steps that conflict with other clients' changes.
  Result<std::vector<size_t>> Replay(const PendingBatch& batch, const ReplayGate& gate);

 private:
  Result<bool> Send(client::Transaction transaction, const std::vector<lease::LeasePtr>& fences);
  Result<bool> SendOnce(client::Transaction& transaction,
                        const std::vector<lease::LeasePtr>& fences);
  void SetRequestId(client::Transaction& transaction);
  Result<bool> AskForOutcome(const client::Transaction& sent);
  Result<std::vector<size_t>> ReplaySteps(const PendingBatch& batch, std::span<const Step> steps,
                                          const ReplayGate& gate);
  Result<std::optional<std::vector<size_t>>> TryReplay(const PendingBatch& batch,
                                                       std::span<const Step> steps,
                                                       const ReplayGate& gate);
  // False if the error is final, or it is time to give up.
  bool AwaitRetry(const Error& error, int attempt);

  Store& store_;
  const Clock& clock_;
  const Options options_;
  std::atomic<int64_t> give_up_ns_{INT64_MAX};
  uint64_t last_request_ = 0;
};

}  // namespace metaring::fusefs::writeback

#endif  // METARING_FUSEFS_WRITEBACK_COMMITTER_H_
