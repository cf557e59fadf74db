// SPDX-License-Identifier: Apache-2.0
//
// Watcher: follows the changes of one strong keyspace in all its slots.
// client/remote/remote_watch.h opens one. It holds at most one page for each node, and asks for the
// next page only once that one was taken. It retries through failovers and slot moves by itself.
//
// Errors of all calls, after which the watcher is of no more use:
//   kTrimmed          changes were dropped before they were read, the cursor is of another cluster
//                     or keyspace, or the cluster has lost the history that the cursor came from
//   kUnsupported      the keyspace is eventual, or the cluster must be upgraded
//   kNotFound, kStale the keyspace was dropped
//   kPermissionDenied, kInvalidArgument, kCorrupt, kCancelled
#ifndef METARING_KVNODE_WATCH_WATCHER_H_
#define METARING_KVNODE_WATCH_WATCHER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "kvnode/base/result.h"
#include "kvnode/watch/commit.h"
#include "kvnode/watch/cursor.h"

namespace metaring::watch {

// One caller, except for Cancel. Calls wait as a fiber or a thread does.
class Watcher {
 public:
  virtual ~Watcher() = default;

  // Returns as soon as a slot has advanced, or empty after `wait`. The first call hears from every
  // reachable node first, even with a `wait` of 0, so one call for each new watcher starves no
  // slot. kUnavailable: there is nothing to return, and some slot has had no leader for the
  // client's whole deadline. The watcher stays usable after that error.
  virtual Result<Batch> Next(std::chrono::milliseconds wait) = 0;

  // The cursor after everything that Next has returned. Not valid once the watcher has failed.
  virtual const Cursor& cursor() const = 0;

  // One page of the commits of `slot` after `position`, without waiting for changes and without
  // moving the cursor. The batch has exactly one Progress. If that is `at_end`, the page includes
  // every commit that the slot applied before the call.
  virtual Result<Batch> ReadSlot(SlotId slot, uint64_t position, const Filter& filter) = 0;

  // Thread-safe. Ends the current call and all later ones with kCancelled.
  virtual void Cancel() = 0;
};

// Opens a watcher of one keyspace at a cursor. Without a cursor it starts at the present: it sees
// every write that begins after the call has returned.
using OpenWatcher =
    std::function<Result<std::unique_ptr<Watcher>>(const Filter&, std::optional<Cursor>)>;

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_WATCHER_H_
