// SPDX-License-Identifier: Apache-2.0
//
// SimPollLink: carries the polls of production's watcher over the simulated network, in their wire
// form, to production's handler on a node.
#ifndef METARING_TESTS_SIM_SIM_POLL_LINK_H_
#define METARING_TESTS_SIM_SIM_POLL_LINK_H_

#include <map>

#include "kvnode/watch/polling_watcher.h"
#include "tests/sim/sim_server.h"

namespace metaring::sim {

// One caller. A peer is a node's id.
class SimPollLink : public watch::PollLink {
 public:
  // `address`: not of a node.
  SimPollLink(SimKeyspace& keyspace, NodeId address, uint64_t seed)
      : keyspace_(keyspace), address_(address), random_(seed) {}

  watch::Peer Choose(SlotId slot, std::span<const watch::Peer> tried) override;
  std::optional<watch::Peer> NoteMove(watch::Peer from, const watch::Move& move) override;
  void NoteLeads(SlotId slot, watch::Peer peer) override { leaders_[slot] = peer; }
  void Send(watch::Peer peer, const watch::PollRequest& request, Done done) override;

 private:
  SimKeyspace& keyspace_;
  const NodeId address_;
  Random random_;
  std::map<SlotId, watch::Peer> leaders_;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_SIM_POLL_LINK_H_
