// SPDX-License-Identifier: Apache-2.0
//
// The map change of a forced recovery. It uses nothing that cluster version 1 lacks.
#ifndef METARING_KVNODE_PLACEMENT_FENCE_H_
#define METARING_KVNODE_PLACEMENT_FENCE_H_

#include <cstdint>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/placement/cluster_map.h"

namespace metaring::placement {

// The lost nodes may have published maps that no survivor saw. Epochs and ids skip ahead, so that
// clients accept the recovered map and no id gets a second meaning.
inline constexpr int64_t kFenceEpochSkip = 1000;
inline constexpr uint32_t kFenceKeyspaceIdSkip = 1000;
inline constexpr uint32_t kFenceClassIdSkip = 64;

// Marks the nodes as removed and gives their slots to the others, which must all be running. If
// none of the others takes slots, all of them do from now on. Removals are cancelled if they would
// leave fewer nodes than a keyspace has replicas. No class waits for its founders any more; the
// recovery creates the groups that are missing. Returns false if all the nodes are removed already;
// an empty list always starts a new recovery. kInvalidArgument for an unknown node, with the map
// unchanged.
Result<bool> FenceLost(ClusterMap& map, const std::vector<NodeId>& lost);

}  // namespace metaring::placement

#endif  // METARING_KVNODE_PLACEMENT_FENCE_H_
