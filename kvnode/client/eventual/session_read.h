// SPDX-License-Identifier: Apache-2.0
//
// A read in a session. It begins at the level that the caller wants. Keys whose answer the session
// does not accept are read again at quorum, and then from all replicas.
#ifndef METARING_KVNODE_CLIENT_EVENTUAL_SESSION_READ_H_
#define METARING_KVNODE_CLIENT_EVENTUAL_SESSION_READ_H_

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "kvnode/client/eventual/read_session.h"
#include "kvnode/client/keyspace_info.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::client {

using RecordsDone = std::function<void(Result<std::vector<std::optional<state::Record>>>)>;
// Reads the keys at one level. Its answer has one element for each key, tombstones included.
using ReadAtLevel = std::function<std::shared_ptr<fiber::Cancellable>(
    std::vector<Bytes> keys, Consistency level, RecordsDone done)>;

// Nodes before 0.3.0 do not report purged tombstones. Their answer about a deleted key looks like
// one that lacks a write.
enum class Purges : bool { kUnreported, kReported };

// `done` is called once. kUnavailable if the reachable replicas are behind the session.
std::shared_ptr<fiber::Cancellable> ReadInSession(std::shared_ptr<ReadSession> session,
                                                  KeyspaceId keyspace, std::vector<Bytes> keys,
                                                  Consistency level, ReadAtLevel read,
                                                  RecordsDone done,
                                                  Purges purges = Purges::kReported);

// The error of a read whose level a session had to raise, from the error of that level.
Error BehindSession(Error unmet);

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EVENTUAL_SESSION_READ_H_
