// SPDX-License-Identifier: Apache-2.0
//
// What admins and nodes change of a cluster's state, each a function of it. Who leads the map reads
// it, edits it, and writes it back if nobody else has meanwhile (server/map_keeper.h); the epoch is
// counted there.
#ifndef METARING_KVNODE_CLUSTER_MAP_EDIT_H_
#define METARING_KVNODE_CLUSTER_MAP_EDIT_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "kvnode/cluster/cluster_state.h"

namespace metaring::cluster {

inline constexpr size_t kGrantsMax = 20'000;
inline constexpr std::string_view kEveryKeyspace = "*";

// Of a new cluster of one node, at epoch 1. kInvalidArgument, naming field and limit.
Result<ClusterState> FirstState(const std::string& cluster_id, uint32_t ring_size,
                                const placement::ClusterNode& node);

// All below: nothing is changed on an error. True: something was changed.

// A new node, with its tokens; or new addresses, rack and weight of one that is there under this
// name and id, and keeps its directory and state. kExists: the id or the name is another node's;
// kInvalidArgument.
Result<bool> PutNode(ClusterState& state, const placement::ClusterNode& wanted);
// Of a node that is there: where it is found.
Result<bool> SetAddresses(ClusterState& state, NodeId node, const std::string& address,
                          const std::string& peer_address);
// Of a node that is there and comes with an empty data directory: what it had promised and
// acknowledged is lost with the one before.
Result<bool> ReplaceDirectory(ClusterState& state, NodeId node, uint64_t directory);
// Gives it its id; a class that is new is to be founded by `founders`. kExists, kInvalidArgument,
// kUnsupported, kTooBig over kKeyspacesMax.
Result<placement::KeyspaceInfo> AddKeyspace(ClusterState& state, const std::string& name,
                                            const placement::KeyspaceOptions& options,
                                            const std::vector<NodeId>& founders);
// kNotFound.
Status DropKeyspace(ClusterState& state, const std::string& name);
// It is whole: KeyspaceOptions::filled_from is 0. kNotFound.
Result<bool> FinishKeyspace(ClusterState& state, const std::string& name);
Result<bool> MarkFounded(ClusterState& state, const placement::ReplicaClass& replica_class);
// No access takes the grant away. kInvalidArgument for the names, kTooBig over kGrantsMax.
Result<bool> SetGrant(ClusterState& state, const client::Grant& grant);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_MAP_EDIT_H_
