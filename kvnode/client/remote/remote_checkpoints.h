// SPDX-License-Identifier: Apache-2.0
//
// checkpoint_list of thrift/history.thrift. RemoteAdmin creates, renews and drops checkpoints.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_CHECKPOINTS_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_CHECKPOINTS_H_

#include <chrono>
#include <string>
#include <vector>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/remote/remote_cluster.h"
#include "kvnode/state/checkpoint.h"

namespace metaring::client {

struct CheckpointInfo {
  state::CheckpointId id;
  std::string client;  // empty: an admin, or any caller before cluster version 3
  std::chrono::seconds idle{0};
  std::chrono::seconds idle_max{0};
};

// The checkpoints in the replicas of one node, which is the only endpoint of `node`.
Result<std::vector<CheckpointInfo>> ListCheckpoints(RemoteCluster& node,
                                                    const KeyspaceInfo& keyspace);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_CHECKPOINTS_H_
