// SPDX-License-Identifier: Apache-2.0
//
// Lowers the weight of a nearly full node that holds up healing or a removal.
//
// The ring gives such a node a share of the slots of a node that is out or leaving, but the node
// takes no new replicas (voter_plan.h). With a lower weight it hands replicas to the other nodes,
// and the space that this frees lets it take the new ones that remain. Nothing raises the weight
// again, because the node would only fill up once more.
#ifndef METARING_KVNODE_CLUSTER_FULL_NODES_H_
#define METARING_KVNODE_CLUSTER_FULL_NODES_H_

#include <cstdint>
#include <map>

#include "kvnode/cluster/current_map.h"
#include "kvnode/cluster/node_report.h"

namespace metaring::cluster {

// The new weights. `reports` has the live nodes that have reported on this map. A node keeps its
// weight while it has more replicas to hand over than to take, or if no other node could take them.
std::map<NodeId, uint32_t> LowerFullNodes(const MapView& view,
                                          const std::map<NodeId, NodeReport>& reports);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_FULL_NODES_H_
