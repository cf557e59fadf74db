// SPDX-License-Identifier: Apache-2.0
//
// `kvctl ring KEYSPACE KEY` for an eventual keyspace: each replica's version of the key, and the
// hints that wait for it.
#ifndef METARING_KVNODE_CTL_CLUSTER_EVENTUAL_KEY_H_
#define METARING_KVNODE_CTL_CLUSTER_EVENTUAL_KEY_H_

#include "kvnode/base/bytes.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::ctl {

// Returns the exit status. kUnavailable, after printing, if no replica answers.
Result<int> ShowEventualKey(client::RemoteCluster& cluster, const client::KeyspaceInfo& keyspace,
                            ByteView key, bool as_json);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_EVENTUAL_KEY_H_
