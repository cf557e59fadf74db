// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/write_router.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/eventual/put_retries.h"
#include "kvnode/state/codec.h"
#include "kvnode/state/read.h"

namespace metaring::eventual {
namespace {

constexpr const char* kDamagedEverywhere =
    "the key's record has a wrong checksum on every replica that could take the put; restore "
    "any missing nodes, or delete the key first";

bool Lists(const std::vector<NodeId>& nodes, NodeId node) {
  return std::ranges::find(nodes, node) != nodes.end();
}

ForwardRequest ToForward(const WriteRequest& write, quorum::Stamp default_stamp_max) {
  return {.keyspace = write.target.keyspace,
          .level = static_cast<uint8_t>(*write.target.level),
          .key = write.key,
          .is_delete = !write.value,
          .value = write.value.value_or(""),
          .codec = static_cast<uint8_t>(write.codec),
          .stamp_min = write.order.stamp_min,
          .stamp_max = write.order.stamp_max.value_or(default_stamp_max),
          .replay = write.order.replay,
          .context = write.order.context};
}

WriteRequest FromForward(ForwardRequest& request) {
  WriteRequest write{
      .target = {request.keyspace, static_cast<placement::Consistency>(request.level)},
      .key = std::move(request.key),
      .codec = static_cast<state::Codec>(request.codec),
      .order = {request.stamp_min, request.stamp_max, request.replay, std::move(request.context)}};
  if (!request.is_delete) write.value = std::move(request.value);
  return write;
}

ForwardReply ToForwardReply(Result<state::Written> written) {
  if (!written) {
    return {.error_code = static_cast<uint8_t>(written.error().code),
            .error_message = written.error().message,
            .error_ask = written.error().ask};
  }
  return {.stamp = written->stamp,
          .existed = written->existed,
          .context = std::move(written->context),
          .actor = written->dot ? written->dot->actor : 0};
}

Result<state::Written> FromForwardReply(ForwardReply& reply) {
  if (reply.error_code != 0) {
    const auto code = std::min(static_cast<ErrorCode>(reply.error_code), ErrorCode::kInternal);
    return Fail(Error{code, std::move(reply.error_message), std::move(reply.error_ask)});
  }
  state::Written written{reply.stamp, reply.existed, std::move(reply.context), std::nullopt};
  if (reply.actor != 0) written.dot = state::Dot{reply.actor, reply.stamp};
  return written;
}

}  // namespace

Result<Scope> WriteRouter::Validate(WriteRequest& write) const {
  ASSIGN_OR_RETURN(const KeyspaceLayout* keyspace, context_.FindKeyspace(write.target.keyspace));
  RETURN_IF_ERROR(state::ValidateKey(write.key));
  if (write.value) RETURN_IF_ERROR(state::ValidateEncoded(write.codec, *write.value));
  if (!write.order.context.empty() && !keyspace->HasSiblings()) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("keyspace \"{}\" resolves conflicts by lww and takes no context",
                            keyspace->info.name));
  }
  write.target.level = write.target.level.value_or(keyspace->info.options.consistency);
  return context_.layout->ScopeOf(*keyspace, write.key);
}

void WriteRouter::Write(WriteRequest write, Done<state::Written> done) {
  const Result<Scope> scope = Validate(write);
  if (!scope) return done(Fail(scope.error()));
  if (!write.value && write.order.context.empty() &&
      context_.layout->Find(scope->keyspace)->HasSiblings()) {
    return DeleteWhatIsRead(write, done);
  }
  Route({std::move(write), std::move(done)});
}

void WriteRouter::DeleteWhatIsRead(const WriteRequest& write, const Done<state::Written>& done) {
  const auto on_read = [this, write, done](Result<std::vector<ReadResult>> read) {
    if (!read) return done(Fail(read.error()));
    const quorum::Record& record = read->front().record;
    if (write.order.replay && context_.IsFuture(record.stamp())) {
      return done(Fail(UnsafeRetry("its key has a stamp in the future")));
    }
    // A retry spares the values that were written since its first attempt.
    const auto is_later = [&write](const quorum::Version& version) {
      return write.order.replay && version.stamp > write.order.stamp_min;
    };
    const auto later = static_cast<size_t>(std::ranges::count_if(record.versions, is_later));
    WriteRequest with_context = write;
    with_context.order.context = quorum::EncodeContext(write.target.keyspace, write.key,
                                                       quorum::ContextWithout(record, 0, later));
    Route({std::move(with_context), [done, existed = record.HasValue() || read->front().is_damaged](
                                        Result<state::Written> written) {
             if (written) written->existed = existed;
             done(std::move(written));
           }});
  };
  reads_.GetRemains(*context_.layout->Find(write.target.keyspace), *write.target.level, write.key,
                    on_read);
}

