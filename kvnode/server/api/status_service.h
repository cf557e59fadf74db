// SPDX-License-Identifier: Apache-2.0
//
// The methods by which operators look at replicas and move leaders: node_status, slot_status,
// transfer_leader.
#ifndef METARING_KVNODE_SERVER_API_STATUS_SERVICE_H_
#define METARING_KVNODE_SERVER_API_STATUS_SERVICE_H_

#include "kvnode/server/api/front.h"
#include "kvnode/server/api/node_service.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {

// All outlive the dispatcher.
void AddStatusMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership,
                      const NodeFacts& facts, const Clock& clock);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_STATUS_SERVICE_H_
