// SPDX-License-Identifier: Apache-2.0
#include "fusefs/writeback/committer.h"

#include <algorithm>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/append_ids.h"
#include "fusefs/ops/retry.h"
#include "fusefs/writeback/replay.h"
#include "fusefs/writeback/replay_quotas.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::writeback {
namespace {

bool IsWithinLimits(const client::Transaction& transaction) {
  size_t bytes = 16 << 10;  // for the fence
  for (const client::Compare& compare : transaction.compares) bytes += compare.key.size();
  for (const client::Op& op : transaction.then_ops) bytes += op.key.size() + op.value.size();
  return bytes < state::kTransactionBytesMax &&
         transaction.then_ops.size() + transaction.compares.size() < state::kTransactionItemsMax;
}

}  // namespace

bool Committer::AwaitRetry(const Error& error, int attempt) {
  constexpr std::chrono::milliseconds kDelayMin{5};
  constexpr int kDoublingsMax = 6;
  const bool may_pass = store_.has_leases() && IsTransient(error.code);
  if (!may_pass && error.code != ErrorCode::kNoSpace) return false;
  if (clock_.MonotonicNanos() >= give_up_ns_ || fiber::Cancelled()) return false;
  LogDebug("writeback", "repeating a batch: {}", error.message);
  fiber::SleepFor(kDelayMin * (1 << std::min(attempt, kDoublingsMax)));
  return true;
}

// The query also keeps an attempt that is still in flight from being applied.
Result<bool> Committer::AskForOutcome(const client::Transaction& sent) {
  for (int attempt = 0;; ++attempt) {
    const auto outcome = store_.Commit(OutcomeQuery(sent), {});
    if (outcome) return outcome->succeeded;
    if (AwaitRetry(outcome.error(), attempt)) continue;
    return Fail(outcome.error().code,
                outcome.error().message + "; the cluster may have stored some of them");
  }
}

void Committer::SetRequestId(client::Transaction& transaction) {
  if (!store_.has_leases()) return;
  ++last_request_;
  transaction.request_id = client::RequestId{options_.client_id, last_request_, last_request_};
}

// All attempts have one request id, so at most one is applied.
Result<bool> Committer::SendOnce(client::Transaction& transaction,
                                 const std::vector<lease::LeasePtr>& fences) {
  SetRequestId(transaction);
  bool is_in_doubt = false;
  for (int attempt = 0;; ++attempt) {
    const Result<client::TransactReply> reply = store_.Commit(transaction, fences);
    if (reply) return reply->succeeded;
    const ErrorCode code = reply.error().code;
    is_in_doubt = is_in_doubt || code == ErrorCode::kUnknownOutcome;
    if (code != ErrorCode::kNoSpace && AwaitRetry(reply.error(), attempt)) continue;
    if (is_in_doubt && store_.has_leases()) {
      ASSIGN_OR_RETURN(const bool was_applied, AskForOutcome(transaction));
      if (was_applied) return true;
    }
    if (code == ErrorCode::kStale) return false;
    return Fail(reply.error());
  }
}

// The changes were acknowledged under a grant of space, so they may use the store's reserve.
Result<bool> Committer::Send(client::Transaction transaction,
                             const std::vector<lease::LeasePtr>& fences) {
  int64_t full_until_ns = INT64_MAX;
  for (int attempt = 0;; ++attempt) {
    Result<bool> applied = SendOnce(transaction, fences);
    if (applied || applied.error().code != ErrorCode::kNoSpace) return applied;
    options_.found_full();
    if (IsPlanted(Plant::kGrantIgnored)) return applied;
    if (!std::exchange(transaction.frees_space, true)) continue;
    const int64_t now_ns = clock_.MonotonicNanos();
    full_until_ns = std::min(full_until_ns, now_ns + options_.full_wait_max.count());
    if (now_ns >= full_until_ns || !AwaitRetry(applied.error(), attempt)) return applied;
  }
}

Result<bool> Committer::Commit(const PendingBatch& batch) {
  return Send(batch.ToTransaction(), batch.fences);
}

Result<bool> Committer::TryCommit(StagedRun run) {
  SetRequestId(run.transaction);
  const Result<client::TransactReply> reply = store_.Commit(run.transaction, run.fences);
  if (reply) return reply->succeeded;
  if (reply.error().code != ErrorCode::kUnknownOutcome) return false;
  return AskForOutcome(run.transaction);
}

// Nothing: another client has changed a record since it was read.
Result<std::optional<std::vector<size_t>>> Committer::TryReplay(const PendingBatch& batch,
                                                                std::span<const Step> steps,
                                                                const ReplayGate& gate) {
  ASSIGN_OR_RETURN(Bytes fence_key, gate(batch.opened_ns));
  ASSIGN_OR_RETURN(writeback::Replay replay, PlanReplay(steps, store_.direct()));
  client::Transaction& transaction = replay.transaction;
  if (transaction.then_ops.empty()) return std::move(replay.rejected);
  RETURN_IF_ERROR(RetagReplay(transaction, store_.direct()));
  if (steps.size() > 1 && !IsWithinLimits(transaction))
    return Fail(ErrorCode::kTooBig, "the replay is too large");
  transaction.frees_space = batch.frees_space;
  // The query for an outcome needs a compare. The volume's record always exists.
  if (fence_key.empty() && transaction.compares.empty()) fence_key = keys::Volume();
  if (!fence_key.empty()) transaction.compares.emplace_back().key = std::move(fence_key);
  ASSIGN_OR_RETURN(const bool applied, Send(std::move(transaction), {}));
  if (!applied) return kLost;
  return std::move(replay.rejected);
}

Result<std::vector<size_t>> Committer::Replay(const PendingBatch& batch, const ReplayGate& gate) {
  if (IsPlanted(Plant::kLateBatchDiscarded)) return Fail(ErrorCode::kIo, "the lease has expired");
  std::vector<size_t> all_rejected;
  size_t count = batch.steps.size();
  for (size_t done = 0; done < batch.steps.size();) {
    count = std::min(count, batch.steps.size() - done);
    const auto rejected = ReplaySteps(batch, std::span(batch.steps).subspan(done, count), gate);
    // New quota tags can take a full batch past the limits of a transaction.
    if (!rejected && rejected.error().code == ErrorCode::kTooBig && count > 1) {
      count = (count + 1) / 2;
      continue;
    }
    RETURN_IF_ERROR(rejected);
    for (const size_t index : *rejected) all_rejected.push_back(done + index);
    done += count;
  }
  return all_rejected;
}

Result<std::vector<size_t>> Committer::ReplaySteps(const PendingBatch& batch,
                                                   std::span<const Step> steps,
                                                   const ReplayGate& gate) {
  for (int attempt = 0;; ++attempt) {
    auto rejected = TryReplay(batch, steps, gate);
    if (rejected && *rejected) return std::move(**rejected);
    const Error error = rejected ? Error{ErrorCode::kConflict, "other clients keep changing them"}
                                 : rejected.error();
    if (error.code == ErrorCode::kNoSpace || !AwaitRetry(error, attempt)) return Fail(error);
  }
}

}  // namespace metaring::fusefs::writeback
