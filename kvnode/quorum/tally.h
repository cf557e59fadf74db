// SPDX-License-Identifier: Apache-2.0
//
// Decides whether a request has met its consistency level.
//
// While a slot moves, reads and writes at QUORUM and ALL need their level in both replica sets, as
// in Raft's joint consensus. Nodes learn of a move at different times, and this makes any two
// quorums overlap whichever of two consecutive maps they were counted with.
//
// At ONE, a read needs a current replica, because the others may still be empty. A write needs one
// replica of each set that has any available.
#ifndef METARING_KVNODE_QUORUM_TALLY_H_
#define METARING_KVNODE_QUORUM_TALLY_H_

#include <cstdint>
#include <functional>
#include <span>

#include "kvnode/base/ids.h"

namespace metaring::quorum {

enum class Level : uint8_t { kOne = 1, kQuorum = 2, kAll = 3 };
enum class Access : uint8_t { kRead, kWrite };
enum class Vote : uint8_t {
  kAnswered,
  kAwaited,
  kUnavailable,  // it is down, or it refused
};

struct Tally {
  enum class Outcome : uint8_t { kMet, kWaiting, kUnmet };
  Outcome outcome = Outcome::kUnmet;
  // Of the replica set that decides the outcome.
  uint32_t needed = 0;
  uint32_t answered = 0;
  uint32_t available = 0;  // answered or awaited
};

uint32_t ReplicasNeeded(Level level, uint32_t replicas);

// `next` is empty unless the slot moves.
Tally Count(Level level, Access access, std::span<const NodeId> current,
            std::span<const NodeId> next, const std::function<Vote(NodeId)>& vote_of);

}  // namespace metaring::quorum

#endif  // METARING_KVNODE_QUORUM_TALLY_H_
