// SPDX-License-Identifier: Apache-2.0
//
// The handlers of put_expiring and of the history methods, for strong and eventual keyspaces.
#ifndef METARING_KVNODE_SERVER_API_HISTORY_SERVICE_H_
#define METARING_KVNODE_SERVER_API_HISTORY_SERVICE_H_

#include "kvnode/server/api/front.h"

namespace metaring::server {

void AddHistoryMethods(Front& front, rpc::Dispatcher& dispatcher);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_HISTORY_SERVICE_H_
