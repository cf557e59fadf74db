// SPDX-License-Identifier: Apache-2.0
//
// Finds out from /proc which processes work under a lock. FUSE names only the process that took it.
#ifndef METARING_FUSEFS_MOUNT_KERNEL_LOCK_HOLDERS_H_
#define METARING_FUSEFS_MOUNT_KERNEL_LOCK_HOLDERS_H_

#include <sys/types.h>

#include <cstdint>
#include <span>

#include "fusefs/locks/lock_request.h"

namespace metaring::fusefs::mount {

// Whether `thread` belongs to a holder of one of these locks, or to a descendant. True if that
// cannot be ruled out. `device` is the mount's, as DeviceOf returns it.
//
// The holders are the process that took the lock, and every process that has the file open: a lock
// can belong to a descriptor that several processes share, as after `flock 9` in a shell.
bool MayWorkUnderAny(pid_t thread, std::span<const LockHolder> locks, uint64_t device);

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_KERNEL_LOCK_HOLDERS_H_
