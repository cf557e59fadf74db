// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/node_facts.h"

#include <algorithm>

namespace metaring::findings {

std::map<NodeId, SeenBy> SeenOf(const std::vector<NodeFacts>& nodes) {
  using client::Liveness;
  std::map<NodeId, SeenBy> seen;
  for (const NodeFacts& facts : nodes) {
    if (!facts.status) continue;
    for (const client::PeerView& view : facts.status->peers) {
      if (view.node == facts.node.id) continue;
      SeenBy& by = seen[view.node];
      by.alive += static_cast<unsigned>(view.liveness == Liveness::kAlive);
      by.suspect += static_cast<unsigned>(view.liveness == Liveness::kSuspect);
      by.dead += static_cast<unsigned>(view.liveness == Liveness::kDead);
    }
  }
  return seen;
}

std::vector<std::reference_wrapper<const NodeFacts>> MostMissedFirst(
    const std::vector<NodeFacts>& nodes) {
  std::map<NodeId, SeenBy> seen = SeenOf(nodes);
  std::vector<std::reference_wrapper<const NodeFacts>> sorted(nodes.begin(), nodes.end());
  std::ranges::stable_sort(sorted, std::greater<>(), [&](const NodeFacts& facts) {
    return seen[facts.node.id].suspect + seen[facts.node.id].dead;
  });
  return sorted;
}

const NodeFacts* MapLeaderOf(const std::vector<NodeFacts>& nodes) {
  for (const NodeFacts& facts : nodes) {
    if (facts.status && facts.status->leads_map) return &facts;
  }
  return nullptr;
}

}  // namespace metaring::findings
