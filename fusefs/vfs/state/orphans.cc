// SPDX-License-Identifier: Apache-2.0
#include "fusefs/vfs/state/orphans.h"

namespace metaring::fusefs::vfs {

Result<IfLast> Orphans::BeginRemoval(Ino ino, Ino directory) {
  ASSIGN_OR_RETURN(const bool is_open, parts_.opens.BeginRemoval(ino));
  if (!is_open) return IfLast::kErase;
  if (const Status has_session = AwaitSession(directory); !has_session) {
    EndRemoval(ino, nullptr);
    return Fail(has_session.error());
  }
  return IfLast::kOrphan;
}

void Orphans::NoteRemoved(const Removed& removed) {
  const Ino ino = removed.inode.ino;
  if (removed.inode.IsDirectory() && parts_.options.directory_removed)
    parts_.options.directory_removed(ino);
  if (parts_.options.name_removed) parts_.options.name_removed(ino);
  if (!removed.erased) parts_.inodes.Move(ino, removed.place);
  // An orphan of a shared volume is swept without further notice.
  if (removed.erased || (removed.orphaned && parts_.options.shared)) {
    parts_.inodes.MarkErased(ino, removed.inode);
  }
}

void Orphans::EndRemoval(Ino ino, const Removed* removed) {
  const bool lost_name = removed != nullptr && (removed->erased || removed->orphaned);
  if (lost_name && (removed->erased || parts_.opens.handles(ino) == 0)) {
    parts_.atimes.Forget(ino);
    if (const auto file = parts_.files.Find(ino)) file->Discard();
  }
  if (removed != nullptr && removed->erased && removed->inode.IsRegular() &&
      removed->inode.bytes_allocated > 0) {
    parts_.background.Sweep();
  }
  // On a shared volume the session sweeps orphans, and until then they are files like any other.
  const bool is_orphan = removed != nullptr && removed->orphaned && !parts_.options.shared;
  if (parts_.opens.EndRemoval(ino, is_orphan)) parts_.background.Reclaim(ino);
}

void Orphans::Close(Ino ino) {
  const bool ends_orphan = parts_.opens.Close(ino);
  const auto file = parts_.files.Find(ino);
  // On a shared volume its changes stay pending, because another mount may have it open. They can
  // outlive its entry in the inode table.
  if (file) file->is_removed() = parts_.inodes.FindErased(ino).has_value();
  if (!ends_orphan) return;
  if (file) file->Discard();
  parts_.background.Reclaim(ino);
}

}  // namespace metaring::fusefs::vfs
