// SPDX-License-Identifier: Apache-2.0
//
// Options that all nodes of a cluster should share, and do not: which, and how they differ.
#ifndef METARING_KVNODE_FINDINGS_SETTING_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_SETTING_FINDINGS_H_

#include <vector>

#include "kvnode/findings/finding.h"
#include "kvnode/findings/node_facts.h"

namespace metaring::findings {

inline constexpr char kShareSetting[] =
    "set the same value in /etc/metaring on every node, then restart each changed node";
inline constexpr char kRestartNode[] = "systemctl restart metaring-node";

// Nothing of nodes that were not asked for their settings, or have no such option.
std::vector<Finding> SettingFindings(const std::vector<NodeFacts>& nodes);

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_SETTING_FINDINGS_H_
