// SPDX-License-Identifier: Apache-2.0
//
// What is wrong with a node's part in the eventual keyspaces.
#ifndef METARING_KVNODE_FINDINGS_EVENTUAL_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_EVENTUAL_FINDINGS_H_

#include <vector>

#include "kvnode/findings/finding.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::findings {

std::vector<Finding> EventualFindings(const NodeFacts& facts);

// As `kvctl status` and /status.json show it.
nlohmann::json EventualJson(const client::EventualStatus& status);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_EVENTUAL_FINDINGS_H_
