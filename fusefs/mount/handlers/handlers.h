// SPDX-License-Identifier: Apache-2.0
//
// The request handlers, by theme. Each checks the request's arguments, calls one operation of
// fusefs/vfs, and answers exactly once, by libfuse's contracts in fuse_lowlevel.h.
#ifndef METARING_FUSEFS_MOUNT_HANDLERS_HANDLERS_H_
#define METARING_FUSEFS_MOUNT_HANDLERS_HANDLERS_H_

#include <sys/stat.h>

#include <string>

#include "fusefs/mount/handover/crash_journal.h"
#include "fusefs/mount/kernel/fuse_api.h"
#include "fusefs/mount/kernel/fuse_kernel.h"
#include "fusefs/mount/kernel/reply.h"
#include "fusefs/vfs/filesystem.h"

namespace metaring::fusefs::mount {

// The user data of the libfuse session.
struct Served {
  vfs::Filesystem& filesystem;
  FuseKernel& kernel;
  std::string store_directory;      // whose disk statfs reports; empty: unknown
  CrashJournal* journal = nullptr;  // only with -o restart
};

// Each sets the handlers of its theme.
void AddLookupHandlers(fuse_lowlevel_ops& handlers);     // lookup, forget, forget_multi, statfs
void AddAttributeHandlers(fuse_lowlevel_ops& handlers);  // getattr, setattr
void AddNamespaceHandlers(fuse_lowlevel_ops& handlers);  // mknod to rename, and readlink
void AddDirectoryHandlers(fuse_lowlevel_ops& handlers);  // opendir, readdir, readdirplus, fsyncdir
void AddXattrHandlers(fuse_lowlevel_ops& handlers);
void AddOpenHandlers(fuse_lowlevel_ops& handlers);     // create, open, flush, fsync, release
void AddContentHandlers(fuse_lowlevel_ops& handlers);  // read, write, lseek, fallocate, copy
void AddLockHandlers(fuse_lowlevel_ops& handlers);     // getlk, setlk, flock
void AddInit(fuse_lowlevel_ops& handlers);             // init: what is asked of the kernel

// One request that is being answered.
struct Call {
  explicit Call(fuse_req_t raw);

  // For a node id that may be a regular file's. Any other is its inode number.
  Ino InoOf(fuse_ino_t node_id) const { return filesystem.aliases().InoOf(node_id); }
  struct stat ToStat(const Inode& inode) const;
  fuse_entry_param ToEntry(const vfs::EntryReply& entry) const;
  // Tells the crash journal which handles of the file no longer have an exclusive lock.
  void CheckLockers(fuse_ino_t node_id) const;

  void Answer(const Status& status);
  void Answer(const Result<vfs::AttributeReply>& attributes);
  // Forgets the entry again if the answer is not delivered.
  void Answer(const Result<vfs::EntryReply>& entry);

  const Served& served;
  vfs::Filesystem& filesystem;
  const vfs::Request request;
  Reply reply;
};

inline vfs::Handle HandleOf(const fuse_file_info& file) {
  return vfs::Handle(file.fh);
}

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDLERS_HANDLERS_H_
