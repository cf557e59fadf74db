// SPDX-License-Identifier: Apache-2.0
//
// Unflushed: the owner of every change that the mount has acknowledged and not stored.
//
// A change is in an OpenFile, or, in write-back mode, in the Buffer below. It leaves in one of two
// ways: it is stored, or it is lost. Every loss ends here, where it is recorded in Losses, saved by
// the Rescuer, and taken out of the kernel's caches.
//
// In write-back mode a transaction that the buffer takes brings no file lease, so that file's
// changes go to the buffer at once, in order with all others. Only a file whose changes are written
// through gets a lease, and keeps data of its own.
#ifndef METARING_FUSEFS_VFS_STATE_UNFLUSHED_H_
#define METARING_FUSEFS_VFS_STATE_UNFLUSHED_H_

#include <atomic>
#include <functional>
#include <memory>
#include <unordered_set>

#include "fusefs/cache/open_counts.h"
#include "fusefs/cache/open_files.h"
#include "fusefs/vfs/base/invalidator.h"
#include "fusefs/vfs/base/options.h"
#include "fusefs/vfs/state/file_leases.h"
#include "fusefs/vfs/state/first_parts.h"
#include "fusefs/vfs/state/locator.h"
#include "fusefs/vfs/state/losses.h"
#include "fusefs/vfs/state/rescuer.h"
#include "fusefs/writeback/buffer.h"

namespace metaring::fusefs::vfs {

// Thread-safe. All that it refers to outlives it.
class Unflushed final : private FileStore {
 public:
  struct Parts {
    const Context& context;
    const Options& options;
    LeasedKv* leases;           // may be null
    writeback::Buffer* buffer;  // may be null
    InodeTable& inodes;
    OpenCounts& opens;
    Locator& locator;
    Losses& losses;
    Rescuer& rescuer;
    Evictions& evictions;
    Invalidator& invalidator;
  };

  explicit Unflushed(const Parts& parts);

  OpenFiles& files() { return files_; }
  FileLeases& leases() { return leases_; }
  bool is_writeback() const { return parts_.buffer != nullptr; }

  // --- Writing ---
  // Call it before a change that adds `bytes` at `offset`, or extends the file to `offset`. False:
  // the change must be flushed before it is acknowledged.
  bool MayBuffer(OpenFile& file, size_t bytes, int64_t offset = 0);
  // The same for an append through the page cache. The kernel can split it at a page boundary into
  // two requests, which only the buffer joins again. Without a write lease, what may be a first
  // part is kUntilComplete, or kFirstPart if its quota is not ample. What may be a second part is
  // kJoined (AppendMode).
  enum class Buffering { kRefused, kFirstPart, kJoined, kUntilComplete, kAllowed };
  Result<Buffering> AdmitCachedAppend(OpenFile& file, int64_t offset, size_t bytes,
                                      bool may_be_first_part);
  // Calls `buffer` for a kFirstPart that `thread` has written, unless a quota is full.
  Status BufferFirstPart(OpenFile& file, uint32_t thread, size_t bytes,
                         const std::function<Status()>& buffer);
  // Call it after the change, with the result of MayBuffer. Other clients see the change then.
  Status Publish(OpenFile& file, bool may_buffer);
  // Saves pages of a mapping that were refused. The kernel does not write them again, so the
  // file's handles are fenced, unless `handle` is already.
  void RescuePages(Ino ino, HandleId handle, int64_t offset, ByteView data, const Error& why);

  // The mount is about to end. Pages of mappings then wait in memory for StoreOrRescueFiles,
  // because the kernel sends each only after the reply to the last.
  void CollectPages() { collects_pages_ = true; }
  bool collects_pages() const { return collects_pages_; }

  // --- Barriers ---
  // close: stores the file's changes, or hands them to the buffer.
  Status Flush(Ino ino, HandleId handle);
  // O_SYNC and unlock: also waits for the buffer. Reports a loss without consuming it.
  Status Sync(Ino ino, HandleId handle);
  // fsync: in write-back mode, makes all changes of the mount durable. Consumes a loss.
  Status Fsync(Ino ino, HandleId handle);
  // The same for a directory; it also fails if the data of any file cannot be stored.
  Status FsyncDirectory(Ino ino);
  // Makes all changes of the mount durable, in either mode.
  Status StoreAll();
  // In write-back mode, waits until all changes in the buffer are durable or lost.
  Status AwaitBuffer() const;

  // --- Order in write-back mode ---
  // Before an unlink or rename, which must not overtake data that files keep under their leases.
  void StoreLeasedData();
  // False if MakeComplete has nothing to do for any inode.
  bool MayBeIncomplete() const;
  // Before an inode gets a new name: stores its data, and fails once if it has lost changes.
  Status MakeComplete(Ino ino);
  // For each attempt to give it the name: a loss can happen while an earlier attempt waits.
  Status CheckComplete(Ino ino);

  // --- Losses ---
  // As BufferEvents::lost.
  void NoteBufferLoss(const writeback::Loss& loss);
  // Frees the memory of InodeTable::KeepForgottenNames. It may wait for a flush.
  void DropUnneededNames();
  // Before a request reports that the file has lost changes: waits for a limited time until reads
  // no longer return them. A request that holds locked pages passes Stale::kAttributes.
  void AwaitLossVisible(Ino ino, Stale what);
  // At the end of the mount: flushes once more, and rescues what remains. Returns the number of
  // files whose writers have not been told.
  size_t StoreOrRescueFiles();
  // Files that have lost changes, since the start.
  uint64_t files_lost() const { return files_lost_; }

 private:
  uint64_t HolderId() const { return parts_.options.seed | 1; }
  bool IsDense(const Inode& inode, int64_t offset) const;
  Status MakeRoomForFirstPart(OpenFile& file, size_t bytes);
  bool HasAmpleQuota(const Inode& inode, size_t bytes, int64_t offset) const;
  bool TakeQuotaGrant(OpenFile& file, size_t bytes, int64_t offset);
  bool HasLeaseAndSpace(OpenFile& file, size_t bytes);
  Result<Node> Load(Ino ino) override { return parts_.locator.Load(ino); }
  Result<std::vector<Block>> ReadBlocks(const Node& node, uint64_t first, uint64_t count) override {
    return fusefs::ReadBlocks(parts_.context, node, first, count);
  }
  Result<Node> WriteBack(WriteBackRequest& request, PendingAppend& append) override;
  void FenceHandles(Ino ino, const Error& why) override;
  void Rescue(LostChanges changes, const Error& why) override;
  Status CheckHandle(Ino ino, HandleId handle) override {
    return parts_.losses.CheckHandle(ino, handle);
  }

  Status StoreFiles();
  // This mount has removed and closed the file, so dropping its changes loses nothing.
  bool IsDiscarded(Ino ino) const;
  void MarkWithAncestors(std::unordered_set<Ino> inodes, const Error& why);
  void MarkAndSave(LostChanges changes, const Error& why);

  const Parts parts_;
  OpenFiles files_;
  FileLeases leases_;
  FirstParts first_parts_;
  std::atomic<Ino> quota_held_for_{};  // the file of the last first part, if that needed a hold
  std::atomic<uint64_t> files_lost_{0};
  std::atomic<bool> collects_pages_{false};
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_UNFLUSHED_H_
