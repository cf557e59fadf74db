// SPDX-License-Identifier: Apache-2.0
//
// Handles: the life of an open file, from open or create to its last close.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_HANDLES_H_
#define METARING_FUSEFS_VFS_OPERATIONS_HANDLES_H_

#include "fusefs/vfs/base/handle.h"
#include "fusefs/vfs/operations/parts.h"

namespace metaring::fusefs::vfs {

struct OpenReply {
  Handle handle;
  bool keeps_pages = false;
  bool needs_flush = false;  // each close(2) must be reported
};
struct CreateReply {
  EntryReply entry;
  OpenReply file;
};

// `flags` are those of open(2). If a reply is not delivered, release its handle and forget its
// entry.
class Handles {
 public:
  explicit Handles(const OperationParts& parts) : parts_(parts) {}

  // kStale: the kernel must look the name up again.
  Result<OpenReply> Open(const Request& request, Ino ino, int flags);
  Result<CreateReply> Create(const Request& request, const Place& name, uint32_t mode, int flags);
  // O_TMPFILE.
  Result<CreateReply> CreateUnnamed(const Request& request, Ino directory, uint32_t mode,
                                    int flags);

  // close(2) by the process `lock_owner`.
  Status Flush(Ino ino, Handle handle, uint64_t lock_owner);
  Status Fsync(const Request& request, Ino ino, Handle handle);
  // The last close.
  void Release(Ino ino, Handle handle);

 private:
  // The handle is counted in OpenCounts already.
  OpenReply Register(const Request& request, const Node& node, int flags);
  Result<Node> LoadForOpen(const Request& request, Ino ino);
  Result<Node> Truncate(const Request& request, const Node& node);
  Result<Node> OpenExisting(const Request& request, Ino ino, int flags);
  Result<CreateReply> CreateExisting(const Request& request, const Node& found, int flags);
  Result<CreateReply> Answer(const Request& request, const Node& node, FlushMark mark, int flags,
                             const Place& name);
  void RefreshBlocks(const Inode& inode, Handle handle);
  void HideLostChanges(Ino ino, Handle handle, const Error& why);

  const OperationParts& parts_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_HANDLES_H_
