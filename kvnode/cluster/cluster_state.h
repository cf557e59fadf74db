// SPDX-License-Identifier: Apache-2.0
//
// ClusterState: the cluster map, and who may do what: what all nodes of a cluster go by. The two
// change together, under the map's epoch, and are kept and sent as one.
#ifndef METARING_KVNODE_CLUSTER_CLUSTER_STATE_H_
#define METARING_KVNODE_CLUSTER_CLUSTER_STATE_H_

#include <node_types.h>

#include <set>
#include <vector>

#include "kvnode/base/result.h"
#include "kvnode/client/cluster_info.h"
#include "kvnode/cluster/pending_drop.h"

namespace metaring::cluster {

struct ClusterState {
  placement::ClusterMap map;
  std::vector<client::Grant> grants;  // by client, then keyspace; each pair once
  // Only these can have snapshots, so the others can be dropped without asking their slots.
  std::set<KeyspaceId> snapshot_keyspaces = {};
  std::vector<PendingDrop> pending_drops = {};
};

wire::FetchMapReply ToWire(const ClusterState& state);
// What is absent is empty; the map is not validated. kInvalidArgument as client/wire_admin.h.
// kFormatMismatch: this build does not support the cluster version.
Result<ClusterState> FromWire(wire::FetchMapReply&& from);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_CLUSTER_STATE_H_
