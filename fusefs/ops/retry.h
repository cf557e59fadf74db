// SPDX-License-Identifier: Apache-2.0
//
// The loop around an operation: read, decide, one transaction; and again when it lost.
//
// A loser has cost a log write and was as late as the others that lost with it, so after the first
// few attempts each waits for a random while, which grows: else the thread that wakes last would
// lose every time. All waits of one operation together stay below six seconds.
#ifndef METARING_FUSEFS_OPS_RETRY_H_
#define METARING_FUSEFS_OPS_RETRY_H_

#include <optional>
#include <string>

#include "fusefs/ops/ops.h"

namespace metaring::fusefs {

// An attempt that lost against another writer; the operation starts again.
inline constexpr std::nullopt_t kLost = std::nullopt;

// The cluster did not answer, or was busy. Any other failure would only repeat.
inline bool IsTransient(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kDeadlineExceeded ||
         code == ErrorCode::kUnknownOutcome || code == ErrorCode::kBusy ||
         code == ErrorCode::kConflict;
}

// With stale reads, the replicas of two slots can contradict each other for a moment. So many
// attempts wait about 0.3 seconds for that to pass.
inline constexpr int kLagAttemptsMax = 17;

// Waits before the attempt after `losses` (at least 1).
void BackOff(int losses);

// `attempt` returns Result<std::optional<Reply>>: a reply, an error, or kLost.
template <typename Reply, typename Attempt>
Result<Reply> Retry(const char* operation, Attempt&& attempt) {
  for (int losses = 0; losses < kAttemptsMax; ++losses) {
    if (losses > 0) BackOff(losses);
    Result<std::optional<Reply>> outcome = attempt();
    if (!outcome) return Fail(std::move(outcome).error());
    if (*outcome) return std::move(**outcome);
  }
  return Fail(ErrorCode::kConflict,
              std::string(operation) + ": too many conflicts with other writers; try again");
}

// Whether what came of a guess is so, whatever else is: it was made, it was no guess, or nobody
// knows whether it was made.
template <typename Reply>
bool IsFinal(const RecentRecords::Guess& guess, const Result<std::optional<Reply>>& outcome) {
  if (!outcome) {
    const ErrorCode code = outcome.error().code;
    return !guess.guessed() || code == ErrorCode::kUnknownOutcome ||
           code == ErrorCode::kCancelled || code == ErrorCode::kDeadlineExceeded;
  }
  return *outcome && (guess.committed() || !guess.guessed());
}

// The same for a change whose transaction compares the versions of all records by which it decides:
// tried first with those that are remembered. `attempt` takes the context to use.
template <typename Reply, typename Attempt>
Result<Reply> Change(const Context& ctx, const char* operation, Attempt&& attempt) {
  if (ctx.recent != nullptr) {
    RecentRecords::Guess guess(*ctx.recent);
    const Context quick = ctx.By(guess);
    Result<std::optional<Reply>> outcome = attempt(quick);
    if (IsFinal(guess, outcome)) {
      if (!outcome) return Fail(std::move(outcome).error());
      return std::move(**outcome);
    }
  }
  return Retry<Reply>(operation, [&] { return attempt(ctx); });
}

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_RETRY_H_
