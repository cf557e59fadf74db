// SPDX-License-Identifier: Apache-2.0
//
// Context is what the parts of the driver share: the local replicas, the map, the clocks and the
// exchange of messages.
#ifndef METARING_KVNODE_EVENTUAL_CONTEXT_H_
#define METARING_KVNODE_EVENTUAL_CONTEXT_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/eventual/exchange.h"
#include "kvnode/eventual/replicas.h"
#include "kvnode/quorum/hybrid_clock.h"

namespace metaring::eventual {

// A message carries records or keys up to this size, but at least one.
inline constexpr size_t kBatchBytes = 1 << 20;
// Background work that failed is tried again after this time.
inline constexpr int64_t kRetryMillis = 1'000;

// What a replica knows about the node that sent it records.
struct Sender {
  // Its clock is right, so a future stamp in its records was left there by a wrong clock earlier.
  bool clock_agrees = false;
  bool clock_differs = false;  // neither flag is set while its clock is unknown
  bool is_replica = false;     // of the slot
};

// One caller.
struct Context {
  Context(const Parts& parts, const Options& settings);

  int64_t NowMillis() const { return clock.MonotonicNanos() / 1'000'000; }
  quorum::Stamp Wall() const { return static_cast<quorum::Stamp>(clock.WallNanos() / 1'000); }
  // Whether the stamp is beyond the skew limit.
  bool IsFuture(quorum::Stamp stamp) const { return stamps.IsTooFarAhead(stamp, Wall()); }
  // Whether a write that began at this stamp may still be retried.
  bool IsRecent(quorum::Stamp stamp) const {
    return stamp + static_cast<uint64_t>(options.replay_age_max_ms) * 1'000 >= Wall();
  }
  bool IsReachable(NodeId node) const { return node == self || host.IsReachable(node); }
  // Background work is paced so that it does not grow with the number of peers.
  bool HasManyPeers() const { return layout->members().size() > kFewNodesMax; }
  // With many peers a request often has to open connections, and so do all other nodes after a
  // move. The timeout outlasts the time after which a silent peer counts as unreachable.
  int64_t RequestTimeoutMillis() const {
    return (HasManyPeers() ? 7 : 1) * options.request_timeout_ms;
  }
  // Whether a former replica may still hold a copy of the slot.
  bool MayHaveStrays(Scope scope) const { return !no_strays_since && layout->MayHaveStrays(scope); }
  // When a request that carries `bytes` fails although its peers are reachable. This allows for
  // 512 KB/s, because a retry over a slow link or on a slow node would start from the beginning.
  int64_t TimeoutMillisFor(size_t bytes) const {
    return RequestTimeoutMillis() + static_cast<int64_t>(bytes >> 9);
  }
  // The time in which a message that carries `bytes` is usually answered, at 4 MB/s.
  static int64_t Allowing(int64_t millis, size_t bytes) {
    return millis + static_cast<int64_t>(bytes >> 12);
  }

  // The keyspace of a client's request: kUnavailable before the first map, else kNotFound.
  Result<const KeyspaceLayout*> FindKeyspace(KeyspaceId keyspace) const;

  // The slot must exist in the layout.
  SlotHead HeadOf(Scope scope);
  // Whether this node is a replica of the slot, and the sender's map is no older for that slot.
  // A head without a fingerprint must be as new as any that this node has seen.
  bool Accepts(const SlotHead& head);
  // Merges records that a replica sent in `generation`, if they are acceptable.
  Verdict Store(Replica& replica, uint64_t generation, std::vector<KeyedRecord>&& records,
                Sender sender = {});

  // Sends records that were just loaded from the local replica, once they are on its disk. `done`
  // gets the peer's reply, or null if there was none.
  CallId Push(NodeId peer, Scope scope, std::vector<KeyedRecord> records,
              std::function<void(const SlotReply*)> done, bool wait_for_disk = true);
  // Learns from a peer's reply how far tombstones were purged.
  void Adopt(Scope scope, const SlotReply& reply);
  // The same for any local replica. If it has missed a purge that needed its confirmation, the
  // store is an old copy: the replica stays in its generation, and the next commit fails.
  void Adopt(Replica& replica, uint64_t generation, quorum::Stamp purged);

  // Whether the replica's records were checked since the slot's replica sets last changed. If not,
  // it asks the scrubber to check them first.
  bool RequireCheck(const Replica& replica);
  // Marks the replica as filled if enough other replicas have sent their copies (refill.h).
  void FillIfComplete(Replica& replica);
  // A time at which the replica had everything that its peers had; 0 if there is none.
  quorum::Stamp AgreedAt(const Replica& replica) const;
  // state::Versions::settled.
  quorum::Stamp SettledAt(const Replica& replica) const;

  const NodeId self;
  const Options options;
  Host& host;
  const Clock& clock;
  const quorum::Stamp started;  // the wall clock when the driver opened
  Counters counters;
  quorum::HybridClock stamps;
  Journal journal;
  Replicas replicas;
  Exchange exchange;
  std::shared_ptr<const Layout> layout;  // null until the first map
  // Wall clock. Since then every node is known to hold only slots that it is a replica of.
  std::optional<quorum::Stamp> no_strays_since;
  // Wall clock: when this process learned that the restore of a keyspace had ended.
  std::map<KeyspaceId, quorum::Stamp> restored_at;
  std::set<Scope> checks_required;
  int64_t epoch_seen = 0;  // the highest SlotHead::epoch of any request
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_CONTEXT_H_
