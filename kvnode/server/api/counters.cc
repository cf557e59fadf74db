// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/api/counters.h"

#include <algorithm>

namespace metaring::server {
namespace {

constexpr std::array<std::string_view, 3> kKindNames{"read", "write", "other"};

void Increase(std::atomic<uint64_t>& count, uint64_t by = 1) {
  count.fetch_add(by, std::memory_order_relaxed);
}

}  // namespace

Counters::Kind Counters::KindOf(Rpc rpc) {
  const std::optional<Access> grant = RowOf(rpc).grant;
  if (grant == Access::kRead) return kRead;
  return grant == Access::kWrite ? kWrite : kOther;
}

void Counters::Add(const EndedRequest& request) {
  const size_t shard = ThisThreadShard();
  const auto micros = static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::microseconds>(request.took).count());
  OfRpc& of_rpc = shards_[shard].rpcs[static_cast<size_t>(request.rpc)];
  of_rpc.micros.Add(micros);
  if (request.error) Increase(of_rpc.errors[static_cast<size_t>(*request.error)]);
  const auto add = [&](ByName& by_name, std::string_view name) {
    if (name.empty()) return;
    OfKinds::OfKind& of_kind = by_name.Of(name)[shard].kinds[KindOf(request.rpc)];
    Increase(request.error ? of_kind.failed : of_kind.done);
    Increase(of_kind.micros, micros);
  };
  add(keyspaces_, request.keyspace);
  add(clients_, request.client);
}

uint64_t Counters::ended() const {
  uint64_t sum = 0;
  for (const Shard& shard : shards_) {
    for (const OfRpc& of_rpc : shard.rpcs) sum += of_rpc.micros.Get().count();
  }
  return sum;
}

std::vector<Counters::KindTotal> Counters::Totals() const {
  std::vector<KindTotal> totals;
  totals.reserve(std::size(kKindNames));
  for (const std::string_view name : kKindNames) totals.push_back({name, 0, {&kMicros}});
  for (const Shard& shard : shards_) {
    for (const AccessRow& row : kAccessTable) {
      const OfRpc& of_rpc = shard.rpcs[static_cast<size_t>(row.rpc)];
      KindTotal& total = totals[KindOf(row.rpc)];
      total.micros += of_rpc.micros.Get();
      for (const Count& errors : of_rpc.errors) {
        total.failed += errors.load(std::memory_order_relaxed);
      }
    }
  }
  return totals;
}

void Counters::AddTo(metrics::Families& families) const {
  std::array<HistogramCounts, kRpcCount> took;
  took.fill({&kMicros});
  std::array<std::array<uint64_t, kErrorCodeCount>, kRpcCount> errors{};
  for (const Shard& shard : shards_) {
    for (size_t rpc = 0; rpc < kRpcCount; ++rpc) {
      took[rpc] += shard.rpcs[rpc].micros.Get();
      for (size_t code = 0; code < kErrorCodeCount; ++code) {
        errors[rpc][code] += shard.rpcs[rpc].errors[code].load(std::memory_order_relaxed);
      }
    }
  }
  families.Counter("metaring_requests_total",
                   "Completed requests by method and outcome: done, or the error code.");
  for (const AccessRow& row : kAccessTable) {
    const auto rpc = static_cast<size_t>(row.rpc);
    uint64_t done = took[rpc].count();
    for (size_t code = 1; code < kErrorCodeCount; ++code) {
      if (errors[rpc][code] == 0) continue;
      done -= std::min(done, errors[rpc][code]);
      families.Add(
          static_cast<double>(errors[rpc][code]),
          {{"method", row.method}, {"outcome", ErrorCodeName(static_cast<ErrorCode>(code))}});
    }
    families.Add(static_cast<double>(done), {{"method", row.method}, {"outcome", "done"}});
  }
  families.Histogram("metaring_request_duration_seconds",
                     "Time from a request's arrival to its reply, by method.");
  for (const AccessRow& row : kAccessTable) {
    families.Add(took[static_cast<size_t>(row.rpc)], {{"method", row.method}});
  }
  families.Counter("metaring_forwarded_requests_total",
                   "Requests that this node forwarded for clients that do not route.");
  families.Add(static_cast<double>(forwarded_.load(std::memory_order_relaxed)), {});
  families.Counter("metaring_keyspace_requests_total",
                   "Requests in a keyspace, by kind (read, write, other) and outcome (done, "
                   "failed).");
  AddTo(families, keyspaces_, "keyspace", false);
  families.Counter("metaring_keyspace_request_seconds_total",
                   "Total time of requests in a keyspace, by kind.");
  AddTo(families, keyspaces_, "keyspace", true);
  families.Counter("metaring_client_requests_total",
                   "Requests by client certificate name, kind and outcome.");
  AddTo(families, clients_, "client", false);
  families.Counter("metaring_client_request_seconds_total",
                   "Total time of a client's requests, by kind.");
  AddTo(families, clients_, "client", true);
}

void Counters::AddTo(metrics::Families& families, const ByName& by_name, std::string_view label,
                     bool micros) {
  by_name.ForEach([&](std::string_view name, const OfName& shards) {
    for (size_t kind = 0; kind < kKinds; ++kind) {
      uint64_t done = 0;
      uint64_t failed = 0;
      uint64_t took = 0;
      for (const OfKinds& shard : shards) {
        done += shard.kinds[kind].done.load(std::memory_order_relaxed);
        failed += shard.kinds[kind].failed.load(std::memory_order_relaxed);
        took += shard.kinds[kind].micros.load(std::memory_order_relaxed);
      }
      const std::string_view kind_name = kKindNames[kind];
      if (micros) {
        families.AddMicros(took, {{label, name}, {"kind", kind_name}});
        continue;
      }
      families.Add(static_cast<double>(done),
                   {{label, name}, {"kind", kind_name}, {"outcome", "done"}});
      families.Add(static_cast<double>(failed),
                   {{label, name}, {"kind", kind_name}, {"outcome", "failed"}});
    }
  });
}

}  // namespace metaring::server
