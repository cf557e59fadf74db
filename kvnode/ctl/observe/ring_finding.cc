// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/observe/ring_finding.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/placement/slot.h"

namespace metaring::ctl {

std::optional<findings::Finding> RingFinding(uint32_t ring_size, size_t nodes) {
  // One node holds everything, whatever the ring.
  const size_t nodes_max = std::max<size_t>(ring_size / placement::kSlotsPerNodeMin, 1);
  if (nodes <= nodes_max) return std::nullopt;
  findings::Finding finding{
      findings::Severity::kWarning, "ring",
      fmt::format("the cluster has {} nodes, but its ring of {} slots suits at most {}, "
                  "so some nodes carry more data and load than others",
                  nodes, ring_size, nodes_max),
      "no ring is larger; compare the nodes' shares", "kvctl ring"};
  if (nodes > ring_size) {
    finding.text += fmt::format(
        "; only {} of them hold data, and no key has more replicas than that", ring_size);
  }
  if (ring_size >= placement::kRingSizeMax) return finding;
  finding.advice =
      "a ring cannot grow; if the imbalance matters, create a cluster with room for more nodes and "
      "move the data there with kvctl backup and restore";
  finding.command = fmt::format(
      "kvctl cluster init --expected-nodes {}",
      std::min<size_t>(2 * nodes, placement::kRingSizeMax / placement::kSlotsPerNodeMin));
  return finding;
}

}  // namespace metaring::ctl
