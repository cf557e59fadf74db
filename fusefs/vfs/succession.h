// SPDX-License-Identifier: Apache-2.0
//
// Succession: brings a running core to rest and saves its state, or starts a new core from that.
//
// All changes are stored first, so the state has none. Leases are not part of it either: the kernel
// stops caching beforehand, and the successor checks the pages of open files.
#ifndef METARING_FUSEFS_VFS_SUCCESSION_H_
#define METARING_FUSEFS_VFS_SUCCESSION_H_

#include <functional>

#include "fusefs/vfs/operations/parts.h"

namespace metaring::fusefs::vfs {

struct SavedCore {
  Ino root = kRootIno;
  SavedInodes inodes;
  ByInode<SavedOpen> opens;
  std::vector<SavedWriters> writers;
  ByInode<OpenDirectory> directories;
  Losses::Saved losses;
  Rescuer::Counts rescued;
  LockService::Saved locks;
  SavedSession session;
};

// One caller, except for IsClean, HasUnreportedLoss and LearnAncestors. All that it refers to
// outlives it.
class Succession {
 public:
  // `grants` and `buffer` may be null.
  Succession(const OperationParts& parts, Rescuer& rescuer, KernelGrants* grants,
             writeback::Buffer* buffer)
      : parts_(parts), rescuer_(rescuer), grants_(grants), buffer_(buffer) {}

  // Returns how long the kernel may still cache anything that depends on a lease.
  std::chrono::nanoseconds SuspendCaching();
  void ResumeCaching();
  // Makes all changes durable, also those of unlinked files.
  Status Flush();
  // No change is unflushed.
  bool IsClean() const;
  bool HasUnreportedLoss(Ino ino) const { return !parts_.losses.Peek(ino); }
  // A notification can be waiting for a request that has not been read.
  bool IsNotifying() const { return !parts_.invalidator.is_idle(); }
  // Flush would wait for the rest of a split append, which may be a request that has not been read.
  bool AwaitsSecondPart() const;
  // After Flush, while no request runs. If it succeeds, the core must not serve another one.
  bool TryFreeze();

  // Both leave out the session.
  SavedCore Save() const;
  void Restore(SavedCore saved);
  // After the successor has started.
  void CheckOpenFiles();

  // After a crash: later lookups of the file give the kernel a new inode.
  void ReplaceInode(Ino ino) { parts_.inodes.ReplaceForGood(ino); }
  // After a crash, a working directory can be in use without a lookup. A loss below it must still
  // reach the directories above it.
  void LearnAncestors(Ino ino);
  // Runs `send` on a thread that may notify the kernel, and waits at most `timeout` for it.
  void Notify(std::function<void()> send, std::chrono::nanoseconds timeout);

 private:
  const OperationParts& parts_;
  Rescuer& rescuer_;
  KernelGrants* const grants_;
  writeback::Buffer* const buffer_;
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_SUCCESSION_H_
