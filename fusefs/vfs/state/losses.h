// SPDX-License-Identifier: Apache-2.0
//
// Losses: the one error state of each file. It records which files have lost acknowledged changes,
// and decides who gets the error.
//
// Every handle that was open at the loss fails until it is closed. In write-back mode a file can
// lose changes after its last close, so it is also marked: its next fsync, rename or link fails,
// once. One process therefore cannot consume the error of another file.
#ifndef METARING_FUSEFS_VFS_STATE_LOSSES_H_
#define METARING_FUSEFS_VFS_STATE_LOSSES_H_

#include <atomic>
#include <cstdint>
#include <unordered_map>
#include <unordered_set>

#include "fusefs/cache/file_store.h"
#include "fusefs/cache/saved_caches.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs::vfs {

// Thread-safe. Its mutex is innermost.
class Losses {
 public:
  struct Fence {
    HandleId first_valid = {};
    Error why = {};
  };
  struct Saved {
    uint64_t next_handle = 0;
    ByInode<Fence> fences = {};
    std::vector<Ino> marks = {};
    Error last_loss = {};
  };

  HandleId NewHandle() { return HandleId{next_handle_++}; }

  // All handles of the file that exist now fail with `why`.
  void FenceHandles(Ino ino, const Error& why);
  Status CheckHandle(Ino ino, HandleId handle) const;
  // The file has no handle any more. `opened_later`: drawn by NewHandle before that was checked.
  // True if this has ended its fence.
  bool NoteClosed(Ino ino, HandleId opened_later);
  bool has_fences() const { return has_fences_; }

  // Marks `inodes` and `root`. A mark stays until it is consumed.
  void Mark(const std::unordered_set<Ino>& inodes, Ino root, const Error& why);
  bool has_marks() const { return has_marks_; }
  // The error of a marked inode. Consume also removes the mark.
  Status Peek(Ino ino) const;
  Status Consume(Ino ino);

  Saved Save() const;
  void Restore(const Saved& saved);

 private:
  std::atomic<uint64_t> next_handle_{0};
  std::atomic<bool> has_fences_{false};
  std::atomic<bool> has_marks_{false};

  mutable Mutex mutex_;
  std::unordered_map<Ino, Fence> fences_ GUARDED_BY(mutex_);
  std::unordered_set<Ino> marks_ GUARDED_BY(mutex_);
  Error last_loss_ GUARDED_BY(mutex_) = {};
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_LOSSES_H_
