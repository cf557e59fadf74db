// SPDX-License-Identifier: Apache-2.0
//
// Raft groups without a leader in a cluster that looks healthy. Leaders report most problems of
// their groups, so nothing else shows such a group.
#ifndef METARING_KVNODE_FINDINGS_LEADER_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_LEADER_FINDINGS_H_

#include <optional>
#include <vector>

#include "kvnode/findings/finding.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::findings {

// Nothing if ClusterFindings has a problem, or if groups are still being created. An election looks
// the same, so the caller should ask the nodes again before it reports this.
std::optional<Finding> LeaderFinding(const client::ClusterMap& map,
                                     const std::vector<NodeFacts>& nodes);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_LEADER_FINDINGS_H_
