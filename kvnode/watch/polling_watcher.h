// SPDX-License-Identifier: Apache-2.0
//
// The Watcher that polls the leaders of a keyspace's slots. It reaches them through a PollLink, so
// the simulator runs this same code.
//
// A slot is in one of three states:
//   unplaced   its leader is not known; it is probed after a pause that grows with each failure
//   probed     a poll that does not wait is in flight
//   placed     the probe succeeded, and the slot is part of that node's one long poll
// A slot without a leader therefore never disturbs the long polls of the others. Positions move
// only when a reply is handed to the caller, so dropping or repeating a poll is always safe.
#ifndef METARING_KVNODE_WATCH_POLLING_WATCHER_H_
#define METARING_KVNODE_WATCH_POLLING_WATCHER_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "kvnode/watch/poll.h"
#include "kvnode/watch/watcher.h"

namespace metaring::watch {

using Peer = size_t;  // a node, as the link numbers them

// One caller.
class PollLink {
 public:
  using Done = std::function<void(Result<PollReply>)>;

  virtual ~PollLink() = default;
  // The node that most likely leads the slot. Those in `tried` come last.
  virtual Peer Choose(SlotId slot, std::span<const Peer> tried) = 0;
  // `from` does not lead these slots. Returns the node that it named, if that is worth asking.
  virtual std::optional<Peer> NoteMove(Peer from, const Move& move) = 0;
  // `peer` leads the slot, although it was not the first choice.
  virtual void NoteLeads(SlotId slot, Peer peer) = 0;
  // `done` is called once, on any thread, perhaps after the link is gone. With kUnavailable another
  // attempt may succeed. Any other error ends the watch.
  virtual void Send(Peer peer, const PollRequest& request, Done done) = 0;
};

struct PollingOptions {
  uint32_t slots = 1;                           // of the ring
  std::optional<SlotId> only_slot{};            // that has all keys of the keyspace
  uint64_t id = 1;                              // random, not 0
  std::chrono::milliseconds patience{30'000};   // for a slot to have a leader
  std::chrono::milliseconds poll_wait{10'000};  // of each long poll
  size_t batch_bytes = 4 << 20;                 // shared by the pages of all nodes
  // For a watcher that serves a single request, which may be shorter than `patience`. Until some
  // slot has advanced, Next does not return an empty batch while a slot has no leader: it outlasts
  // its `wait`, and ends with that leader's answer or with kUnavailable.
  bool awaits_leaders = false;
};

// As OpenWatcher.
Result<std::unique_ptr<Watcher>> OpenPollingWatcher(std::unique_ptr<PollLink> link,
                                                    const PollingOptions& options,
                                                    const Filter& filter,
                                                    std::optional<Cursor> cursor);

}  // namespace metaring::watch

#endif  // METARING_KVNODE_WATCH_POLLING_WATCHER_H_
