// SPDX-License-Identifier: Apache-2.0
//
// RecentPuts caches the outcome of the sibling puts that this node has coordinated, for as long as
// a client may retry them. A record alone does not show whether a put was never applied, or was
// applied and then replaced. put_retries.h has the protocol that uses the cache.
//
// The cache is in memory. After a restart, an eviction, a move or a handover, it does not vouch for
// the puts that it may have missed.
#ifndef METARING_KVNODE_EVENTUAL_RECENT_PUTS_H_
#define METARING_KVNODE_EVENTUAL_RECENT_PUTS_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <unordered_map>
#include <utility>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

inline constexpr size_t kRecentPutsMax = 1 << 18;

// A hash of what all attempts of one put have in common. `write` has a value.
using PutId = uint64_t;
PutId PutIdOf(const WriteRequest& write);

// One caller.
class RecentPuts {
 public:
  explicit RecentPuts(Context& context);

  // Whether a put with this order is recent enough to be retried.
  bool IsRetryable(const state::WriteOrder& order) const;
  // Whether a first attempt must be refused, because a retry may have been applied in its place.
  bool IsFenced(PutId id, const state::WriteOrder& order) const;
  void NoteApplied(PutId id, state::Dot dot);
  std::optional<state::Dot> DotOf(PutId id) const;

  // Says whether this node has applied the put. If not, it fences all attempts that have begun.
  RecallReply Recall(const RecallRequest& request);
  // How often the put was fenced. A retry may apply it only if this has not changed since its own
  // call of Recall.
  uint32_t FencesOf(PutId id) const;

  // A move began or ended, so a node that is no replica now may have applied a recent put.
  void OnMove();
  // A former replica has handed over. With an old map it may have applied puts after the move.
  void OnHandover();
  // Evicts the puts that are too old to retry.
  void Tick();

 private:
  struct Entry {
    std::optional<state::Dot> dot{};
    uint32_t fences = 0;
  };

  Entry& EntryOf(PutId id);
  void EvictOldest();
  // No put that this node has seen so far has a higher stamp_min, except on a key with a future
  // stamp.
  quorum::Stamp LatestStampMin() const;
  bool HasNoWriteSince(const RecallRequest& request);

  Context& context_;
  quorum::Stamp forgotten_;  // the cache may lack puts with a stamp_min up to this
  quorum::Stamp moved_ = 0;  // a former replica may have puts with a stamp_min up to this

  quorum::Stamp moved_at_ = 0;  // the wall clock at the last move
  std::unordered_map<PutId, Entry> entries_;
  std::deque<std::pair<PutId, quorum::Stamp>> order_;  // oldest first, with LatestStampMin then
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_RECENT_PUTS_H_
