// SPDX-License-Identifier: Apache-2.0
//
// The slots of eventual keyspaces that cannot be read, written or rebuilt, and what to do about it.
#ifndef METARING_KVNODE_FINDINGS_EVENTUAL_HEALTH_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_EVENTUAL_HEALTH_FINDINGS_H_

#include <vector>

#include "kvnode/findings/finding.h"
#include "kvnode/findings/node_facts.h"
#include "kvnode/placement/eventual_health.h"

namespace metaring::findings {

// Finding::check of slots that cannot be read or written.
inline constexpr char kUnavailableCheck[] = "slots";

// A node's status does not say whether it is full.
placement::EventualNodeState EventualStateOf(const client::NodeStatus& status);

// Adds its problems after those in `findings`, and before the warnings. A node that answered
// without a status is taken to be intact.
void AddEventualHealth(const client::ClusterMap& map, const std::vector<NodeFacts>& nodes,
                       std::vector<Finding>& findings);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_EVENTUAL_HEALTH_FINDINGS_H_
