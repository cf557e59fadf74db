// SPDX-License-Identifier: Apache-2.0
//
// Recalls: takes out of the kernel's caches what a lease has covered, and then releases the lease.
//
// Each recall runs on a fiber and hands its notifications to the Invalidator. Every wait is
// limited, because the kernel may hold a lock for a request of this mount that waits for the very
// client that sent the recall.
#ifndef METARING_FUSEFS_VFS_COHERENCE_RECALLS_H_
#define METARING_FUSEFS_VFS_COHERENCE_RECALLS_H_

#include <atomic>
#include <memory>
#include <vector>

#include "fusefs/cache/kernel_grants.h"
#include "fusefs/vfs/coherence/revalidator.h"
#include "fusefs/vfs/state/file_leases.h"

namespace metaring::fusefs::vfs {

// Thread-safe; Start and Stop are for one caller. All that it refers to outlives it.
class Recalls {
 public:
  struct Parts {
    const Context& context;
    LeasedKv* leases;      // null: it does nothing
    KernelGrants* grants;  // null without leases
    InodeTable& inodes;
    FileLeases& file_leases;
    KernelPages& pages;
    Revalidator& revalidator;
    Invalidator& invalidator;
    Kernel& kernel;
    Scheduler& scheduler;
  };
  explicit Recalls(const Parts& parts) : parts_(parts), tasks_(parts.scheduler) {}

  void Start();
  // Releases all leases and waits for the recalls in progress.
  void Stop();

  // The write-back buffer is about to give these places up. Invalidates what the kernel caches of
  // those that have no read lease.
  void Uncover(const std::vector<Ino>& homes);
  // After a rename: the kernel moves the entry, and the record is at `moved.place` now.
  // If no lease covers the new name, this waits up to a second for the entry to time out.
  void NoteRenamed(const Request& request, const Place& from, const Place& to, const Node& moved);

 private:
  using Grants = std::shared_ptr<const KernelGrants::Group>;

  void Recall(const lease::LeasePtr& lease);
  Grants Invalidate(Ino home);
  void DropPages(Ino home);
  void ExpireEntries(Ino directory, const Grants& grants);
  void ExpireRecentEntriesAgain(Ino directory, const Grants& grants);
  void SendExpiry(const Place& name, const KernelGrants::Period& period);
  KernelGrants::Cover LeaseAgain(const Place& name, Ino ino, const KernelGrants::Period& period);
  void EndMovedEntry(Ino old_parent, const Place& name, const KernelGrants::MovedEntry& entry);
  void DropAttributes(const Grants& grants);
  int64_t Now() const { return parts_.context.clock.MonotonicNanos(); }

  const Parts parts_;
  TaskGroup tasks_;
  std::atomic<bool> is_running_{false};
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_COHERENCE_RECALLS_H_
