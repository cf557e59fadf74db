// SPDX-License-Identifier: Apache-2.0
//
// DiskWatch: a node whose disk is blocked, because it is full or hangs, lets others lead. It would
// go on being heard, so nobody else would end its leadership, and one disk would stop what a
// majority can do. Nodes tell their leaders of it in the answers to heartbeats. Where no majority
// is better off the leader stays: it can still be read, and delete as long as its reserve lasts.
#ifndef METARING_KVNODE_STRONG_DISK_WATCH_H_
#define METARING_KVNODE_STRONG_DISK_WATCH_H_

#include <cstdint>
#include <optional>

#include "kvnode/strong/shared.h"

namespace metaring::strong {

// One caller.
class DiskWatch {
 public:
  explicit DiskWatch(Shared& shared) : shared_(shared) {}

  // At the beginning of each round; heartbeats see to it that there are some.
  void Run();
  // Whether a proposal that frees nothing cannot be taken here. Looked up once a round.
  bool SpaceIsShort();
  // Of a leader: begins to hand over, if a majority is well. True: it hands over.
  bool Yield(Group& group);

 private:
  // Looks are a quarter of a lease apart or more. They are counted, since a pause of the process
  // says nothing of its disk. Others have heard of it long before anything is handed over, so that
  // nodes on one disk do not pass their groups around.
  static constexpr uint32_t kLooksToTell = 2;
  static constexpr uint32_t kLooksToYield = 6;

  // Something waits for the log or the store, which is where it was at the last look.
  bool StandsStill();

  Shared& shared_;
  std::optional<bool> space_is_short_;  // as found in this round
  int64_t look_at_ns_ = 0;
  uint32_t bad_looks_ = 0;  // in a row; at most kLooksToYield
  log::Lsn durable_;        // at the last look
  uint64_t flushed_ = 0;    // too
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_DISK_WATCH_H_