bool WriteRouter::IsRetriedLwwPut(const WriteRequest& write) const {
  const Layout& layout = *context_.layout;
  const KeyspaceId keyspace = write.target.keyspace;
  return write.value && write.order.replay && !layout.Find(keyspace)->HasSiblings() &&
         !IsImport(layout, keyspace, write.order);
}

bool WriteRouter::MayCoordinate(NodeId node, Scope scope, const WriteRequest& write) const {
  const SlotReplicas& sets = *context_.layout->Find(scope);
  if (IsRetriedLwwPut(write)) {
    return sets.IsCurrent(node) &&
           (node != context_.self || context_.replicas.Of(scope).IsIntact());
  }
  const bool adds_sibling = write.value && context_.layout->Find(scope.keyspace)->HasSiblings();
  return adds_sibling ? sets.IsCurrent(node) : sets.Contains(node);
}

bool WriteRouter::WouldHideDamage(Scope scope, const WriteRequest& write) {
  const bool adds_sibling = write.value && context_.layout->Find(scope.keyspace)->HasSiblings();
  if (!adds_sibling && !IsRetriedLwwPut(write)) return false;
  Replica& replica = context_.replicas.Of(scope);
  if (!context_.replicas.LoadOrDiscard(replica, write.key).was_damaged) return false;
  context_.FillIfComplete(replica);  // the only replica has nobody to wait for
  return true;
}

void WriteRouter::Route(Routed routed) {
  const WriteRequest& write = routed.write;
  const auto keyspace = context_.FindKeyspace(write.target.keyspace);
  if (!keyspace) return routed.done(Fail(keyspace.error()));
  const Scope scope = context_.layout->ScopeOf(**keyspace, write.key);
  const SlotReplicas& sets = *context_.layout->Find(scope);
  if (MayCoordinate(context_.self, scope, write) && !Lists(routed.full, context_.self)) {
    const bool has_space = writes_.HasSpaceFor(write);
    if (has_space && !WouldHideDamage(scope, write)) return Coordinate(scope, std::move(routed));
    (has_space ? routed.damaged : routed.full).push_back(context_.self);
  }
  Votes refusals;
  for (const NodeId node : routed.full) refusals.Note(node, Verdict::kNoSpace);
  const auto tally = refusals.Count(context_, *write.target.level, quorum::Access::kWrite, sets);
  const bool is_unmet = tally.outcome == quorum::Tally::Outcome::kUnmet;
  const auto may_coordinate = [&](NodeId node) {
    return MayCoordinate(node, scope, write) && refusals.Awaits(context_, node) &&
           !Lists(routed.misdirected, node) && !Lists(routed.damaged, node);
  };
  auto next = std::ranges::find_if(sets.all, [&](NodeId node) {
    return may_coordinate(node) && !context_.host.IsSuspect(node);
  });
  if (next == sets.all.end()) next = std::ranges::find_if(sets.all, may_coordinate);
  if (!is_unmet && next != sets.all.end()) return Forward(*next, std::move(routed));
  if (is_unmet && !routed.full.empty())
    return routed.done(Fail(OutOfSpace(**keyspace, routed.full)));
  if (is_unmet) {
    return routed.done(Fail(refusals.Explain(context_, *write.target.level, tally, false)));
  }
  if (!routed.damaged.empty() && routed.misdirected.empty())
    return routed.done(Fail(ErrorCode::kCorrupt, kDamagedEverywhere));
  if (routed.misdirected.empty() && !routed.full.empty())
    return routed.done(Fail(OutOfSpace(**keyspace, routed.full)));
  if (IsRetriedLwwPut(write)) {
    return routed.done(
        Fail(ErrorCode::kUnavailable,
             "a retried put needs a replica that is neither new nor being refilled, "
             "and none has taken it; try again, and run `kvctl doctor` if this lasts"));
  }
  if (routed.misdirected.empty()) {
    return routed.done(Fail(ErrorCode::kUnavailable,
                            "the key is moving, and a sibling put needs one of its old replicas; "
                            "none is reachable, and nothing was written; start one, or give them "
                            "up with `kvctl cluster recover --lost`"));
  }
  routed.done(Fail(ErrorCode::kUnavailable,
                   "the nodes disagree about the replicas of the key, because the cluster map is "
                   "changing; try again"));
}

