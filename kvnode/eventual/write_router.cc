// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/write_router.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/state/codec.h"
#include "kvnode/state/read.h"

namespace metaring::eventual {
namespace {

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
  Route(std::move(write), std::move(done), 0);
}

void WriteRouter::DeleteWhatIsRead(const WriteRequest& write, const Done<state::Written>& done) {
  const auto on_read = [this, write, done](Result<std::vector<ReadResult>> read) {
    if (!read) return done(Fail(read.error()));
    const quorum::Record& record = read->front().record;
    // A retry spares the values that were written since its first attempt.
    const auto is_later = [&write](const quorum::Version& version) {
      return write.order.replay && version.stamp > write.order.stamp_min;
    };
    const auto later = static_cast<size_t>(std::ranges::count_if(record.versions, is_later));
    WriteRequest with_context = write;
    with_context.order.context = quorum::EncodeContext(write.target.keyspace, write.key,
                                                       quorum::ContextWithout(record, 0, later));
    Route(
        std::move(with_context),
        [done, existed = record.HasValue()](Result<state::Written> written) {
          if (written) written->existed = existed;
          done(std::move(written));
        },
        0);
  };
  reads_.Get(*context_.layout->Find(write.target.keyspace), *write.target.level, {write.key},
             on_read);
}

void WriteRouter::Route(WriteRequest write, Done<state::Written> done, size_t attempt) {
  const auto keyspace = context_.FindKeyspace(write.target.keyspace);
  if (!keyspace) return done(Fail(keyspace.error()));
  const Scope scope = context_.layout->ScopeOf(**keyspace, write.key);
  const SlotReplicas& sets = *context_.layout->Find(scope);
  if (sets.Contains(context_.self)) return writes_.Start(scope, std::move(write), std::move(done));

  const Votes none;
  const auto tally = none.Count(context_, *write.target.level, quorum::Access::kWrite, sets);
  if (tally.outcome == quorum::Tally::Outcome::kUnmet) {
    return done(Fail(none.Explain(context_, *write.target.level, tally, false)));
  }
  std::vector<NodeId> reachable = sets.all;
  std::erase_if(reachable, [this](NodeId node) { return !context_.IsReachable(node); });
  if (attempt >= reachable.size()) {
    return done(Fail(ErrorCode::kUnavailable,
                     "the nodes disagree about the replicas of the key, because the cluster map "
                     "is changing; try again"));
  }
  const Options& options = context_.options;
  const int64_t timeout_ms =
      Context::Allowing(options.request_timeout_ms + kRetryMillis,
                        2 * (write.key.size() + (write.value ? write.value->size() : 0)));
  const auto stamp_max =
      context_.Wall() + static_cast<uint64_t>(timeout_ms + options.skew_max_ms) * 1'000;
  const uint64_t id = ++next_id_;
  const NodeId node = reachable[attempt];
  context_.exchange.Call<ForwardReply>(
      node, ToForward(write, stamp_max), 0, timeout_ms,
      [this, id, node](ForwardReply* reply) { OnForwardReply(id, node, reply); });
  forwarded_[id] = {std::move(write), std::move(done), attempt};
}

void WriteRouter::OnForwardReply(uint64_t id, NodeId node, ForwardReply* reply) {
  Forwarded forwarded = std::move(forwarded_.extract(id).mapped());
  if (reply == nullptr) {
    Error error{ErrorCode::kUnknownOutcome,
                fmt::format("node {} did not answer, and may have applied the write; retry it or "
                            "read the key",
                            node.value())};
    error.retry_settles = true;
    return forwarded.done(Fail(std::move(error)));
  }
  if (reply->misdirected) {
    return Route(std::move(forwarded.write), std::move(forwarded.done), forwarded.attempt + 1);
  }
  if (reply->error_code == 0) context_.stamps.Observe(reply->stamp, context_.Wall());
  forwarded.done(FromForwardReply(*reply));
}

void WriteRouter::Serve(Caller caller, ForwardRequest& request) {
  const bool has_level = request.level >= static_cast<uint8_t>(placement::Consistency::kOne) &&
                         request.level <= static_cast<uint8_t>(placement::Consistency::kAll);
  WriteRequest write = FromForward(request);
  const Result<Scope> scope = Validate(write);
  if (!has_level || !scope || !context_.layout->IsReplica(*scope, context_.self)) {
    return context_.exchange.Reply(caller, ForwardReply{.misdirected = true}, 0);
  }
  writes_.Start(*scope, std::move(write), [this, caller](Result<state::Written> written) {
    context_.exchange.Reply(caller, ToForwardReply(std::move(written)), 0);
  });
}

}  // namespace metaring::eventual
