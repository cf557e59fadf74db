// SPDX-License-Identifier: Apache-2.0
//
// Decides when a replica that lost data may serve reads again.
//
// It may have acknowledged writes that it no longer has. Each write at level quorum is on a
// majority of the current replicas, so the replica needs the copies of enough intact ones to meet
// every majority: both others of three, or three of five. A replica that is down, out or unfilled
// itself does not count. Without enough sources the replica stays unfilled, and reads fail.
//
// Only an operator ends that state. A forced recovery removes lost nodes from the replica set, and
// Options::gives_up_lost_slots accepts whatever the other replicas have.
#ifndef METARING_KVNODE_EVENTUAL_REFILL_H_
#define METARING_KVNODE_EVENTUAL_REFILL_H_

#include <algorithm>
#include <cstdint>

#include "kvnode/eventual/layout.h"
#include "kvnode/eventual/replicas.h"

namespace metaring::eventual {

enum class Refill : uint8_t {
  kWaiting,   // for further copies
  kComplete,  // the replica has every write that was acknowledged at level quorum
  kLost,      // every other replica has sent its copy, but too few of them were intact
};

// `replica` is unfilled, and `self` is one of the slot's replicas.
inline Refill JudgeRefill(const Replica& replica, const SlotReplicas& sets, NodeId self) {
  size_t others = 0;
  size_t senders = 0;
  size_t sources = 0;
  for (const NodeId node : sets.current) {
    if (node == self) continue;
    ++others;
    const auto received = replica.received.find(node);
    if (received == replica.received.end()) continue;
    ++senders;
    // A source with damage may lack a write. That is no loss for a replica that has lost only the
    // keys that it has marked itself, so two of those can refill each other.
    if (received->second > (replica.only_damaged ? 0 : kSourceHasDamage)) ++sources;
  }
  size_t needed = placement::SourcesNeeded(sets.current.size());
  // The only replica keeps a damaged record until a write replaces it, so it has lost nothing else.
  if (replica.only_damaged) needed = std::min(needed, others);
  if (sources >= needed) return Refill::kComplete;
  return senders == others && sets.IsCurrent(self) ? Refill::kLost : Refill::kWaiting;
}

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_REFILL_H_
