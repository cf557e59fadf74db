// SPDX-License-Identifier: Apache-2.0
//
// Doubts: finds out whether a rename or unlink with an unknown outcome was applied.
//
// Its caller has been answered, but the mount no longer knows where the file's record is, or
// whether it has a name. Another process that has the file open would get ESTALE, and lose what it
// has written. So the move stays announced (MoveGate) and the removal stays begun (OpenCounts)
// until a thread that nobody cancels has read the records.
//
// A node may read the request only after such a read. A change that seems not to be applied is
// therefore checked kLooks times.
#ifndef METARING_FUSEFS_VFS_STATE_DOUBTS_H_
#define METARING_FUSEFS_VFS_STATE_DOUBTS_H_

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "fusefs/cache/move_gate.h"
#include "fusefs/vfs/state/orphans.h"

namespace metaring::fusefs::vfs {

struct Doubt {
  std::unique_ptr<MoveGate::Moving> moving;  // ends when the doubt is settled
  Place old_place;
  std::optional<Place> new_place;  // of a rename
  bool exchange = false;
  std::optional<Ino> losing;  // which may have lost a name: BeginRemoval was called for it
  int looks = 0;
};

// Thread-safe; Start and Stop are for one caller. All that it refers to outlives it.
class Doubts {
 public:
  Doubts(const Context& context, InodeTable& inodes, Orphans& orphans, Scheduler& scheduler)
      : context_(context), inodes_(inodes), orphans_(orphans), thread_(scheduler) {}

  void Start();
  void Add(Doubt doubt);
  bool empty() const { return unsettled_ == 0; }
  // The mount ends: each doubt is checked once more, and settled whatever the result.
  void EndSoon() { ending_ = true; }
  // Returns when all are settled.
  void Stop();

 private:
  static constexpr int kLooks = 3;
  static constexpr std::chrono::milliseconds kLookAgain{500};

  void Run();
  bool Settle(Doubt& doubt);
  // Whether it was applied; the table then knows.
  Result<bool> FollowMove(const Place& from, const Place& to);
  // `name`: which it may have lost.
  Result<bool> FollowRemoval(Ino ino, const Place& name);

  const Context& context_;
  InodeTable& inodes_;
  Orphans& orphans_;
  TaskGroup thread_;
  std::atomic<bool> ending_{false};
  std::atomic<size_t> unsettled_{0};

  Mutex mutex_;
  fiber::CondVar changed_;
  std::vector<Doubt> doubts_ GUARDED_BY(mutex_);
  bool stop_ GUARDED_BY(mutex_) = false;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_DOUBTS_H_
