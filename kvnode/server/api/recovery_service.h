// SPDX-License-Identifier: Apache-2.0
//
// The handlers of replica_list and cluster_recover.
#ifndef METARING_KVNODE_SERVER_API_RECOVERY_SERVICE_H_
#define METARING_KVNODE_SERVER_API_RECOVERY_SERVICE_H_

#include "kvnode/server/api/front.h"
#include "kvnode/server/member/membership.h"

namespace metaring::server {

// All arguments outlive the dispatcher.
void AddRecoveryMethods(Front& front, rpc::Dispatcher& dispatcher, Membership& membership);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_RECOVERY_SERVICE_H_
