// SPDX-License-Identifier: Apache-2.0
//
// When a direct write beyond the end of a file fails, the kernel truncates the file to the size
// that it has cached (fuse_do_truncate in fs/fuse/file.c). On a cluster volume that size can be
// old, so this rollback would delete what other clients have appended.
//
// Its SETATTR is the same as that of ftruncate(2). The caller's system call tells them apart. If
// the caller cannot be inspected, the first truncation after a failed direct write is taken for a
// rollback, unless its size rules that out. The kernel ignores an error for a rollback, and a
// program sees it, so that wrong guess is never silent. The rollback of such a caller's write that
// never reached the mount, as with EFAULT, cannot be recognised.
#ifndef METARING_FUSEFS_VFS_OPERATIONS_WRITE_ROLLBACK_H_
#define METARING_FUSEFS_VFS_OPERATIONS_WRITE_ROLLBACK_H_

#include <cstdint>

#include "fusefs/vfs/operations/content.h"

namespace metaring::fusefs::vfs {

// Before the reply to each write that bypasses the page cache.
void NoteDirectWriteOutcome(const OperationParts& parts, const Access& access, int64_t offset,
                            bool has_failed);

// Call it once for each truncation through a handle.
bool MayBeWriteRollback(const OperationParts& parts, const Request& request, Ino ino, Handle handle,
                        int64_t size);

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_WRITE_ROLLBACK_H_
