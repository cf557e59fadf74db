// SPDX-License-Identifier: Apache-2.0
//
// Writes to eventual keyspaces that fail because a clock is wrong, or was wrong.
#ifndef METARING_KVNODE_FINDINGS_CLOCK_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_CLOCK_FINDINGS_H_

#include <string_view>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/findings/finding.h"
#include "kvnode/placement/eventual_health.h"

namespace metaring::findings {

// In HealthReport::warnings. Other nodes and kvctl compare these texts, so they must not change.
inline constexpr char kDoubtsWarning[] =
    "its clock was set back, and it has not compared its lww slots with all other copies since";
inline constexpr char kBlockedKeysWarning[] =
    "it has lww keys with stamps in the future, and cannot reach all of their copies";

bool WarnsOf(const client::HealthReport& health, std::string_view warning);

// All are problems. `has_blocked_keys`: some node gives kBlockedKeysWarning.
std::vector<Finding> ClockFindings(const std::vector<placement::EventualHealth>& keyspaces,
                                   bool has_blocked_keys);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_CLOCK_FINDINGS_H_
