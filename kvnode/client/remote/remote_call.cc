// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/remote_call.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/clock.h"
#include "kvnode/client/wire/wire_eventual.h"

namespace metaring::client {
namespace {

// What an error of a channel means for an attempt: rpc/channel.h.
Failure FailureOf(const Error& error) {
  Failure failure{error};
  switch (error.code) {
    case ErrorCode::kBusy:
    case ErrorCode::kInvalidArgument:  // the node could not read it
      break;
    case ErrorCode::kUnknownOutcome:
    case ErrorCode::kInternal:  // the node has lost it on the way
      failure.maybe_done = true;
      break;
    case ErrorCode::kTooBig:
    case ErrorCode::kDeadlineExceeded:
    case ErrorCode::kCancelled:
      failure.maybe_done = !error.message.ends_with("before it was sent");
      break;
    default:  // no connection, a greeting that was refused, a method that is not known there
      failure.elsewhere = true;
  }
  return failure;
}

// These are of the call: its caller has given it up, or its answer is over the client's limit.
bool IsOfTheCall(ErrorCode code) {
  return code == ErrorCode::kCancelled || code == ErrorCode::kTooBig;
}

// There was no answer, and that tells against the node.
bool IsSilence(const Failure& failure) {
  if (failure.said || IsOfTheCall(failure.error.code)) return false;
  return failure.elsewhere || failure.maybe_done;
}

// Another plan may bring the answer of a read.
bool MayBeElsewhere(const Failure& failure) {
  return failure.error.code == ErrorCode::kUnavailable ||
         (failure.maybe_done && failure.error.code == ErrorCode::kUnknownOutcome);
}

}  // namespace

std::vector<size_t> RemoteCall::AwaitedNodes() {
  const MutexLock lock(mutex_);
  if (in_flight_.channel == nullptr) return {};
  return {in_flight_.node};
}

bool RemoteCall::may_be_done() {
  const MutexLock lock(mutex_);
  return retry_.may_be_done();
}

Error RemoteCall::Final(Error error) {
  const MutexLock lock(mutex_);
  return retry_.Final(std::move(error));
}

Error RemoteCall::OutOfTime(TimePoint now) {
  const MutexLock lock(mutex_);
  return retry_.OutOfTime({ErrorCode::kDeadlineExceeded, "the request timed out"}, now);
}

void RemoteCall::Attempt(TimePoint now) {
  if (now >= nodes_.EndOf(deadline_)) return Deliver(Fail(OutOfTime(now)));
  const bool leaves_others = route_.router != nullptr && repeatable_ != Repeatable::kIfNotBegun;
  const TimePoint end = nodes_.AttemptEndOf(deadline_, now, leaves_others);
  Bytes frame = Encode(std::chrono::ceil<std::chrono::milliseconds>(end - now));
  Error why{ErrorCode::kCancelled, "cancelled"};
  {
    const MutexLock lock(mutex_);
    const bool may_send = retry_.MaySend(std::chrono::nanoseconds(SystemClock().MonotonicNanos()));
    if (!cancelled_ && may_send) in_flight_ = PickChannel();
    if (in_flight_.channel != nullptr) {
      retry_.Begin(now);
      attempt_is_short_ = end < nodes_.EndOf(deadline_);
      self_ = shared_from_this();
      // Once: on a slow line a large request may keep the question for a sign of life back.
      const bool goes_elsewhere =
          leaves_others && attempt_is_short_ && !timed_out_ && nodes_.size() > 1;
      // The reply waits for the mutex until this is noted.
      call_id_ = in_flight_.channel->CallEncoded(
          method(), std::move(frame), end,
          [this](const Result<ByteView>& reply) { AttemptEnded(reply); },
          goes_elsewhere ? rpc::Waits::kWhileHeard : rpc::Waits::kUntilDeadline);
      return;
    }
    if (!cancelled_) why = {ErrorCode::kUnavailable, "the client is closed"};
    if (!may_send) why = {ErrorCode::kDeadlineExceeded, "it is too old to retry"};
    why = retry_.Final(std::move(why));
  }
  Deliver(Fail(std::move(why)));
}

// --- where ---------------------------------------------------------------------------------------

NodeSet::Pick RemoteCall::PickChannel() {
  if (asked_) {
    NodeSet::Pick pick = nodes_.PickChannel(*std::exchange(asked_, std::nullopt));
    pick.first_choice = false;  // of the last node, not of the route
    return pick;
  }
  if (route_.node && retry_.attempts() == 0) return nodes_.PickChannel(*route_.node);
  // Who has no place to look at goes from node to node in the order of all.
  if (!route_.place) return nodes_.PickChannel();
  const Router::Order order = route_.router->OrderOf(*route_.place, route_.any_replica);
  return nodes_.PickChannel({order.leader, order.then, tried_});
}

// The node that is to be asked instead, if it is worth asking.
std::optional<size_t> RemoteCall::AskedBy(const Failure& failure) {
  if (failure.error.ask.empty() || IsLevelUnmet(failure.error)) return std::nullopt;
  const std::optional<size_t> asked = nodes_.Ask(failure.error.ask);
  if (!asked || *asked == failure.node || nodes_.IsDown(*asked)) return std::nullopt;
  return asked;
}

void RemoteCall::NoteNode(const Failure& failure, std::optional<size_t> asked) {
  if (IsSilence(failure)) {
    nodes_.NoteDown(failure.node);
    if (route_.router != nullptr) route_.router->NoteDown();
    return;
  }
  if (failure.said) nodes_.NoteUp(failure.node);
  if (failure.said && failure.maybe_done) nodes_.Avoid(failure.node);
  if (!failure.elsewhere) return;
  if (route_.router != nullptr) route_.router->NoteElsewhere(route_.place, failure.node, asked);
  // That it does not lead one slot does not tell against it elsewhere.
  if (!route_.place && !asked) nodes_.Avoid(failure.node);
}

// How many nodes may know: those of the list, and one that has seen it change.
std::optional<size_t> RemoteCall::Round() {
  if (!route_.place) return std::nullopt;
  return std::min<size_t>(nodes_.size(), route_.place->replicas + 1);
}

// --- the end of an attempt -----------------------------------------------------------------------

void RemoteCall::AttemptEnded(const Result<ByteView>& reply) {
  std::shared_ptr<RemoteCall> self;
  NodeSet::Pick pick;
  {
    const MutexLock lock(mutex_);
    self = std::exchange(self_, nullptr);
    pick = std::exchange(in_flight_, {});
  }
  std::optional<Failure> failure = reply ? TakeReply(*reply) : FailureOf(reply.error());
  if (!failure) {
    nodes_.NoteAnswer(pick.node);
    const bool learned = !pick.first_choice && route_.place && !route_.any_replica;
    if (learned) route_.router->NoteLeads(*route_.place, pick.node);
    return Deliver({});
  }
  failure->node = pick.node;
  if (failure->error.code == ErrorCode::kDeadlineExceeded) NoteAttemptTimedOut(*failure);
  const std::optional<size_t> asked = AskedBy(*failure);
  failure->redirected = asked.has_value();
  NoteNode(*failure, asked);
  if (route_.once && MayBeElsewhere(*failure)) {
    failure->error.code = ErrorCode::kUnavailable;
    return Deliver(Fail(std::move(failure->error)));
  }
  GoOnAfter(*failure, asked, self);
}

void RemoteCall::GoOnAfter(const Failure& failure, std::optional<size_t> asked,
                           const std::shared_ptr<RemoteCall>& self) {
  const std::optional<size_t> round = Round();
  Retry::Verdict verdict;
  {
    const MutexLock lock(mutex_);
    verdict = nodes_.Judge(retry_, failure, round);
    if (verdict.again && cancelled_) {
      verdict = {false, {}, retry_.Final({ErrorCode::kCancelled, "cancelled"})};
    }
    tried_.push_back(failure.node);
    if (verdict.again && verdict.wait.count() > 0) {
      tried_.clear();
      delay_ = nodes_.StartDelay(verdict.wait, [self] { self->WaitEnded(); });
      return;
    }
    asked_ = asked;
  }
  if (!verdict.again) return Deliver(Fail(std::move(verdict.error)));
  Attempt(std::chrono::steady_clock::now());
}

// The time was over for this attempt; perhaps not for the call.
void RemoteCall::NoteAttemptTimedOut(Failure& failure) {
  {
    const MutexLock lock(mutex_);
    if (!attempt_is_short_) return;
    timed_out_ = true;
  }
  if (std::chrono::steady_clock::now() >= nodes_.EndOf(deadline_)) return;
  failure.silent = failure.maybe_done;
  failure.error.code = failure.maybe_done ? ErrorCode::kUnknownOutcome : ErrorCode::kUnavailable;
}

void RemoteCall::WaitEnded() {
  {
    const MutexLock lock(mutex_);
    delay_.reset();
  }
  Attempt(std::chrono::steady_clock::now());
}

void RemoteCall::Cancel() {
  NodeSet::Pick pick;
  rpc::CallId call_id = 0;
  std::shared_ptr<rpc::Delay> delay;
  {
    const MutexLock lock(mutex_);
    cancelled_ = true;
    pick = in_flight_;
    call_id = call_id_;
    delay = delay_;
  }
  if (pick.channel != nullptr) pick.channel->Cancel(call_id);
  if (delay != nullptr) delay->Cut();
}

}  // namespace metaring::client
