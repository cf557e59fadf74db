// SPDX-License-Identifier: Apache-2.0
//
// SizeUpdater: lowers the size that the kernel caches of a file that another client has shortened.
//
// Only a reply lowers it, and the kernel discards a reply that a notification or a write has
// overtaken (fuse_change_attributes in fs/fuse/inode.c). The mount cannot tell whether that happens
// to a program's GETATTR. So it first sends one itself, whose effect it can check.
#ifndef METARING_FUSEFS_VFS_COHERENCE_SIZE_UPDATER_H_
#define METARING_FUSEFS_VFS_COHERENCE_SIZE_UPDATER_H_

#include <chrono>
#include <optional>
#include <set>

#include "fusefs/cache/inode_table.h"
#include "fusefs/vfs/base/invalidator.h"

namespace metaring::fusefs::vfs {

// Thread-safe. All that it refers to outlives it, and the invalidator stops before it ends.
class SizeUpdater {
 public:
  struct Parts {
    InodeTable& inodes;
    Invalidator& invalidator;
    Kernel& kernel;
    std::chrono::nanoseconds wait_max;
  };
  explicit SizeUpdater(const Parts& parts) : parts_(parts) {}

  // Before the reply to a GETATTR that names a handle, after its attributes were observed. It fails
  // only for a call that may be lseek(2).
  Status Lower(const Request& request, Ino ino);

 private:
  // An update can wait for a notification, so most of the invalidator's threads must stay free.
  static constexpr size_t kRunningMax = 4;

  bool MayBeTooLarge(Ino ino) const;
  uint32_t WritesTo(Ino ino) const;
  // Nothing if it cannot start now, or has not ended within `timeout`.
  std::optional<Kernel::SizeUpdate> Attempt(const Request& request, Ino ino,
                                            std::chrono::nanoseconds timeout);
  Kernel::SizeUpdate Send(const Request& request, Ino ino);

  const Parts parts_;
  Mutex mutex_;
  std::set<Ino> running_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_COHERENCE_SIZE_UPDATER_H_
