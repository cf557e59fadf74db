// SPDX-License-Identifier: Apache-2.0
//
// The client's side of staged values (kvnode/state/staging.h). It sends the marked values of a
// transaction with several requests in flight, and then the transaction with their ids.
#ifndef METARING_KVNODE_CLIENT_STAGING_H_
#define METARING_KVNODE_CLIENT_STAGING_H_

#include <chrono>
#include <functional>
#include <memory>

#include "kvnode/base/mutex.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/kv.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/state/staging.h"

namespace metaring::client {

// Gets the id of the request's first value. Called once, on any thread.
using StageDone = std::function<void(Result<uint64_t>)>;
// Starts a request. The result cancels it, and may be null.
using StageCall =
    std::function<std::shared_ptr<fiber::Cancellable>(state::StageRequest, const StageDone&)>;
using CommitCall = std::function<Result<TransactReply>(const Transaction&)>;

// Allows as many staged bytes as the last large transaction moved in a second. On a slow link,
// staging would delay lease renewals, and the values would expire before their commit. Thread-safe.
class StagingPace {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  // For every transaction, staged or not.
  void Note(const Transaction& transaction, const Result<TransactReply>& reply, TimePoint began,
            TimePoint now);
  StagingLimits LimitsAt(TimePoint now) const;

 private:
  mutable Mutex mutex_;
  size_t bytes_per_second_ GUARDED_BY(mutex_) = 0;
  TimePoint measured_at_ GUARDED_BY(mutex_);
  TimePoint paused_until_ GUARDED_BY(mutex_);  // after a staged transaction has failed
};

// Whether an op has Op::may_stage.
bool WantsStaging(const Transaction& transaction);

// As Kv::Transact. If the transaction does not succeed, its values are dropped in the background.
// kConflict: the values expired before the commit.
Result<TransactReply> TransactStaged(const Transaction& transaction, const KeyspaceOptions& options,
                                     const StageCall& stage, const CommitCall& commit);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_STAGING_H_
