// SPDX-License-Identifier: Apache-2.0
//
// The handlers of replica_verify, replica_resolve and store_compact. Each acts on this node alone;
// kvctl goes from node to node.
#ifndef METARING_KVNODE_SERVER_API_REPAIR_SERVICE_H_
#define METARING_KVNODE_SERVER_API_REPAIR_SERVICE_H_

#include "kvnode/server/api/front.h"
#include "kvnode/server/config/config.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {

// All arguments outlive the dispatcher's use.
void AddRepairMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                      const Config& config);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_REPAIR_SERVICE_H_
