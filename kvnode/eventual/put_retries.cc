// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/put_retries.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

namespace metaring::eventual {
namespace {

struct Search {
  size_t awaited = 0;
  std::string doubt{};                 // why the put must not be applied; empty: no reason so far
  Done<std::optional<NodeId>> done{};  // null once it is answered
};

// Whether the record already lacks everything that a write with this context replaces.
bool HasApplied(const quorum::Record& record, const quorum::VersionVector& seen) {
  const auto is_known = [&](const auto& dot) { return record.seen.Covers(dot.first, dot.second); };
  const auto is_replaced = [&](const quorum::Version& each) {
    return seen.Covers(each.actor, each.stamp);
  };
  return std::ranges::all_of(seen.entries(), is_known) &&
         std::ranges::none_of(record.versions, is_replaced);
}

void NoteReply(Search& search, NodeId node, const RecallReply* reply) {
  if (reply == nullptr) {
    search.doubt = fmt::format("node {} did not answer", node.value());
  } else if (reply->applied) {
    std::exchange(search.done, nullptr)(std::optional(node));
  } else if (!reply->never_applied) {
    search.doubt = fmt::format("node {} cannot tell whether it was applied", node.value());
  }
}

}  // namespace

Error UnsafeRetry(std::string_view why) {
  return {ErrorCode::kUnknownOutcome,
          fmt::format("the write may have been applied, and cannot be repeated safely because {}; "
                      "read the key to find out",
                      why)};
}

std::optional<state::Dot> FindLocalPut(Context& context, const RecentPuts& recent, Scope scope,
                                       const WriteRequest& write) {
  if (const auto dot = recent.DotOf(PutIdOf(write))) return dot;
  const auto stored = context.replicas.Load(context.replicas.Of(scope), write.key);
  const auto seen = quorum::DecodeContext(scope.keyspace, write.key, write.order.context);
  if (!stored || !seen || !HasApplied(stored->record, *seen)) return std::nullopt;
  for (const quorum::Version& each : stored->record.versions) {
    if (each.stamp >= write.order.stamp_min && each.codec == static_cast<uint8_t>(write.codec) &&
        each.value == write.value) {
      return state::Dot{each.actor, each.stamp};
    }
  }
  return std::nullopt;
}

void LocatePut(Context& context, RecentPuts& recent, Scope scope, const WriteRequest& write,
               Done<std::optional<NodeId>> done) {
  const std::vector<NodeId>& replicas = context.layout->Find(scope)->all;
  if (!recent.IsRetryable(write.order)) {
    return done(Fail(UnsafeRetry("its first attempt is too old")));
  }
  if (replicas.size() > 1 && context.layout->map().version < placement::kClusterVersion3) {
    return done(Fail(UnsafeRetry("asking the other replicas needs `kvctl cluster upgrade`")));
  }
  const RecallRequest request{context.HeadOf(scope), write.key, PutIdOf(write),
                              write.order.stamp_min};
  const auto search = std::make_shared<Search>(Search{replicas.size(), {}, std::move(done)});
  if (!context.layout->map().eventual.strays) {
    if (!context.no_strays_since) {
      search->doubt = "not every node has confirmed yet that it holds no old copy of its key";
    }
  } else if (context.layout->MayHaveStrays(scope)) {
    search->doubt = "a former replica of its key has not handed over its data yet";
  }
  const RecallReply own = recent.Recall(request);
  const auto on_reply = [&context, &recent, search, put = request.put, epoch = request.head.epoch,
                         fences = recent.FencesOf(request.put)](NodeId node,
                                                                const RecallReply* reply) {
    if (search->done) NoteReply(*search, node, reply);
    if (!search->done || --search->awaited > 0) return;
    if (recent.FencesOf(put) != fences) search->doubt = "another attempt is in progress";
    if (context.layout->epoch() != epoch) search->doubt = "its key is moving to other nodes";
    if (!search->doubt.empty()) return search->done(Fail(UnsafeRetry(search->doubt)));
    search->done(std::optional<NodeId>());
  };
  for (const NodeId node : replicas) {
    if (node == context.self) continue;
    context.exchange.Call<RecallReply>(
        node, request, 0, context.RequestTimeoutMillis(),
        [on_reply, node](const RecallReply* reply) { on_reply(node, reply); });
  }
  on_reply(context.self, &own);
}

}  // namespace metaring::eventual