void WriteRouter::Coordinate(Scope scope, Routed routed) {
  WriteRequest& write = routed.write;
  const bool has_siblings = context_.layout->Find(scope.keyspace)->HasSiblings();
  if (!has_siblings && clocks_.NeedsProbes(*context_.layout->Find(scope))) {
    return StartAfterProbes(scope, std::move(routed));
  }
  if (!write.order.replay || !write.value || !has_siblings) {
    return writes_.Start(scope, std::move(write), std::move(routed.done));
  }
  if (const auto dot = FindLocalPut(context_, recent_, scope, write)) {
    return writes_.Repeat(scope, std::move(write), *dot, std::move(routed.done));
  }
  ++waiting_;
  const auto retry = std::make_shared<Routed>(std::move(routed));
  LocatePut(context_, recent_, scope, retry->write,
            [this, scope, retry](const Result<std::optional<NodeId>>& node) {
              --waiting_;
              if (!node) return retry->done(Fail(node.error()));
              retry->is_located = node->has_value();
              if (retry->is_located) return Forward(**node, std::move(*retry));
              Resume(scope, std::move(*retry));
            });
}

void WriteRouter::StartAfterProbes(Scope scope, Routed routed) {
  const bool at_one = routed.write.target.level == placement::Consistency::kOne;
  const Options& options = context_.options;
  ++waiting_;
  clocks_.AwaitProbes(*context_.layout->Find(scope),
                      at_one ? 2 * options.resend_ms : context_.RequestTimeoutMillis(),
                      [this, scope, held = std::make_shared<Routed>(std::move(routed))] {
                        --waiting_;
                        Resume(scope, std::move(*held));
                      });
}

void WriteRouter::Resume(Scope scope, Routed routed) {
  if (!context_.layout->IsReplica(scope, context_.self) ||
      !MayCoordinate(context_.self, scope, routed.write)) {
    return Route(std::move(routed));
  }
  writes_.Start(scope, std::move(routed.write), std::move(routed.done));
}

void WriteRouter::Forward(NodeId node, Routed routed) {
  const WriteRequest& write = routed.write;
  const Options& options = context_.options;
  // Large clusters do not extend it, because the client's retry can go to another replica.
  const int64_t timeout_ms =
      Context::Allowing(options.request_timeout_ms + kRetryMillis,
                        2 * (write.key.size() + (write.value ? write.value->size() : 0)));
  const auto stamp_max =
      context_.Wall() + static_cast<uint64_t>(timeout_ms + options.skew_max_ms) * 1'000;
  ForwardRequest request = ToForward(write, stamp_max);
  ++waiting_;
  context_.exchange.Call<ForwardReply>(
      node, std::move(request), 0, timeout_ms,
      [this, node, sent = std::make_shared<Routed>(std::move(routed))](ForwardReply* reply) {
        --waiting_;
        OnForwardReply(node, std::move(*sent), reply);
      });
}

void WriteRouter::OnForwardReply(NodeId node, Routed routed, ForwardReply* reply) {
  if (reply == nullptr) {
    Error error{ErrorCode::kUnknownOutcome,
                fmt::format("node {} did not answer, and may have applied the write; retry it or "
                            "read the key",
                            node.value())};
    error.retry_settles = true;
    return routed.done(Fail(std::move(error)));
  }
  if (reply->misdirected || reply->error_code == static_cast<uint8_t>(ErrorCode::kNoSpace)) {
    if (routed.is_located) return routed.done(Fail(UnsafeRetry("its key has moved")));
    (reply->misdirected ? routed.misdirected : routed.full).push_back(node);
    return Route(std::move(routed));
  }
  // A coordinator reports damage only before it has applied the write.
  if (reply->error_code == static_cast<uint8_t>(ErrorCode::kCorrupt)) {
    if (routed.is_located) return routed.done(Fail(UnsafeRetry("its record is damaged")));
    routed.damaged.push_back(node);
    return Route(std::move(routed));
  }
  if (reply->error_code == 0) context_.stamps.Observe(reply->stamp, context_.Wall());
  routed.done(FromForwardReply(*reply));
}

void WriteRouter::Serve(Caller caller, ForwardRequest& request) {
  const bool has_level = request.level >= static_cast<uint8_t>(placement::Consistency::kOne) &&
                         request.level <= static_cast<uint8_t>(placement::Consistency::kAll);
  WriteRequest write = FromForward(request);
  const Result<Scope> scope = Validate(write);
  if (!has_level || !scope || !MayCoordinate(context_.self, *scope, write)) {
    return context_.exchange.Reply(caller, ForwardReply{.misdirected = true}, 0);
  }
  if (WouldHideDamage(*scope, write)) {
    return context_.exchange.Reply(
        caller, ToForwardReply(Fail(ErrorCode::kCorrupt, kDamagedEverywhere)), 0);
  }
  Coordinate(*scope, {std::move(write), [this, caller](Result<state::Written> written) {
                        context_.exchange.Reply(caller, ToForwardReply(std::move(written)), 0);
                      }});
}

}  // namespace metaring::eventual
