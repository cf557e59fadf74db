// SPDX-License-Identifier: Apache-2.0
//
// Watches of a keyspace over the network: one long poll for each node that leads some of its slots.
#ifndef METARING_KVNODE_CLIENT_REMOTE_REMOTE_WATCH_H_
#define METARING_KVNODE_CLIENT_REMOTE_REMOTE_WATCH_H_

#include <cstddef>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/watch/watcher.h"

namespace metaring::client {

class RemoteCluster;

// `cluster` outlives the result and the watchers that it opens. Inside a node, pass
// ClusterClient::Remote() and check the caller's grant first. `batch_bytes`: about the
// size limit of one batch.
watch::OpenWatcher WatchersOf(RemoteCluster& cluster, KeyspaceInfo keyspace,
                              size_t batch_bytes = size_t{4} << 20);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_REMOTE_WATCH_H_
