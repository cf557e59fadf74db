// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/writes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/eventual/lww_history.h"
#include "kvnode/eventual/put_retries.h"

namespace metaring::eventual {
namespace {

Status CheckContext(Context& context, const Replica& replica, const quorum::Record& record,
                    const quorum::VersionVector& seen) {
  if (context.IsFuture(seen.Highest()) &&
      seen.Highest() > std::max(record.stamp(), replica.purged)) {
    ++context.counters.stamps_refused;
    return Fail(ErrorCode::kInvalidArgument,
                "the context has a stamp that is too far ahead of this node's clock; synchronize "
                "the clocks and read the key again");
  }
  if (seen.Of(replica.actor) > std::max(record.seen.Of(replica.actor), replica.purged)) {
    return Fail(ErrorCode::kInvalidArgument,
                "the context names a write that was never made; read the key again and pass the "
                "context unchanged");
  }
  return {};
}

}  // namespace

bool IsImport(const Layout& layout, KeyspaceId keyspace, const state::WriteOrder& order) {
  return order.replay && layout.Find(keyspace)->accepts_imports &&
         (order.stamp_max == order.stamp_min || layout.map().version < placement::kClusterVersion3);
}

Result<quorum::Stamp> Writes::StampFor(const Replica& replica, const state::WriteOrder& order,
                                       quorum::Stamp above, bool has_siblings) {
  const quorum::Stamp wall = context_.Wall();
  const Options& options = context_.options;
  const quorum::Stamp successor = std::max(above, replica.purged) + 1;
  if (context_.IsFuture(order.stamp_min) && order.stamp_min > successor) {
    ++context_.counters.stamps_refused;
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("the write's stamp is {} ms ahead of this node's clock, and the limit "
                            "is {} ms; synchronize the clocks",
                            (order.stamp_min - wall) / 1'000, options.skew_max_ms));
  }
  const bool is_import = IsImport(*context_.layout, replica.scope.keyspace, order);
  if (is_import && order.stamp_min <= replica.purged) {
    return Fail(ErrorCode::kInvalidArgument,
                "the keyspace has purged deletes since its restore began, so the restore cannot "
                "be resumed; restore the backup under another name");
  }
  const bool is_retry = order.replay && !is_import;
  if (is_retry && (order.stamp_min <= replica.purged || !context_.IsRecent(order.stamp_min))) {
    return Fail(UnsafeRetry("its first attempt is too old"));
  }
  const bool is_ahead = context_.IsFuture(successor);
  if (is_retry && is_ahead && !has_siblings) {
    return Fail(UnsafeRetry("its key has a stamp in the future"));
  }
  const bool keeps_stamp = order.replay && !has_siblings && !IsPlanted(Plant::kRetryRestamped);
  const quorum::Stamp now = std::max(context_.stamps.Next(wall), order.stamp_min);
  const quorum::Stamp stamp = keeps_stamp ? order.stamp_min : std::max(now, successor);
  if (!order.replay && order.stamp_max && (is_ahead ? now : stamp) > *order.stamp_max) {
    return Fail(ErrorCode::kConflict,
                "the write was delayed past its stamp_max and was not applied; send it again");
  }
  context_.stamps.Observe(stamp, wall);
  return stamp;
}

Result<state::Written> Writes::Apply(const Replica& replica, WriteRequest& write,
                                     quorum::Record& record) {
  const KeyspaceId keyspace = replica.scope.keyspace;
  const bool has_siblings = context_.layout->Find(keyspace)->HasSiblings();
  ASSIGN_OR_RETURN(const quorum::VersionVector seen,
                   quorum::DecodeContext(keyspace, write.key, write.order.context));
  RETURN_IF_ERROR(CheckContext(context_, replica, record, seen));
  state::Written written{.existed = record.HasValue()};
  ASSIGN_OR_RETURN(written.stamp, StampFor(replica, write.order,
                                           std::max(record.stamp(), seen.Highest()), has_siblings));
  quorum::Version version{.stamp = written.stamp,
                          .actor = has_siblings ? replica.actor : context_.self.value(),
                          .deleted = !write.value};
  if (write.value) {
    version.codec = static_cast<uint8_t>(write.codec);
    version.value = *std::move(write.value);
  }
  if (!has_siblings) {
    const HistoryPolicy& policy = context_.layout->Find(keyspace)->info.options.history;
    quorum::Record update = UpdateOf(record, std::move(version), policy, context_.Wall());
    quorum::Merge(record, std::move(update));
    return written;
  }
  const size_t others = version.deleted ? 0 : 1;  // the new version is the first
  const bool is_restored = context_.layout->Find(keyspace)->info.options.filled_from != 0;
  RETURN_IF_ERROR(
      quorum::ApplyWithContext(record, seen, std::move(version),
                               is_restored ? quorum::kRestoredSiblingsMax : quorum::kSiblingsMax));
  written.dot = state::Dot{replica.actor, written.stamp};
  written.context = quorum::EncodeContext(
      keyspace, write.key, quorum::ContextWithout(record, others, record.versions.size()));
  return written;
}

bool Writes::HasSpaceFor(const WriteRequest& write) {
  return write.value ? !context_.journal.IsFull() : !context_.journal.IsStalled();
}

Status Writes::CheckLevel(Scope scope, placement::Consistency level) const {
  const Votes none;
  const quorum::Tally tally =
      none.Count(context_, level, quorum::Access::kWrite, *context_.layout->Find(scope));
  if (tally.outcome != quorum::Tally::Outcome::kUnmet) return {};
  return Fail(none.Explain(context_, level, tally, false));
}

quorum::Tally::Outcome Writes::JudgeOrder(const Request& request, const Votes& votes) const {
  using enum quorum::Tally::Outcome;
  const bool is_ahead = !request.written.dot && context_.IsFuture(request.written.stamp);
  if (!is_ahead && !votes.HasUnordered()) return kMet;
  const SlotReplicas& sets = *context_.layout->Find(request.scope);
  const auto count = [&](const Votes& some, placement::Consistency level) {
    return some.Count(context_, level, quorum::Access::kWrite, sets).outcome;
  };
  const auto by_all =
      context_.MayHaveStrays(request.scope) ? kUnmet : count(votes, placement::Consistency::kAll);
  const auto by_level = is_ahead ? kUnmet : count(votes.OnlyOrdered(), request.level);
  if (by_all == kMet || by_level == kMet) return kMet;
  return by_all == kUnmet && by_level == kUnmet ? kUnmet : kWaiting;
}

Status Writes::CheckOrder(const Request& request) const {
  Votes own;
  if (witness_.Doubts(request.scope)) own.NoteUnordered(context_.self);
  if (JudgeOrder(request, own) != quorum::Tally::Outcome::kUnmet) return {};
  return Fail(Unordered(request, false));
}

Error Writes::Unordered(const Request& request, bool maybe_applied) const {
  constexpr auto kAll = placement::Consistency::kAll;
  const quorum::Tally tally = request.votes.Count(context_, kAll, quorum::Access::kWrite,
                                                  *context_.layout->Find(request.scope));
  Error error = context_.host.LevelUnmet(kAll, tally.needed, tally.available, maybe_applied);
  // Without the counts a client retries, which outlasts the handover by a former replica.
  if (tally.outcome != quorum::Tally::Outcome::kUnmet) error.ask.clear();
  error.message = fmt::format(
      "a wrong clock may have left a stamp in the future on this key, so every node with a copy "
      "must confirm the write, and not all can; {}; synchronize the clocks, restore or remove any "
      "missing nodes, and write again",
      maybe_applied ? "the write may have been applied" : "nothing was written");
  return error;
}

void Writes::Start(Scope scope, WriteRequest write, Done<state::Written> done) {
  const KeyspaceLayout& keyspace = *context_.layout->Find(scope.keyspace);
  const placement::Consistency level = *write.target.level;
  if (const Status met = CheckLevel(scope, level); !met) return done(Fail(met.error()));
  const SlotReplicas& sets = *context_.layout->Find(scope);
  Status in_step = clocks_.Check(sets);
  if (in_step && !keyspace.HasSiblings()) in_step = clocks_.Confirm(sets, level);
  if (!in_step) return done(Fail(in_step.error()));
  if (!HasSpaceFor(write)) return done(Fail(OutOfSpace(keyspace, {context_.self})));
  std::optional<PutId> put;
  if (keyspace.HasSiblings() && write.value && recent_.IsRetryable(write.order)) {
    put = PutIdOf(write);
    if (!write.order.replay && recent_.IsFenced(*put, write.order)) {
      return done(
          Fail(ErrorCode::kConflict, "the write was delayed and not applied; send it again"));
    }
  }
  Replica& replica = context_.replicas.Of(scope);
  const StoredRecord old = context_.replicas.LoadOrDiscard(replica, write.key);
  context_.FillIfComplete(replica);  // the only replica has nobody to wait for
  quorum::Record record = old.record;
  Result<state::Written> written = Apply(replica, write, record);
  if (!written) return done(std::move(written));
  written->existed = written->existed || old.was_damaged;
  Request request{scope, std::move(write.key), level, std::move(*written), std::move(done)};
  if (const Status ordered = CheckOrder(request); !ordered) {
    return request.done(Fail(ordered.error()));
  }
  if (write.order.replay && !keyspace.HasSiblings() &&
      !IsImport(*context_.layout, scope.keyspace, write.order)) {
    constexpr quorum::Stamp kWaitMaxUs = 1'000'000;  // clients wait two seconds for a coordinator
    request.first_attempt_until =
        std::min(write.order.stamp_max.value_or(0), context_.Wall() + kWaitMaxUs);
  }
  context_.replicas.Replace(replica, request.key, old, record);
  if (put) recent_.NoteApplied(*put, request.written.dot.value());
  Replicate(std::move(request), record);
}

void Writes::Repeat(Scope scope, WriteRequest write, state::Dot dot, Done<state::Written> done) {
  const placement::Consistency level = *write.target.level;
  if (const Status met = CheckLevel(scope, level); !met) return done(Fail(met.error()));
  const auto stored = context_.replicas.Load(context_.replicas.Of(scope), write.key);
  if (!stored || !stored->record.seen.Covers(dot.actor, dot.counter)) {
    return done(Fail(UnsafeRetry("its coordinator no longer has the record")));
  }
  quorum::VersionVector seen = stored->record.seen;
  for (const quorum::Version& each : stored->record.versions) {
    if (state::Dot{each.actor, each.stamp} != dot) seen.Lower(each.actor, each.stamp - 1);
  }
  state::Written written{.stamp = dot.counter,
                         .context = quorum::EncodeContext(scope.keyspace, write.key, seen),
                         .dot = dot};
  Replicate({scope, std::move(write.key), level, std::move(written), std::move(done)},
            stored->record);
}

void Writes::Replicate(Request request, const quorum::Record& record) {
  const Scope scope = request.scope;
  const SlotReplicas& sets = *context_.layout->Find(scope);
  request.timer = Timer(context_, request.key.size() + record.ValueBytes());
  ++unanswered_;
  const uint64_t id = ++next_id_;
  Request& started = requests_.emplace_hint(requests_.end(), id, std::move(request))->second;
  // A dot must be on disk here before it spreads: after a crash, this actor's next dot would cover
  // it without containing it. An lww record can travel while the local disk syncs.
  const bool wait_for_disk = started.written.dot.has_value();
  for (const NodeId node : sets.all) {
    if (node == context_.self) {
      Send(id, started, node, {}, false);
    } else if (context_.IsReachable(node)) {
      std::vector<KeyedRecord> records;
      records.push_back({started.key, ToReplicate(record, started.written.stamp)});
      Send(id, started, node, std::move(records), wait_for_disk);
    } else {
      hints_.Add(node, scope, started.key);
    }
  }
}

void Writes::Send(uint64_t id, Request& request, NodeId node, std::vector<KeyedRecord> records,
                  bool wait_for_disk) {
  const auto on_reply = [this, id, node](const SlotReply* reply) {
    if (reply == nullptr) return;
    Request& answered = requests_.at(id);
    if (reply->is_unordered) answered.votes.NoteUnordered(node);
    answered.votes.Note(node, reply->verdict);
    if (!answered.votes.HasVoted(node)) answered.timer.Hurry(context_.NowMillis());
    Decide(id);
  };
  request.calls.push_back(
      context_.Push(node, request.scope, std::move(records), on_reply, wait_for_disk));
}

// The record is read again, because what was sent before may predate a purge.
void Writes::Resend(uint64_t id, Request& request) {
  const SlotReplicas& sets = *context_.layout->Find(request.scope);
  if (!sets.Contains(context_.self)) return;
  const auto stored = context_.replicas.Load(context_.replicas.Of(request.scope), request.key);
  if (!stored || stored->record.stamp() < request.written.stamp) return;
  for (const NodeId node : sets.all) {
    if (!request.votes.Awaits(context_, node)) continue;
    std::vector<KeyedRecord> records;
    if (node != context_.self) records.push_back({request.key, stored->record});
    Send(id, request, node, std::move(records), true);
  }
}

// A delayed first attempt gets the current time as its stamp, so it would replace the writes that
// follow the retry's acknowledgement. A failover does not wait (docs/known-faults.md).
bool Writes::AwaitsFirstAttempt(const Request& request) const {
  if (request.first_attempt_until == 0 || context_.Wall() > request.first_attempt_until)
    return false;
  return std::ranges::all_of(context_.layout->Find(request.scope)->all, [this](NodeId node) {
    return node == context_.self || context_.IsReachable(node);
  });
}

void Writes::Decide(uint64_t id) {
  Request& request = requests_.at(id);
  const SlotReplicas& sets = *context_.layout->Find(request.scope);
  const bool expired = request.timer.HasExpired(context_.NowMillis());
  if (request.done) {
    const quorum::Tally tally =
        request.votes.Count(context_, request.level, quorum::Access::kWrite, sets);
    if (tally.outcome == quorum::Tally::Outcome::kMet) {
      const quorum::Tally::Outcome order = JudgeOrder(request, request.votes);
      const bool waits = order == quorum::Tally::Outcome::kWaiting || AwaitsFirstAttempt(request);
      if (waits && !expired) return;
      Answer(request, order == quorum::Tally::Outcome::kMet
                          ? Result<state::Written>(request.written)
                          : Fail(Unordered(request, true)));
    } else if (tally.outcome == quorum::Tally::Outcome::kUnmet || expired) {
      Answer(request, Fail(request.votes.Explain(context_, request.level, tally, true)));
    } else {
      return;
    }
  }
  const auto is_awaited = [&](NodeId node) { return request.votes.Awaits(context_, node); };
  if (expired || std::ranges::none_of(sets.all, is_awaited)) Finish(id);
}

void Writes::Answer(Request& request, Result<state::Written> result) {
  --unanswered_;
  request.timer.ExpireAt(context_.NowMillis() + 2 * context_.options.resend_ms);
  std::exchange(request.done, nullptr)(std::move(result));
}

void Writes::Finish(uint64_t id) {
  const auto entry = requests_.extract(id);
  const Request& request = entry.mapped();
  context_.exchange.Cancel(request.calls);
  if (!context_.layout->IsReplica(request.scope, context_.self)) return;
  for (const NodeId node : context_.layout->Find(request.scope)->all) {
    if (node != context_.self && !request.votes.HasAccepted(node)) {
      hints_.Add(node, request.scope, request.key);
    }
  }
}

void Writes::Tick() {
  recent_.Tick();
  const int64_t now = context_.NowMillis();
  for (auto entry = requests_.begin(); entry != requests_.end();) {
    auto& [id, request] = *entry++;
    if (request.done && request.timer.TakeResend(now)) Resend(id, request);
    Decide(id);
  }
}

void Writes::OnLayout(bool epoch_changed) {
  for (auto entry = requests_.begin(); entry != requests_.end();) {
    auto& [id, request] = *entry++;
    const auto keyspace = context_.FindKeyspace(request.scope.keyspace);
    if (keyspace && !epoch_changed) continue;
    if (!keyspace && request.done) Answer(request, Fail(keyspace.error()));
    if (request.done && !context_.layout->IsReplica(request.scope, context_.self)) {
      Error error{ErrorCode::kUnknownOutcome,
                  "the key moved to other nodes during the write, which may have been applied"};
      error.retry_settles = true;
      Answer(request, Fail(std::move(error)));
    }
    if (!request.done) {
      Finish(id);
      continue;
    }
    context_.exchange.Cancel(std::exchange(request.calls, {}));
    request.votes.Clear();
    Resend(id, request);
  }
}

}  // namespace metaring::eventual
