// SPDX-License-Identifier: Apache-2.0
//
// RootMapping: the kernel calls the root of every mount node 1, which in a volume is the volume's
// root. For a mount of a subdirectory the two numbers are exchanged here, in the messages of
// linux/fuse.h, so that handlers and caches see only the volume's inode numbers.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_ROOT_MAPPING_H_
#define METARING_FUSEFS_MOUNT_KERNEL_ROOT_MAPPING_H_

#include <sys/uio.h>

#include <cstddef>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs::mount {

// Immutable.
class RootMapping {
 public:
  RootMapping() = default;
  explicit RootMapping(Ino root) : root_(root) {}

  Ino ino() const { return root_; }

  // Each changes a message in place, and leaves one alone that is too short.
  void AmendRequest(char* buffer, size_t length) const;
  void AmendLookupReply(const iovec* parts, int count) const;
  // Anything but an invalidation is left alone.
  void AmendNotification(const iovec* parts, int count) const;

 private:
  Ino root_ = kRootIno;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_ROOT_MAPPING_H_
