// SPDX-License-Identifier: Apache-2.0
//
// KernelPages: keeps the pages and the size that the kernel caches of a file on a cluster volume
// current. cache/page_state.h and cache/tail_guards.h explain the kernel's behaviour.
//
// On an embedded volume every change goes through the kernel, so only failed writes need care.
#ifndef METARING_FUSEFS_VFS_COHERENCE_KERNEL_PAGES_H_
#define METARING_FUSEFS_VFS_COHERENCE_KERNEL_PAGES_H_

#include <atomic>
#include <functional>
#include <optional>
#include <vector>

#include "fusefs/cache/inode_table.h"
#include "fusefs/cache/open_counts.h"
#include "fusefs/cache/open_files.h"
#include "fusefs/session/leased_kv.h"
#include "fusefs/vfs/base/invalidator.h"
#include "fusefs/vfs/base/options.h"
#include "fusefs/vfs/coherence/size_updater.h"

namespace metaring::fusefs::vfs {

// The home of the lease that covers an inode's record.
inline Ino HomeOfRecord(Ino ino, bool is_directory, const Place& record) {
  return is_directory || record.own() ? ino : record.parent;
}

// When the request began by `clock`, or earlier.
int64_t BeginningOf(const Request& request, const Clock& clock);
// Of the attributes that the kernel acts on, for reads and permission checks. Never 0.
uint32_t DigestOf(const Inode& inode);

// Thread-safe. All that it refers to outlives it. Each `inode` was read after `request` began.
class KernelPages {
 public:
  struct Parts {
    const Options& options;
    const Clock& clock;
    LeasedKv* leases;  // may be null
    InodeTable& inodes;
    OpenCounts& opens;
    OpenFiles& files;
    Invalidator& invalidator;
    Kernel& kernel;
    std::function<bool(Ino)> has_write_lease;
  };
  struct Span {
    int64_t begin = 0;
    int64_t end = 0;
  };

  explicit KernelPages(const Parts& parts)
      : parts_(parts),
        sizes_({parts.inodes, parts.invalidator, parts.kernel, parts.options.wait_max}) {}

  // At each open. Returns whether the kernel may keep the pages for a reader. Fails if the
  // kernel's size could not be raised in time.
  Result<bool> NoteOpen(const Request& request, const Inode& inode, bool reads);
  // The same for a create, whose reply has the attributes.
  void NoteCreate(const Request& request, const Inode& inode, bool reads);

  enum class Use : uint8_t {
    kStat,
    kBeforeRead,  // the kernel is about to use cached pages
    kNoReply,     // it may use them at any time, and learns the size only by notifications
  };
  // Before a reply with attributes; never for READ or WRITE, whose pages are locked. False: the
  // kernel must not cache the reply. Only kBeforeRead fails, if the kernel stays outdated too long.
  Result<bool> PrepareReply(const Request& request, const Inode& inode, Use use);
  // Around a GETATTR that names a handle.
  void NoteAskBegins(Ino ino);
  void NoteAskEnds(Ino ino);
  // Updates the kernel's pages and size without a request. False if it has not, because that could
  // overtake such a reply. Unless `is_overdue`, it then needs a lease. One caller.
  bool Push(const Request& request, const Inode& inode, bool is_overdue);
  // The kernel never discards the reply to SETATTR.
  void PrepareSetattrReply(const Request& request, const Inode& inode, bool sets_size);

  // Before a READ that fills these pages loads its data.
  void NoteReadBegins(const Request& request, Ino ino, Span pages);
  // `inode` was read no later than the data. False if the file may have grown in between.
  bool NoteLoaded(const Request& request, const Inode& inode);
  // The kernel may have this size already, so the data of a READ must not end before it.
  int64_t ForcedSizeOf(Ino ino) const;
  // Before its reply. `inode` is no older than the data. False: no lease covers the pages.
  bool NoteRead(const Request& request, const Inode& inode, Span pages);
  void NoteReadEnds(Ino ino, Span pages);

  // Before and after a change of content that the kernel applies to its pages and its size.
  void NoteWriteBegins(Ino ino, Span written);
  void NoteWrite(const Request& request, Ino ino, int64_t end);
  // Before the error reply to a write that the kernel has copied into its pages.
  void DropFailedWrite(Ino ino, Span written);
  // Before the error reply to a change that may have been made in part. The kernel updates its
  // pages only after a success.
  void DropFailedChange(Ino ino) { DropOrSuspect(ino); }
  // After a write that bypassed the pages, and before the kernel raises its size to `end`.
  void NoteDirectWrite(Ino ino, int64_t end);
  // What may be stored of dirty pages that the kernel writes back.
  std::vector<TailGuards::Part> FilterPages(Ino ino, TailGuards::Part pages);

  // Whether a mapping on this mount may have dirty pages of the file.
  bool IsMappable(Ino ino) const;
  std::vector<Ino> MappableFiles() const;
  // After a lock was granted: drops the pages and raises the size, whatever is known about them.
  bool Revalidate(const Request& request, const Inode& inode, std::chrono::nanoseconds timeout);
  // Whether the file was longer at some time since the last Revalidate and truncation.
  bool HasShrunkSinceLock(const Inode& inode) const;
  // Has the kernel write back and drop all pages. False if that takes too long.
  bool Drop(Ino ino) { return parts_.invalidator.ContentChanged(ino); }
  // Whether a read lease has covered the file since then.
  bool IsLeasedSince(Ino ino, int64_t since_ns) const;
  // The same. If so, its recall will drop the pages.
  bool NoteIfLeased(Ino ino, int64_t since_ns);
  // For the recall of a read lease: returns the files in `home` that are open for reading. Waits
  // for the kernel, except for a file whose pages a request may have kept locked for `blocked_max`.
  std::vector<Ino> DropLeasedPages(Ino home, std::chrono::nanoseconds blocked_max);

 private:
  struct PendingDrop {
    Ino ino;
    Invalidator::Ticket ticket;
    uint32_t reads_ended = 0;  // at the start of the last wait
  };

  Observation Observe(const Request& request, const Inode& inode) const;
  std::optional<Covered> LeaseOf(Ino ino) const;
  bool AwaitRefresh(Ino ino, std::chrono::nanoseconds timeout);
  // For a caller that holds no lock which the refresh needs.
  Status RequireRefresh(Ino ino);
  void DropOrSuspect(Ino ino);
  void SendRefresh(Ino ino);
  // True if it has set a guard, whose page must be dropped.
  bool SendRaise(Ino ino, int64_t size);
  void GuardTail(Ino ino);
  void AwaitLowerReads(Ino ino, int64_t offset);
  void AwaitDrops(std::vector<PendingDrop> drops, std::chrono::nanoseconds blocked_max);
  void AwaitPush(Ino ino) const;
  bool MayBeBlocked(const PendingDrop& drop) const;

  const Parts parts_;
  SizeUpdater sizes_;
  std::atomic<uint64_t> pushed_{0};  // the inode of a running Push
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_COHERENCE_KERNEL_PAGES_H_
