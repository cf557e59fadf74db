// SPDX-License-Identifier: Apache-2.0
//
// The node's budget of file descriptors. A node that cannot open its next log segment has to exit,
// and one that cannot reach its peers loses its leaderships. Clients therefore get only the
// descriptors that are left after a reserve for files and a share for peers. A client over that
// limit is disconnected as soon as it is accepted.
#ifndef METARING_KVNODE_SERVER_OPEN_FILES_H_
#define METARING_KVNODE_SERVER_OPEN_FILES_H_

#include <cstdint>

#include "kvnode/base/result.h"
#include "kvnode/rpc/server.h"

namespace metaring::server {

// Raises the soft limit (RLIMIT_NOFILE) to the hard one. A failure is logged.
void RaiseOpenFileLimit();
// The soft limit.
uint64_t OpenFileLimit();

// Lowers the connection limits of the two listeners so that the node stays below `limit`
// descriptors, and logs a warning if that affects clients. kInvalidArgument: `limit` is too low to
// run a node.
Status FitConnectionLimits(uint64_t limit, rpc::ServerOptions& clients, rpc::ServerOptions& nodes);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_OPEN_FILES_H_
