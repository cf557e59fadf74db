// SPDX-License-Identifier: Apache-2.0
//
// What each node of a cluster says when it is asked by itself, for those who judge it
// (cluster_findings.h) and those who show it (ctl/status_report.h).
#ifndef METARING_KVNODE_FINDINGS_NODE_FACTS_H_
#define METARING_KVNODE_FINDINGS_NODE_FACTS_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/node_status.h"

namespace metaring::findings {

struct NodeFacts {
  client::ClusterNode node;
  std::optional<Error> error;  // it did not answer; then the rest says nothing
  std::string software;        // "kvnode 0.1.0"
  client::HealthReport health;
  std::optional<client::NodeStatus> status;       // nothing: it is not for this caller
  std::chrono::milliseconds clock_difference{0};  // its wall clock less this machine's
  std::map<std::string, int64_t> counters;        // as `stats` names them
};

// How the other nodes that answered see one, as far as they are to hear it.
struct SeenBy {
  unsigned alive = 0;
  unsigned suspect = 0;
  unsigned dead = 0;
  unsigned all() const { return alive + suspect + dead; }
};
// Of each node that any of them speaks of.
std::map<NodeId, SeenBy> SeenOf(const std::vector<NodeFacts>& nodes);
// A node that is cut off misses all others, so short reports must begin with those that most miss.
std::vector<std::reference_wrapper<const NodeFacts>> MostMissedFirst(
    const std::vector<NodeFacts>& nodes);

// The first node that says of itself that it leads the map; else null.
const NodeFacts* MapLeaderOf(const std::vector<NodeFacts>& nodes);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_NODE_FACTS_H_
