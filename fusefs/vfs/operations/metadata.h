// SPDX-License-Identifier: Apache-2.0
//
// Metadata: the operations on attributes and xattrs, and statfs.
//
// A change by path is stored before it is acknowledged. A change through a descriptor that is open
// for writing may wait for the file's content. Shrinking a file always goes to the store at once,
// after what was written before it.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_METADATA_H_
#define METARING_FUSEFS_VFS_OPERATIONS_METADATA_H_

#include <optional>
#include <string>
#include <vector>

#include "fusefs/vfs/base/handle.h"
#include "fusefs/vfs/operations/parts.h"

namespace metaring::fusefs::vfs {

struct Space {
  VolumeUsage used;
  Usage limits;  // 0: none
};

class Metadata {
 public:
  explicit Metadata(const OperationParts& parts) : parts_(parts) {}

  // The kernel names a handle when it revalidates the file for a read or a seek.
  Result<AttributeReply> Get(const Request& request, Ino ino, std::optional<Handle> reader);
  // The kernel names a handle only for ftruncate, and to roll back a failed direct write.
  Result<AttributeReply> Set(const Request& request, Ino ino, PendingAttributes change,
                             std::optional<Handle> handle);
  Time Now() const { return parts_.attributes.Now(); }

  Status SetXattr(const Request& request, Ino ino, SetXattrRequest set);
  Result<Bytes> GetXattr(Ino ino, const std::string& name);
  Result<std::vector<std::string>> ListXattrs(const Request& request, Ino ino);
  Status RemoveXattr(const Request& request, Ino ino, const std::string& name);

  // Of the volume, or of the inode's directory quota that has the least room.
  Result<Space> StatVolume(Ino ino);

 private:
  Status AdmitGet(const Request& request, const Inode& inode, std::optional<Handle> reader);
  bool MayBuffer(const Request& request, OpenFile& file, const PendingAttributes& change,
                 bool by_handle);
  // Nothing: the change must go to the store.
  std::optional<Status> TryToBuffer(const Request& request, OpenFile& file,
                                    PendingAttributes change, bool by_handle);
  Result<Node> Store(const Request& request, Ino ino, const PendingAttributes& change);
  Result<Inode> Change(const Request& request, Ino ino, PendingAttributes change, bool by_handle);
  Result<Inode> ChangeErased(Ino ino, const PendingAttributes& change, Error error);
  Result<Inode> SkipRollback(Ino ino, int64_t size);
  Status ChangeXattr(const Request& request, Ino ino,
                     const std::function<Result<Node>(const InodeRef&)>& change);

  const OperationParts& parts_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_METADATA_H_
