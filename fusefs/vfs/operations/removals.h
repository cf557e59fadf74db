// SPDX-License-Identifier: Apache-2.0
//
// Removals: unlink, rmdir and rename.
//
// Whether a file that loses its last name must be kept depends on whether it is open. So the name
// is looked up first, the removal is announced for that inode, and the transaction requires that
// the name still refers to it.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_REMOVALS_H_
#define METARING_FUSEFS_VFS_OPERATIONS_REMOVALS_H_

#include <string>

#include "fusefs/vfs/operations/parts.h"

namespace metaring::fusefs::vfs {

struct RenameFlags {
  bool no_replace = false;
  bool exchange = false;
  bool whiteout = false;
};

class Removals {
 public:
  explicit Removals(const OperationParts& parts) : parts_(parts) {}

  Status Unlink(const Request& request, const Place& name);
  Status Rmdir(const Request& request, const Place& name);
  // kStale if the kernel must look the names up again.
  Status Rename(const Request& request, const Place& from, const Place& to, RenameFlags flags);

 private:
  Status UnlinkOnce(const Place& name, const EntryCheck& check);
  bool NeedsFreshLookup(const Request& request, const Place& from, const Place& to, bool exchange);
  Status PrepareRename(const Place& from, const Place& to, bool exchange);
  Status RenameOnce(const Request& request, RenameRequest rename);
  void NoteRenamed(const Renamed& renamed);
  void FollowRename(const Request& request, const Place& from, const Place& to, const Node& moved);

  const OperationParts& parts_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_REMOVALS_H_
