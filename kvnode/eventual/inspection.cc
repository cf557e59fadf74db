// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/inspection.h"

#include <memory>
#include <utility>

#include "kvnode/state/read.h"

namespace metaring::eventual {
namespace {

constexpr int64_t kInspectTimeoutMillis = 2'000;

struct Inspection {
  std::vector<ReplicaVersion> versions{};
  size_t awaited = 0;
  Done<std::vector<ReplicaVersion>> done{};
};

void Fill(ReplicaVersion& version, InspectReply& reply) {
  version.answered = true;
  version.filling = reply.filling;
  version.damaged = reply.damaged;
  version.stamp = reply.stamp;
  version.values = reply.values;
  version.digest = reply.digest;
  version.hints_for = std::move(reply.hints_for);
}

}  // namespace

void InspectKey(Context& context, KeyspaceId keyspace, const Bytes& key,
                Done<std::vector<ReplicaVersion>> done) {
  const auto layout = context.FindKeyspace(keyspace);
  if (!layout) return done(Fail(layout.error()));
  if (const Status valid = state::ValidateKey(key); !valid) return done(Fail(valid.error()));
  const Scope scope = context.layout->ScopeOf(**layout, key);
  const SlotReplicas& sets = *context.layout->Find(scope);
  if (sets.all.empty()) return done(std::vector<ReplicaVersion>());
  const auto inspection =
      std::make_shared<Inspection>(Inspection{{}, sets.all.size(), std::move(done)});
  for (const NodeId node : sets.all) {
    const size_t index = inspection->versions.size();
    inspection->versions.push_back({.node = node, .incoming = !sets.IsCurrent(node)});
    context.exchange.Call<InspectReply>(node, InspectRequest{scope, key}, 0, kInspectTimeoutMillis,
                                        [inspection, index](InspectReply* reply) {
                                          if (reply != nullptr)
                                            Fill(inspection->versions[index], *reply);
                                          if (--inspection->awaited == 0)
                                            inspection->done(std::move(inspection->versions));
                                        });
  }
}

void Serve(Context& context, Hints& hints, Caller caller, const InspectRequest& request) {
  InspectReply reply;
  if (context.layout->IsReplica(request.scope, context.self)) {
    const Replica& replica = context.replicas.Of(request.scope);
    const std::optional<StoredRecord> stored = context.replicas.Load(replica, request.key);
    reply.filling = !replica.filled;
    reply.damaged = !stored;
    if (stored) {
      reply.stamp = stored->record.stamp();
      reply.digest = stored->digest;
      if (stored->record.HasValue()) {
        reply.values = static_cast<uint32_t>(stored->record.versions.size());
      }
    }
    for (const NodeId peer : context.layout->Find(request.scope)->all) {
      if (hints.Has(peer, request.scope, request.key)) reply.hints_for.push_back(peer);
    }
  }
  context.exchange.Reply(caller, std::move(reply), 0);
}

}  // namespace metaring::eventual
