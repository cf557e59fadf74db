// SPDX-License-Identifier: Apache-2.0
//
// Counters: what the requests of a node came to: by method; and, for the first so many of each, by
// keyspace and by the name of the client's certificate. They only grow. Counting takes no lock and
// no memory, and threads that count at the same time have places of their own (base/shard.h).
#ifndef METARING_KVNODE_SERVER_API_COUNTERS_H_
#define METARING_KVNODE_SERVER_API_COUNTERS_H_

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "kvnode/base/histogram.h"
#include "kvnode/base/result.h"
#include "kvnode/base/shard.h"
#include "kvnode/metrics/families.h"
#include "kvnode/server/access/access.h"
#include "kvnode/server/api/name_table.h"

namespace metaring::server {

// A request whose answer is known.
struct EndedRequest {
  Rpc rpc;
  std::optional<ErrorCode> error;  // nothing: it was done
  std::chrono::nanoseconds took{0};
  std::string_view keyspace;  // empty: it was in none
  std::string_view client;    // the name in its certificate; empty: another node, or plain text
};

// Thread-safe.
class Counters {
 public:
  void Add(const EndedRequest& request);
  void AddForwarded() { forwarded_.fetch_add(1, std::memory_order_relaxed); }
  // Requests, all together.
  uint64_t ended() const;
  void AddTo(metrics::Families& families) const;

  // Of all methods of a kind together.
  struct KindTotal {
    std::string_view kind;  // "read", "write", "other"
    uint64_t failed = 0;
    HistogramCounts micros;  // of all that were answered, those that failed too
  };
  std::vector<KindTotal> Totals() const;

 private:
  static constexpr size_t kErrorCodeCount = static_cast<size_t>(ErrorCode::kTrimmed) + 1;
  static constexpr size_t kNamesMax = 100;
  enum Kind : uint8_t { kRead, kWrite, kOther, kKinds };
  using Count = std::atomic<uint64_t>;

  struct OfRpc {
    Histogram<kMicros> micros;
    std::array<Count, kErrorCodeCount> errors{};
  };
  struct alignas(64) OfKinds {
    struct OfKind {
      Count done{0};
      Count failed{0};
      Count micros{0};
    };
    std::array<OfKind, kKinds> kinds;
  };
  using OfName = std::array<OfKinds, kShardCount>;
  using ByName = NameTable<OfName, kNamesMax>;

  static Kind KindOf(Rpc rpc);
  static void AddTo(metrics::Families& families, const ByName& by_name, std::string_view label,
                    bool micros);

  struct alignas(64) Shard {
    std::array<OfRpc, kRpcCount> rpcs;
  };
  std::array<Shard, kShardCount> shards_;
  Count forwarded_{0};
  ByName keyspaces_;
  ByName clients_;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_COUNTERS_H_
