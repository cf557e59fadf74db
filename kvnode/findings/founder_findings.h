// SPDX-License-Identifier: Apache-2.0
//
// Warnings about a member that has created a cluster of its own after losing its disk, or that
// would do so.
#ifndef METARING_KVNODE_FINDINGS_FOUNDER_FINDINGS_H_
#define METARING_KVNODE_FINDINGS_FOUNDER_FINDINGS_H_

#include <string>

#include "kvnode/base/bytes.h"

namespace metaring::findings {

// In HealthReport::warnings. kvctl compares these texts, so they must not change.
inline constexpr char kClaimedWarning[] =
    "serves no data, because another cluster lists it as a member";
inline constexpr char kStartAloneWarning[] =
    "node.start_alone is set, so it would create a new, empty cluster after losing its disk";

inline constexpr char kClaimedAdvice[] =
    "if it lost its disk, stop it, set node.start_alone to false, move its new data directory "
    "away, start it, and remount its volumes; that discards whatever clients wrote to the new "
    "cluster. To keep that cluster or back it up first, set node.cluster_id to its ID and restart "
    "the node; unset the option before the node rejoins";

// The error of a node that gives kClaimedWarning.
inline std::string ClaimedText(ByteView own_cluster_id) {
  return "this node is alone in cluster " + Escaped(own_cluster_id) + ", and " + kClaimedWarning +
         "; " + kClaimedAdvice;
}

// Why a node that already has this cluster's ID cannot be added.
inline std::string SeparateClusterText(ByteView node_name) {
  return Escaped(node_name) +
         " belongs to a separate cluster with the same ID, or runs on a data directory that was "
         "replaced; if its data is not needed, stop it, move that directory away and start it "
         "again";
}

}  // namespace metaring::findings

#endif  // METARING_KVNODE_FINDINGS_FOUNDER_FINDINGS_H_
