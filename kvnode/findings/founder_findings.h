// SPDX-License-Identifier: Apache-2.0
//
// Warnings about a member that has created a cluster of its own after losing its disk, or that
// would do so.
#ifndef METARING_KVNODE_FINDINGS_FOUNDER_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_FOUNDER_FINDINGS_H_

namespace metaring::findings {

// In HealthReport::warnings. kvctl compares these texts, so they must not change.
inline constexpr char kClaimedWarning[] =
    "serves no data, because another cluster lists it as a member";
inline constexpr char kStartAloneWarning[] =
    "node.start_alone is set, so it would create a new, empty cluster after losing its disk";

inline constexpr char kClaimedAdvice[] =
    "if it lost its disk, stop it, set node.start_alone to false, move its new data directory "
    "away and start it; to use the new cluster or back it up, set node.cluster_id to its ID and "
    "restart the node";

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_FOUNDER_FINDINGS_H_
