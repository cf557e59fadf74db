// SPDX-License-Identifier: Apache-2.0
//
// The cluster version says which commands, records and peer messages a cluster may use. It is part
// of the cluster map and never decreases. A new cluster starts at kClusterVersionMax. An existing
// one keeps its version, and its nodes can be rolled back, until `kvctl cluster upgrade` raises it.
// Every node of a cluster at version V supports V, so clients can rely on the map alone.
#ifndef METARING_KVNODE_PLACEMENT_CLUSTER_VERSION_H_
#define METARING_KVNODE_PLACEMENT_CLUSTER_VERSION_H_

#include <cstdint>
#include <string_view>

#include "kvnode/base/result.h"

namespace metaring::placement {

struct ClusterMap;

// The first release. It reports no version, so an absent field on the wire means this one.
inline constexpr uint32_t kClusterVersion1 = 1;
// Adds node removal, automatic healing, forced recovery, replica verification and map format 2.
inline constexpr uint32_t kClusterVersion2 = 2;
// Adds the formats and messages listed in docs/upgrading.md under "Cluster version 3".
inline constexpr uint32_t kClusterVersion3 = 3;
// The highest version that this build supports.
inline constexpr uint32_t kClusterVersionMax = kClusterVersion3;

// Succeeds if the cluster is at version `needed` or later. Otherwise kUnsupported, with a message
// that begins with `feature` ("removing a node") and names `kvctl cluster upgrade`.
Status RequireClusterVersion(const ClusterMap& map, uint32_t needed, std::string_view feature);

// Succeeds if a node that supports versions up to `version_max` may take part in the cluster.
// Otherwise kFormatMismatch, with a message that begins with `node` ("node 3").
Status CheckNodeVersion(const ClusterMap& map, uint32_t version_max, std::string_view node);

// The value of a version field on the wire. Thrift reads an absent field as 0.
constexpr uint32_t ClusterVersionOf(int32_t field) {
  return field < 1 ? kClusterVersion1 : static_cast<uint32_t>(field);
}

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_CLUSTER_VERSION_H_
