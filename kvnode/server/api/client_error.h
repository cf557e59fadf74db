// SPDX-License-Identifier: Apache-2.0
//
// Errors of the requests that a node makes to other nodes on behalf of a client.
#ifndef METARING_KVNODE_SERVER_API_CLIENT_ERROR_H_
#define METARING_KVNODE_SERVER_API_CLIENT_ERROR_H_

#include "kvnode/base/result.h"

namespace metaring::server {

// Turns such an error into the answer for the client.
void AdaptForClient(Error& error);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_CLIENT_ERROR_H_
