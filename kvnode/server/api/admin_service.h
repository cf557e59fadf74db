// SPDX-License-Identifier: Apache-2.0
//
// The methods that change what a cluster is: keyspaces, grants, nodes.
#ifndef METARING_KVNODE_SERVER_API_ADMIN_SERVICE_H_
#define METARING_KVNODE_SERVER_API_ADMIN_SERVICE_H_

#include "kvnode/server/api/front.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {

// All outlive the dispatcher.
void AddAdminMethods(Front& front, rpc::Dispatcher& dispatcher, const KeyspaceTable& keyspaces,
                     const Grants& grants, Membership& membership);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_ADMIN_SERVICE_H_
