// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/retry.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/client/wire/wire_eventual.h"

namespace metaring::client {

void Retry::NoteNode(const Failure& failure) {
  const ErrorCode code = failure.error.code;
  if (failure.elsewhere && code != ErrorCode::kUnavailable && code != ErrorCode::kBusy) {
    wrong_nodes_.insert(failure.node);
  } else {
    wrong_nodes_.erase(failure.node);
    // That the time is over says nothing of the node.
    if (code != ErrorCode::kDeadlineExceeded && !failure.silent) down_ = failure.error;
  }
}

bool Retry::MayRepeat(const Failure& failure, size_t nodes) const {
  switch (failure.error.code) {
    case ErrorCode::kUnavailable:
    case ErrorCode::kBusy:
      return true;
    case ErrorCode::kUnknownOutcome:
      // A node's own is final: it has forgotten the outcome.
      return failure.maybe_done && repeatable_ != Repeatable::kIfNotBegun;
    default:
      return failure.elsewhere && wrong_nodes_.size() < nodes;
  }
}

std::chrono::nanoseconds Retry::WaitAfter(const Failure& failure, size_t round, Random& random) {
  const bool of_no_use = failure.elsewhere || failure.maybe_done;
  const bool at_once =
      failure.redirected ? ++redirects_ <= kRedirectsMax : of_no_use && ++this_round_ < round;
  if (at_once) return std::chrono::nanoseconds(0);
  this_round_ = 0;
  redirects_ = 0;
  backoff_ =
      std::clamp<std::chrono::nanoseconds>(backoff_ * 2, limits_.backoff_min, limits_.backoff_max);
  const auto half = static_cast<uint64_t>(backoff_.count() / 2);
  const auto wait = std::chrono::nanoseconds(half + random.Below(half + 1));
  // Those who got the same hint do not come back at the same moment.
  const std::chrono::nanoseconds hint = failure.retry_after;
  const auto spread = static_cast<uint64_t>(hint.count() / 4);
  return std::max(wait, hint + std::chrono::nanoseconds(random.Below(spread + 1)));
}

bool Retry::MaySend(std::chrono::nanoseconds uptime) {
  if (!maybe_done_since_) sent_uptime_ = uptime;
  return uptime - sent_uptime_ < kRetryWritesMax;
}

Retry::Verdict Retry::After(const Failure& failure, TimePoint now, size_t nodes, Random& random,
                            std::optional<size_t> round) {
  ++attempts_;
  NoteNode(failure);
  if (failure.maybe_done && repeatable_ != Repeatable::kAlways && !maybe_done_since_) {
    maybe_done_since_ = attempt_began_;
  }
  const bool not_sent_in_time =
      failure.error.code == ErrorCode::kDeadlineExceeded && !failure.maybe_done && !failure.said;
  if (not_sent_in_time) return {false, {}, OutOfTime(failure.error, now)};
  silent_ = failure.silent;
  if (IsLevelUnmet(failure.error)) unmet_ = failure.error;
  if (MayRepeat(failure, nodes)) {
    const std::chrono::nanoseconds wait = WaitAfter(failure, round.value_or(nodes), random);
    if (unmet_ && failure.elsewhere && wait.count() > 0) return {false, {}, Final(*unmet_)};
    const TimePoint end =
        maybe_done_since_ ? std::min(deadline_, *maybe_done_since_ + kRetryWritesMax) : deadline_;
    if (now + wait < end) return {true, wait, {}};
    Error error = failure.elsewhere && down_ ? *down_ : failure.error;
    if (silent_) error.code = ErrorCode::kDeadlineExceeded;
    return {false, {}, GivenUp(std::move(error), now)};
  }
  return {false, {}, Final(failure.error)};
}

Error Retry::OutOfTime(Error error, TimePoint now) const {
  return down_ && !silent_ ? GivenUp(*down_, now) : Final(std::move(error));
}

Error Retry::GivenUp(Error error, TimePoint now) const {
  const auto took = std::chrono::duration_cast<std::chrono::milliseconds>(now - began_);
  error.message += fmt::format(" (gave up after {} attempts in {} ms)", attempts_, took.count());
  return Final(std::move(error));
}

Error Retry::Final(Error error) const {
  if (IsLevelUnmet(error)) {
    if (repeatable_ == Repeatable::kAlways) return UnmetByRead(std::move(error));
    return maybe_done_since_ ? UnmetAfterAttempt(std::move(error)) : std::move(error);
  }
  // A read that got no answer has failed: there is no outcome to be unknown.
  if (repeatable_ == Repeatable::kAlways && error.code == ErrorCode::kUnknownOutcome) {
    error.code = ErrorCode::kUnavailable;
  }
  if (error.code == ErrorCode::kDeadlineExceeded && down_) {
    error.message += "; previous error: " + down_->message;
  }
  const bool wrong_anyway = error.code == ErrorCode::kInvalidArgument;
  if (!maybe_done_since_ || wrong_anyway) return error;
  if (error.code != ErrorCode::kUnknownOutcome) {
    error = {ErrorCode::kUnknownOutcome,
             fmt::format("the write may have been applied; last attempt: {} ({})", error.message,
                         ErrorCodeName(error.code))};
  }
  error.retry_settles = repeatable_ == Repeatable::kUnderOneId;
  return error;
}

}  // namespace metaring::client
