// SPDX-License-Identifier: Apache-2.0
//
// The request handlers, by theme. Each answers its request exactly once, by libfuse's contracts in
// fuse_lowlevel.h; permission has been checked by the kernel (default_permissions).
#ifndef METARING_FUSEFS_MOUNT_HANDLERS_HANDLERS_H_
#define METARING_FUSEFS_MOUNT_HANDLERS_HANDLERS_H_

#include "fusefs/mount/filesystem/filesystem.h"
#include "fusefs/mount/kernel/fuse_api.h"

namespace metaring::fusefs::mount {

// Each sets the handlers of its theme.
void AddLookupHandlers(fuse_lowlevel_ops& handlers);     // lookup, forget, forget_multi, statfs
void AddAttributeHandlers(fuse_lowlevel_ops& handlers);  // getattr, setattr
void AddNamespaceHandlers(fuse_lowlevel_ops& handlers);  // mknod, mkdir, symlink, link, readlink
void AddRemovalHandlers(fuse_lowlevel_ops& handlers);    // unlink, rmdir, rename
void AddDirectoryHandlers(fuse_lowlevel_ops& handlers);  // opendir, readdir, readdirplus, fsyncdir
void AddXattrHandlers(fuse_lowlevel_ops& handlers);
void AddOpenHandlers(fuse_lowlevel_ops& handlers);     // create, open, flush, fsync, release
void AddContentHandlers(fuse_lowlevel_ops& handlers);  // read, write, lseek, fallocate, copy
void AddLockHandlers(fuse_lowlevel_ops& handlers);     // getlk, setlk, flock
void AddInit(fuse_lowlevel_ops& handlers);             // init: what is asked of the kernel

// Bits of a file handle (fuse_file_info::fh).
inline constexpr uint64_t kHandleWrites = 1;
inline constexpr uint64_t kHandleReads = 2;
inline constexpr uint64_t kHandleDirect = 4;  // its reads and writes bypass the page cache
inline constexpr uint64_t kHandleSync = 8;    // opened with O_SYNC or O_DSYNC
// The top 16 bits hold WriteLeases::fences() as of the open.
inline constexpr int kHandleFencesShift = 48;

// kIo if the file's buffered changes were discarded while this handle was open.
inline Status CheckNotFenced(const Filesystem& filesystem, Ino ino, const fuse_file_info* handle) {
  if (handle == nullptr) return {};
  return filesystem.write_leases.CheckHandle(
      ino, static_cast<uint16_t>(handle->fh >> kHandleFencesShift));
}

// Above the flags: a number that tells the handles of a mount apart, for their locks.
inline constexpr int kHandleIdShift = 8;
inline constexpr uint64_t kHandleIdMax = (uint64_t{1} << 40) - 1;
inline uint64_t HandleId(uint64_t fh) {
  return (fh >> kHandleIdShift) & kHandleIdMax;
}

// What open, flush and release do for locks. A close reports `flushed`, or else a lost lock.
void PrepareHandleForLocks(const Filesystem& filesystem, fuse_file_info& file);
Status UnlockAtClose(Filesystem& filesystem, Ino ino, const fuse_file_info* file, Status flushed);
void UnlockAtRelease(Filesystem& filesystem, Ino ino, const fuse_file_info* file);

// Who made the request.
Caller CallerOf(const Reply& reply);
// Answers with an entry, and takes it back if the answer did not arrive. `node` was read after
// `mark`. `name` is the place of the entry.
void AnswerEntry(Filesystem& filesystem, Reply& reply, const Result<Node>& node, FlushMark mark,
                 const Place& name = {});

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDLERS_HANDLERS_H_
