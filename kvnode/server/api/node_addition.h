// SPDX-License-Identifier: Apache-2.0
//
// The method node_add. The new nodes are entered in the cluster map first, and told afterwards. A
// node that is in the map and was not told keeps waiting, so the request can be repeated.
#ifndef METARING_KVNODE_SERVER_API_NODE_ADDITION_H_
#define METARING_KVNODE_SERVER_API_NODE_ADDITION_H_

#include <kv_types.h>

#include "kvnode/server/member/membership.h"

namespace metaring::server {

// On a thread that may wait. If any node is unfit, none is entered.
Result<wire::NodeAddReply> AddNodes(Membership& membership, const wire::NodeAddRequest& request,
                                    MapKeeper::TimePoint deadline);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_NODE_ADDITION_H_
