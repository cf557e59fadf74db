// SPDX-License-Identifier: Apache-2.0
//
// Findings about a node's disk and what is on it: a hung disk, damaged and diverged replicas, and
// files that were set aside.
#ifndef METARING_KVNODE_FINDINGS_DAMAGE_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_DAMAGE_FINDINGS_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/findings/finding.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::findings {

// A disk that has completed no write for this long counts as hung.
inline constexpr int64_t kDiskStallSecondsMax = 5;

// Of a node that has answered. Problems first.
std::vector<Finding> DamageFindings(const NodeFacts& facts);

// Replicas wait for a repair that no leader can give them, as after a restore from
// copies of different ages. Nothing while a node is unreachable: it may have the newer writes.
std::optional<Finding> OldCopiesFinding(const std::vector<NodeFacts>& nodes);

// For the column STATE: "disk_hung", "diverged" or "damaged"; null if the node is none of these.
const char* DamageState(const NodeFacts& facts);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_DAMAGE_FINDINGS_H_
