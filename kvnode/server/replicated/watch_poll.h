// SPDX-License-Identifier: Apache-2.0
//
// One long poll of the slots that this node leads (watch_slots in thrift/watch.thrift).
//
// A replica's state is always a prefix of the committed history, so commits are read without a
// lease or a round of confirmation. Only the leader serves them, because a cut-off follower would
// stall its watchers unnoticed. The leader is confirmed only where the answer must be current: at
// the start of a watch, and before a cursor is rejected for being ahead.
#ifndef METARING_KVNODE_SERVER_REPLICATED_WATCH_POLL_H_
#define METARING_KVNODE_SERVER_REPLICATED_WATCH_POLL_H_

#include <functional>

#include "kvnode/server/replicated/change_lists.h"
#include "kvnode/server/replicated/replicated_kv.h"
#include "kvnode/watch/poll.h"

namespace metaring::server {

// Call it on a fiber. It reads the store on the thread of the fiber's pool, never on the engine's.
// The slots of the request are in the ring. `wanted` is asked twice a second; false ends the wait.
// `mode` says how the leader is confirmed. Errors as watch::Watcher's; kUnavailable.
Result<watch::PollReply> PollChanges(ChangeLists& lists, const ReplicatedKv& kv,
                                     watch::PollRequest request, ReadMode mode,
                                     const std::function<bool()>& wanted);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_WATCH_POLL_H_
