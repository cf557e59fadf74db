// SPDX-License-Identifier: Apache-2.0
//
// The permission rules that the kernel cannot apply for this filesystem.
//
// The kernel checks permissions (default_permissions) on the inode that it has cached for a name.
// UNLINK, RMDIR, RENAME and CREATE then send only the name, which another mount may have given to a
// different inode meanwhile. The rules that depend on that inode are applied again here, to the
// inode that the transaction changes. The kernel also leaves clearing set-group-ID to the mount.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_PERMISSION_RULES_H_
#define METARING_FUSEFS_VFS_OPERATIONS_PERMISSION_RULES_H_

#include "fusefs/vfs/operations/parts.h"

namespace metaring::fusefs::vfs {

// Enforces the sticky bit (inode(7)), and write permission on a directory that gets a new parent
// (rename(2)). Empty on an embedded volume, where the kernel's cache is exact.
EntryCheck EntryCheckFor(const OperationParts& parts, const Request& request);

// True only if the kernel would certainly allow this open(2): the caller owns the file, and the
// owner's bits grant the access in `flags`.
bool OwnerMayOpen(const Request& request, const Inode& inode, int flags);

// Whether a write, truncate, fallocate or chown by the caller clears a set-group-ID bit that has no
// group execute bit. It does unless the caller is in the file's group or has CAP_FSETID.
bool ClearsPlainSgid(const Kernel& kernel, const Request& caller, const Inode& inode);

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_PERMISSION_RULES_H_
