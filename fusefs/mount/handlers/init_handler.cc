// SPDX-License-Identifier: Apache-2.0
//
// What is asked of the kernel at INIT.
//
//  - POSIX_ACL, DONT_MASK: the kernel checks ACLs; a default ACL takes the umask's place, so the
//  umask
//    comes with each request and the operations apply it.
//  - READDIRPLUS, adaptive: a listing that is followed by stats brings the attributes with it.
//  - PARALLEL_DIROPS, ASYNC_READ, ASYNC_DIO: nothing here needs the kernel to queue them up.
//  - CACHE_SYMLINKS: targets never change.
//  - EXPORT_SUPPORT: "." and ".." are looked up by number.
//  - No ATOMIC_O_TRUNC: the kernel sends OPEN without the inode's lock, so an append could land at
//    the old end of the emptied file. It also makes some checks, such as for ETXTBSY, only after
//    OPEN. Without the flag it truncates by SETATTR, under the lock and after all checks.
//  - No WRITEBACK_CACHE: with it the kernel keeps the times and the size of a file as its own truth
//  and
//    hands them over when it likes, so a close or an fsync of one file could not promise what this
//    mount does, and one log write at close already gathers all writes.
//  - AUTO_INVAL_DATA, only under leases: the kernel revalidates a file's attributes before it reads
//    cached pages. Otherwise nobody else changes files, or pages are dropped at each open.
//  - POSIX_LOCKS, FLOCK_LOCKS, unless the kernel is to keep the locks (vfs::LockKeeper).
//  - No SPLICE: content is checksummed and merged in memory, so it is copied anyway.
// FUSE_HANDLE_KILLPRIV_V2 and FUSE_SETXATTR_EXT, and PARALLEL_DIROPS, which libfuse loses, are
// added by KernelIo.
//
// An upgraded mount keeps the flags of its first daemon. A release that changes them must go by
// MountRecord::first_format.
#include "fusefs/mount/handlers/handlers.h"
#include "fusefs/mount/kernel/request_loop.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

constexpr unsigned kWanted = FUSE_CAP_POSIX_ACL | FUSE_CAP_DONT_MASK | FUSE_CAP_READDIRPLUS |
                             FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_PARALLEL_DIROPS |
                             FUSE_CAP_ASYNC_READ | FUSE_CAP_ASYNC_DIO | FUSE_CAP_CACHE_SYMLINKS |
                             FUSE_CAP_EXPORT_SUPPORT;
constexpr unsigned kReadaheadBytesMax = 1 << 20;
constexpr unsigned kBackgroundRequestsMax = 64;
static_assert(kWriteBytesMax <= kAppendBytesMax, "one request must fit into one append");

void HandleInit(void* userdata, fuse_conn_info* connection) {
  const vfs::Filesystem& filesystem = static_cast<const Served*>(userdata)->filesystem;
  const vfs::Options& options = filesystem.options();
  unsigned wanted = kWanted;
  if (filesystem.volume().leases() != nullptr) wanted |= FUSE_CAP_AUTO_INVAL_DATA;
  if (options.lock_keeper != vfs::LockKeeper::kKernel)
    wanted |= FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS;
  // The kernel sends the parts of a large O_DIRECT write in parallel, but appends need their order.
  if (options.shared) wanted &= ~unsigned{FUSE_CAP_ASYNC_DIO};
  if (options.strict_atime) wanted &= ~unsigned{FUSE_CAP_CACHE_SYMLINKS};
  connection->want = wanted & connection->capable;
  connection->max_write = kWriteBytesMax;
  connection->max_readahead = kReadaheadBytesMax;
  connection->max_background = kBackgroundRequestsMax;
  connection->time_gran = 1;
  LogDebug("mount", "kernel protocol {}.{}, capabilities {:#x} of {:#x}", connection->proto_major,
           connection->proto_minor, connection->want, connection->capable);
}

}  // namespace

void AddInit(fuse_lowlevel_ops& handlers) {
  handlers.init = HandleInit;
}

}  // namespace metaring::fusefs::mount
