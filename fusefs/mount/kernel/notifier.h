// SPDX-License-Identifier: Apache-2.0
//
// Notifier: the notifications that a recall sends to the kernel. The FUSE session implements it.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_NOTIFIER_H_
#define METARING_FUSEFS_MOUNT_KERNEL_NOTIFIER_H_

#include "fusefs/meta/inode.h"

namespace metaring::fusefs::mount {

// Thread-safe. Call it only on the threads of the Invalidator.
class Notifier {
 public:
  virtual ~Notifier() = default;
  // False if the kernel does not have the inode.
  virtual bool DropAttributes(Ino ino) = 0;
  // Makes the kernel look the name up again. Waits for the lock of its directory. The entry stays
  // hashed, so working directories and mounts below it are not affected. Needs
  // KernelIo::expires_entries.
  virtual void ExpireEntry(const Place& name) = 0;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_NOTIFIER_H_
