// SPDX-License-Identifier: Apache-2.0
//
// CrashGuard: keeps the journal of a mount with -o restart, and fences what a crash has left.
//
// A file that was open at the crash may have lost writes or locks. Its inode in the kernel is
// *dead*: the pages are dropped, and every request fails with ESTALE. The next lookup gives the
// file another inode. All other inodes stay valid, and the core learns of them again by lookups.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_CRASH_GUARD_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_CRASH_GUARD_H_

#include <unordered_set>

#include "fusefs/mount/handover/crash_journal.h"
#include "fusefs/mount/handover/format.h"
#include "fusefs/mount/kernel/fuse_kernel.h"
#include "fusefs/mount/setup/source.h"
#include "fusefs/vfs/filesystem.h"

namespace metaring::fusefs::mount {

// Releases the leases and locks of the daemon that has crashed.
Status EndCrashedSession(const CrashJournal& journal, const OpenedVolume& opened);
// Other clients may have moved the journal's directories without the crashed daemon knowing.
Status NoteStoredAncestors(CrashJournal& journal, client::Kv& kv, Ino root);
// The state that the next daemon starts from.
Handover StateAfterCrash(CrashJournal& journal, const MountRecord& record);

// The last four are thread-safe. Its arguments outlive it.
class CrashGuard {
 public:
  CrashGuard(CrashJournal& journal, vfs::Filesystem& filesystem,
             const std::vector<uint64_t>& dead_nodes);

  // After a crash, between the start of the core and the first request.
  void FenceOpenFiles(FuseKernel& kernel);
  std::vector<uint64_t> dead_nodes() const { return {dead_nodes_.begin(), dead_nodes_.end()}; }

  // For ServeOptions.
  bool Refuses(const RequestExtras& request);
  void NoteReply(const RequestExtras& request);
  // After a crash, the inode may have that name again.
  void NoteRemovedName(Ino ino);
  // Call it several times a second.
  void ForgetStoredChanges();

 private:
  void FenceLockers();
  void NoteChange(Ino ino, const std::function<Ino(Ino)>& parent_of);

  CrashJournal& journal_;
  vfs::Filesystem& filesystem_;
  std::unordered_set<uint64_t> dead_nodes_;  // constant while requests are served
  Mutex lockers_mutex_;                      // orders the calls of FenceLockers
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_CRASH_GUARD_H_
