// SPDX-License-Identifier: Apache-2.0
//
// Lease sessions on a cluster: opening one, and ending another client's.
#ifndef METARING_KVNODE_CLIENT_REMOTE_LEASE_SESSION_H_
#define METARING_KVNODE_CLIENT_REMOTE_LEASE_SESSION_H_

#include <cstddef>
#include <cstdint>
#include <memory>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/lease_kv.h"

namespace metaring::client {

class RemoteCluster;

// `cluster` outlives the session. Values are compressed and decoded as the keyspace says. It starts
// no thread, and nodes learn of the session with its first lease.
// kUnsupported: the cluster is below version 2, the keyspace is not strong or has placement key, or
// the client reads with read_mode stale. kUnavailable: no node sent the cluster map.
Result<std::unique_ptr<LeaseKv>> OpenLeaseSession(RemoteCluster& cluster,
                                                  const KeyspaceInfo& keyspace,
                                                  LeaseOptions options);

// Ends all leases of a session at once, without waiting for its term. Its fenced writes fail from
// then on. A session that is still alive sees its leases as lost and may take new ones. Returns the
// number of slots in which it was registered. Needs a write grant. kUnsupported as above.
Result<size_t> EvictLeaseSession(RemoteCluster& cluster, const KeyspaceInfo& keyspace,
                                 uint64_t session_id);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_LEASE_SESSION_H_
