// SPDX-License-Identifier: Apache-2.0
//
// The requests with which admins remove and change nodes and configure healing. Each is one change
// of the map (placement/node_changes.h); the controller does the rest.
#ifndef METARING_KVNODE_SERVER_API_LIFECYCLE_SERVICE_H_
#define METARING_KVNODE_SERVER_API_LIFECYCLE_SERVICE_H_

#include "kvnode/server/api/front.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {

// node_remove, node_update and cluster_configure. The arguments outlive the dispatcher.
void AddLifecycleMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                         const Clock& clock);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_LIFECYCLE_SERVICE_H_
