// SPDX-License-Identifier: Apache-2.0
//
// FirstParts: lets a mount buffer only one first part of a split append beyond its ample quota.
//
// Such a part must be buffered, so that it is stored together with the second one. But quotas do
// not count it until then, so several of them could together exceed a small quota by far.
#ifndef METARING_FUSEFS_VFS_STATE_FIRST_PARTS_H_
#define METARING_FUSEFS_VFS_STATE_FIRST_PARTS_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>

#include "fusefs/cache/open_files.h"
#include "fusefs/cache/turn.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs::vfs {

// Thread-safe. `files` outlives it.
class FirstParts {
 public:
  FirstParts(OpenFiles& files, std::chrono::nanoseconds wait_max)
      : files_(files), wait_max_(wait_max) {}

  // Flushes the previous part, and then calls `buffer`, which buffers a part that `thread` has
  // written to `ino`. kCancelled or kDeadlineExceeded while it waits for another caller.
  Status Replace(Ino ino, uint32_t thread, const std::function<Status()>& buffer);

 private:
  Status TakeTurn();
  void FlushLast(Ino ino, uint32_t thread);

  OpenFiles& files_;
  const std::chrono::nanoseconds wait_max_;
  std::optional<Ino> last_;  // the file of the last part; belongs to the caller who has the turn

  Mutex mutex_;
  Turn turn_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_FIRST_PARTS_H_
