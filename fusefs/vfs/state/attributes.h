// SPDX-License-Identifier: Apache-2.0
//
// Attributes: an inode as stat(2) must show it, which is its record with all unflushed changes.
#ifndef METARING_FUSEFS_VFS_STATE_ATTRIBUTES_H_
#define METARING_FUSEFS_VFS_STATE_ATTRIBUTES_H_

#include <optional>

#include "fusefs/cache/open_directories.h"
#include "fusefs/cache/open_files.h"
#include "fusefs/cache/pending_atimes.h"
#include "fusefs/vfs/base/options.h"
#include "fusefs/vfs/state/locator.h"

namespace metaring::fusefs::vfs {

// Thread-safe. All that it refers to outlives it.
class Attributes {
 public:
  struct Parts {
    const Context& context;
    const Options& options;
    bool has_leases;
    InodeTable& inodes;
    Locator& locator;
    OpenFiles& files;
    OpenDirectories& directories;
    PendingAtimes& atimes;
  };
  explicit Attributes(const Parts& parts) : parts_(parts) {}

  // Also of an inode that is deleted, but that the kernel still refers to.
  Result<Inode> Of(Ino ino);
  // Take it before reading a record for Current (cache/flush_marks.h).
  FlushMark Mark() const { return parts_.files.marks().Now(); }
  // Overlays a record that was read after `mark`. Reads it again if a flush overtook the read.
  Result<Inode> Current(Inode stored, FlushMark mark);
  // Overlays without that check. False as OpenFile::Overlay.
  bool Overlay(Inode& inode) const;

  // Those of a directory, if the mount has no leases and knows them without a read. The kernel may
  // keep them for the rest of attr_timeout.
  struct Recent {
    Inode inode;
    double timeout_seconds = 0;
  };
  std::optional<Recent> OfRecentDirectory(Ino ino) const;

  // Whether a read must update the inode's access time.
  bool IsAccessDue(const Inode& inode) const;
  // True if there is now an access time to store.
  bool NoteAccess(const Inode& inode);

  bool MayHideHoles(const Inode& inode) const;  // see ops/seek_content.h

  Time Now() const { return TimeFromNanos(parts_.context.clock.WallNanos()); }

 private:
  // False if a flush came between the read and the overlay.
  bool TryOverlay(Inode& inode, FlushMark mark) const;
  std::optional<Inode> OfRemoved(Ino ino, const Error& error) const;

  const Parts parts_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_ATTRIBUTES_H_
