// SPDX-License-Identifier: Apache-2.0
//
// DiskWatch: a node whose disk is blocked, because it is full or hangs, lets others lead. It would
// go on being heard, so nobody else would end its leadership, and one disk would stop what a
// majority can do. Nodes tell their leaders of it at once, and with each heartbeat. Where no
// majority is better off the leader stays: it can still be read, and delete as long as its reserve
// lasts.
#ifndef METARING_KVNODE_STRONG_DISK_WATCH_H_
#define METARING_KVNODE_STRONG_DISK_WATCH_H_

#include <cstdint>

#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// One caller.
class DiskWatch {
 public:
  explicit DiskWatch(Shared& shared) : shared_(shared) {}

  // At the beginning of each round; heartbeats see to it that there are some.
  void Run();
  // Of a leader, for a proposal that frees nothing. True: a majority has room for it, and this node
  // has some too, or hands over.
  bool FindRoom(Group& group);

 private:
  // Looks are a quarter of a lease apart or more. They are counted, since a pause of the process
  // says nothing of its disk: up when it stood still, else down. Others have heard of it long
  // before anything is handed over, so that nodes on one disk do not pass their groups around.
  static constexpr uint32_t kLooksToTell = 2;
  static constexpr uint32_t kLooksToYield = 6;
  static constexpr uint32_t kLooksToRecover = 40;  // after that
  // Groups that get writes leave a full disk at once, and the others after so many looks.
  static constexpr uint32_t kFullLooksToYield = 40;

  // Something waits for the log or the store, which is where it was at the last look.
  bool StandsStill();
  // Counts how long the disk has stood still, and gives an idle one something to write.
  void Probe(int64_t now_ns, bool stands_still);
  // Brings this node's DiskState up to date.
  void LookAtSpace();
  // Transfers leadership if a majority is better off than this node. True if that is under way.
  bool Yield(Group& group);

  Shared& shared_;
  bool space_is_known_ = false;  // since the last round
  int64_t look_at_ns_ = 0;
  uint32_t bad_looks_ = 0;
  uint32_t full_looks_ = 0;  // in a row
  log::Lsn durable_;         // at the last look
  uint64_t flushed_ = 0;     // too
  int64_t looked_at_ns_ = 0;
  int64_t probe_at_ns_ = 0;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_DISK_WATCH_H_
