// SPDX-License-Identifier: Apache-2.0
//
// ClockWitness remembers which peers may hold future stamps that this node has not seen.
//
// A coordinator stamps an lww write only with a clock that a majority of the replicas confirms
// (peer_clocks.h). So a future stamp means that a majority has told it a wrong time, and every
// later quorum contains one of those nodes. Each node therefore keeps the highest time that it has
// told each peer. If that time is in the future, the node doubts the peer until it has received all
// of the peer's records. Meanwhile it answers writes with Verdict::kUnordered.
#ifndef METARING_KVNODE_EVENTUAL_CLOCK_WITNESS_H_
#define METARING_KVNODE_EVENTUAL_CLOCK_WITNESS_H_

#include <cstdint>
#include <map>

#include "kvnode/eventual/context.h"

namespace metaring::eventual {

// One caller. It needs a layout.
class ClockWitness {
 public:
  explicit ClockWitness(Context& context) : context_(context) {}

  // With the first map.
  void Load();
  // This node tells the peer its wall clock. Returns the journal's sequence number that the message
  // must wait for.
  uint64_t NoteTold(NodeId peer);
  // Whether a doubted peer may hold a copy of the slot. Always false with siblings.
  bool Doubts(Scope scope) const;
  // Ends the doubts about peers whose records have arrived.
  void Tick();

 private:
  struct Peer {
    quorum::Stamp told = 0;
    quorum::Stamp saved = 0;          // `told` as the store has it
    quorum::Stamp doubted_since = 0;  // by the corrected clock; 0: Tick has not found it doubted
  };

  bool HasAllRecordsOf(NodeId peer, quorum::Stamp since);
  uint64_t Save();

  Context& context_;
  std::map<NodeId, Peer> peers_;
  quorum::Stamp told_max_ = 0;  // no Peer::told is above it
  int64_t next_tick_ms_ = 0;
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_CLOCK_WITNESS_H_
