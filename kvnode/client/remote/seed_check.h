// SPDX-License-Identifier: Apache-2.0
//
// A client without a configured cluster id adopts the cluster of the first node that answers. If
// that node lost its disk and has `node.start_alone` set, this is a new and empty cluster, and
// whatever is written to it is lost when the node is repaired. The other seeds reveal that case.
#ifndef METARING_KVNODE_CLIENT_REMOTE_SEED_CHECK_H_
#define METARING_KVNODE_CLIENT_REMOTE_SEED_CHECK_H_

#include "kvnode/base/result.h"
#include "kvnode/client/remote/remote_cluster.h"

namespace metaring::client {

// kFormatMismatch: the client would adopt a cluster of one node or of unknown size, and a seed
// belongs to a different cluster of several. `hello` is from the first node that answered. Silent
// seeds are ignored.
Status CheckSeedsAgree(RemoteCluster& cluster, const NodeHello& hello,
                       RemoteCluster::TimePoint deadline);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_SEED_CHECK_H_
