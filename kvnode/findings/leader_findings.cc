// SPDX-License-Identifier: Apache-2.0
#include "kvnode/findings/leader_findings.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/findings/cluster_findings.h"

namespace metaring::findings {

std::optional<Finding> LeaderFinding(const client::ClusterMap& map,
                                     const std::vector<NodeFacts>& nodes) {
  uint64_t groups = 1;  // that of the map
  for (const placement::ReplicaClass& each : map.classes) {
    if (!each.founded || each.splitting) return std::nullopt;
    groups += map.ring_size;
  }
  uint64_t leaders = 0;
  bool is_any_waiting = false;
  for (const NodeFacts& facts : nodes) {
    if (!facts.status) return std::nullopt;
    leaders += facts.status->leaders;
    const auto waiting = facts.counters.find("metaring_raft_leaderless");
    if (waiting != facts.counters.end() && waiting->second > 0) is_any_waiting = true;
  }
  if (leaders >= groups || !is_any_waiting ||
      std::ranges::count(ClusterFindings(nodes), Severity::kProblem, &Finding::severity) > 0) {
    return std::nullopt;
  }
  return Finding{Severity::kProblem, "leader",
                 fmt::format("{} of {} groups have no leader, although all nodes are up",
                             groups - leaders, groups),
                 "list them, and search the nodes' logs for an older copy of a data directory",
                 "kvctl cluster verify"};
}

}  // namespace metaring::findings
