// SPDX-License-Identifier: Apache-2.0
#include "kvnode/quorum/tally.h"

#include <algorithm>

#include "kvnode/base/plant.h"

namespace metaring::quorum {
namespace {

Tally CountSet(Level level, std::span<const NodeId> replicas,
               const std::function<Vote(NodeId)>& vote_of) {
  Tally tally;
  tally.needed = ReplicasNeeded(level, static_cast<uint32_t>(replicas.size()));
  for (const NodeId node : replicas) {
    const Vote vote = vote_of(node);
    if (vote == Vote::kAnswered) ++tally.answered;
    if (vote != Vote::kUnavailable) ++tally.available;
  }
  if (tally.answered >= tally.needed) {
    tally.outcome = Tally::Outcome::kMet;
  } else if (tally.available >= tally.needed) {
    tally.outcome = Tally::Outcome::kWaiting;
  }
  return tally;
}

}  // namespace

uint32_t ReplicasNeeded(Level level, uint32_t replicas) {
  if (level == Level::kOne) return 1;
  if (level == Level::kAll) return std::max(replicas, 1U);
  if (IsPlanted(Plant::kQuorumTooSmall)) return std::max(replicas / 2, 1U);
  return replicas / 2 + 1;
}

Tally Count(Level level, Access access, std::span<const NodeId> current,
            std::span<const NodeId> next, const std::function<Vote(NodeId)>& vote_of) {
  const Tally old_set = CountSet(level, current, vote_of);
  if (next.empty() || IsPlanted(Plant::kNextSetIgnored)) return old_set;
  if (level == Level::kOne && access == Access::kRead) return old_set;
  const Tally new_set = CountSet(level, next, vote_of);
  if (level == Level::kOne) {
    if (old_set.available == 0) return new_set;
    if (new_set.available == 0) return old_set;
  }
  return new_set.outcome > old_set.outcome ? new_set : old_set;
}

}  // namespace metaring::quorum
