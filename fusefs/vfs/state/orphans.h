// SPDX-License-Identifier: Apache-2.0
//
// Orphans: what the mount does when a file loses a name or its last handle.
//
// A file that loses its last name while it is open must be kept. So a removal is announced for its
// inode first (cache/open_counts.h), and ended here with its outcome.
#ifndef METARING_FUSEFS_VFS_STATE_ORPHANS_H_
#define METARING_FUSEFS_VFS_STATE_ORPHANS_H_

#include <functional>

#include "fusefs/vfs/state/background.h"

namespace metaring::fusefs::vfs {

// Thread-safe. All that it refers to outlives it.
class Orphans {
 public:
  struct Parts {
    const Options& options;
    InodeTable& inodes;
    OpenCounts& opens;
    OpenFiles& files;
    PendingAtimes& atimes;
    Background& background;
    std::function<Status(Ino directory)> await_session;
  };
  explicit Orphans(Parts parts) : parts_(std::move(parts)) {}

  // Before a file of `directory` is left open without a name. Only the mount's session keeps other
  // mounts from deleting it, and a running mount may not have noticed its eviction yet.
  Status AwaitSession(Ino directory) const { return parts_.await_session(directory); }
  // After an error there is no removal to end.
  Result<IfLast> BeginRemoval(Ino ino, Ino directory);
  // After Unlink, Rmdir and Rename, while the move is still announced.
  void NoteRemoved(const Removed& removed);
  // After NoteRemoved and the end of the move. `removed` is null if nothing was removed.
  void EndRemoval(Ino ino, const Removed* removed);
  // Ends a handle that OpenCounts has counted.
  void Close(Ino ino);

 private:
  const Parts parts_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_ORPHANS_H_
