// SPDX-License-Identifier: Apache-2.0
//
// The slot of a key, and what each of its replicas says of it.
#ifndef METARING_KVNODE_CTL_CLUSTER_KEY_SLOT_H_
#define METARING_KVNODE_CTL_CLUSTER_KEY_SLOT_H_

#include <string>
#include <vector>

#include "kvnode/client/cluster_info.h"
#include "kvnode/client/node_status.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::ctl {

struct ReplicaAnswer {
  client::ClusterNode node;
  bool wanted = true;  // by the ring; else it is a member all the same
  Result<client::SlotStatus> status;
};

struct KeySlot {
  client::ClusterMap map;
  SlotId slot;
  std::vector<ReplicaAnswer> replicas;  // first those of the ring, in its order

  // The one that says so of itself, of the newest term if there are several; else null.
  const ReplicaAnswer* Leader() const;
};

// Asks all replicas. kNotFound: there is no such keyspace that the caller may use.
Result<KeySlot> FindKeySlot(client::RemoteCluster& cluster, const std::string& keyspace,
                            ByteView key);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_KEY_SLOT_H_
