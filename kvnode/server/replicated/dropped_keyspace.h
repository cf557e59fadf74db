// SPDX-License-Identifier: Apache-2.0
//
// The errors for a request whose keyspace id no longer exists.
//
// A node resolves a client's keyspace name with its own cluster map, and sends the id to other
// nodes. If that map is behind, they refuse an id that the client never gave. The node recognises
// those refusals by their text, because their codes also stand for missing files and failed
// conditions, and because released nodes send nothing else.
#ifndef METARING_KVNODE_SERVER_REPLICATED_DROPPED_KEYSPACE_H_
#define METARING_KVNODE_SERVER_REPLICATED_DROPPED_KEYSPACE_H_

#include <string_view>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"

namespace metaring::server {

Error KeyspaceDropped();          // kNotFound
Error SnapshotKeyspaceDropped();  // kTrimmed, because kNotFound would look like a missing file
Error KeyspaceRecreated(std::string_view name, KeyspaceId now, KeyspaceId asked);  // kStale

// Whether the error is one of these, for a request about the keyspace `asked`.
bool SaysKeyspaceIsGone(const Error& error, KeyspaceId asked);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_DROPPED_KEYSPACE_H_
