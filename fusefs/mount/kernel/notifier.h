// SPDX-License-Identifier: Apache-2.0
//
// Notifier: the notifications that Coherence sends to the kernel. The FUSE session implements it.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_NOTIFIER_H_
#define METARING_FUSEFS_MOUNT_KERNEL_NOTIFIER_H_

#include <cstdint>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs::mount {

// Thread-safe. Call it only on the threads of the Invalidator.
class Notifier {
 public:
  virtual ~Notifier() = default;
  // False if the kernel does not have the inode.
  virtual bool DropAttributes(Ino ino) = 0;
  // Drops the file's pages and attributes. Waits for locked pages.
  virtual void DropPages(Ino ino) = 0;
  // Does nothing if the kernel has this size or a larger one. May wait for the last page.
  virtual void RaiseSize(Ino ino, int64_t size) = 0;
  // Makes the kernel look the name up again. Waits for the lock of its directory. The entry stays
  // hashed, so working directories and mounts below it are not affected. Needs
  // KernelIo::expires_entries.
  virtual void ExpireEntry(const Place& name) = 0;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_NOTIFIER_H_
