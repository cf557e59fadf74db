// SPDX-License-Identifier: Apache-2.0
//
// OpenFile: the content and attributes of one file that is open for writing in this mount, between
// write(2) and the store.
//
// Writes are kept as byte ranges, and appends as bytes without an offset. The store gets them at
// fsync, at every close of a writer (a cancelled one leaves them pending), after an age and by
// pressure of memory. Nothing that the store has is kept here: a read loads the current content and
// overlays what is pending. At most one change of this file is on its way to the store at a time:
// whoever brings one takes the file's turn first, and waits for it no longer than a deadline. The
// mutex is never held across the store.
//
// A flush that fails keeps its changes for the next attempt. Only changes that can never be stored
// leave otherwise, and all of those go through FileStore::Rescue.
#ifndef METARING_FUSEFS_CACHE_OPEN_FILE_H_
#define METARING_FUSEFS_CACHE_OPEN_FILE_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>

#include "fusefs/cache/dirty_blocks.h"
#include "fusefs/cache/file_store.h"
#include "fusefs/cache/flush_marks.h"
#include "fusefs/cache/pending_attributes.h"
#include "fusefs/cache/turn.h"
#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs {

// Dirty content of all files of a mount. A writer that would exceed it stores its own file first;
// so memory stays below this plus one write request for each open file.
inline constexpr uint64_t kDirtyBytesMax = 16 << 20;
// Separate ranges of one file; limits the bookkeeping for scattered small writes.
inline constexpr size_t kDirtyRangesMax = 8192;

enum class AppendMode {
  kBuffered,      // stored by the next write-back
  kWriteThrough,  // stored before the call returns
  // Flushed at once, in one piece with the pending append. If that fails, only this one is
  // refused. If the outcome is unknown, both stay buffered.
  kJoined,
};

// The kernel can split an append into two requests. If they were flushed apart, another client
// could append between them.
struct SecondPart {
  uint32_t thread = 0;                   // that writes it; 0: unknown
  std::chrono::nanoseconds wait_max{0};  // from the moment at which the first part is buffered
};

// Shared by all open files of a mount; outlives them.
struct OpenFileContext {
  FileStore& store;
  const Clock& clock;
  uint32_t block_bytes = 0;
  std::chrono::nanoseconds turn_wait_max = std::chrono::seconds(60);
  std::atomic<uint64_t> dirty_bytes{0};  // of all files, blocks on their way included
  // The last write-back found no space: writes go through until one succeeds, so that write(2) says
  // so.
  std::atomic<bool> no_space{false};
  FlushMarks marks = {};
};

// Thread-safe.
class OpenFile {
 public:
  // `node` as the store has it.
  OpenFile(OpenFileContext& context, Node node);
  ~OpenFile();
  OpenFile(const OpenFile&) = delete;
  OpenFile& operator=(const OpenFile&) = delete;

  Ino ino() const { return ino_; }
  // Up to `length` bytes from `offset` >= 0; fewer only at the end of the file.
  Result<Bytes> Read(int64_t offset, size_t length);
  // At `offset` >= 0. `clear_suid_sgid`: the writer may not keep those bits. kFileTooBig; kNoSpace
  // only after a write-back found none; the error of a fenced handle. On error nothing is changed.
  Status Write(int64_t offset, ByteView data, bool clear_suid_sgid, HandleId handle = kNoHandle);
  // The same for data that has no other way to go: it is kept whatever the pressure.
  Status WriteBeyondLimits(int64_t offset, ByteView data, HandleId handle);
  // Stores what is pending, and then this write. After an error `data` is never sent again,
  // although a transaction in flight may still commit.
  Status WriteThrough(int64_t offset, ByteView data, bool clear_suid_sgid,
                      HandleId handle = kNoHandle);
  // Adds at most kAppendBytesMax in one piece, at the end that the file has when they are stored.
  // On error `data` is not kept and never sent again; after kUnknownOutcome it may be in the file.
  // With `second_part`, this is buffered as a first part, and WriteBack waits for the next append.
  Status Append(ByteView data, bool clear_suid_sgid, AppendMode mode, HandleId handle = kNoHandle,
                std::optional<SecondPart> second_part = std::nullopt);
  // Ends that wait. Given a `thread`, only if that thread is known to have written the first part.
  void ExpectNoSecondPart(std::optional<uint32_t> thread = std::nullopt);
  // Changes attributes by descriptor. A size must not shrink the file, nor follow a pending append.
  void Change(const PendingAttributes& changes);
  // Truncates to nothing what never reached the store, with these changes: no write is needed.
  // False, and nothing is done, when the store has content of the file, or may have.
  bool ForgetUnsaved(const PendingAttributes& changes);
  // The store may have content that the last known record does not show.
  void DoubtStored() {
    const MutexLock lock(mutex_);
    half_stored_ = true;
  }

  // Flushes all that is pending, after waiting for a SecondPart. kDeadlineExceeded, kCancelled.
  Status WriteBack();
  // Runs a change of this file that goes to the store by itself (truncate, fallocate, chmod by
  // path), in the file's turn. With `write_back_first` everything pending is stored before; but a
  // change of size is made also when there is no space for that. When it succeeds, the fields in
  // `stored` are no longer pending, nor is content beyond the size among them.
  Result<Node> Alter(bool write_back_first, const PendingAttributes& stored,
                     const std::function<Result<Node>()>& change);
  // Nothing of it is wanted any more, because this mount has removed the file.
  void Discard();
  // Gives up what is pending, because it must not be stored.
  Status Abandon(const Error& why);
  // The stored state that the pending changes build on is lost. The next turn gives them up, and a
  // flush in progress does not try again. Does not wait.
  void Doom(const Error& why);

  // Runs `action` while no change of this file is on its way to the store.
  Status InTurn(const std::function<Status()>& action);

  // Overlays what is pending on the attributes as the store has them. False while an append is on
  // its way: it is then unknown whether the stored size includes it.
  bool Overlay(Inode& inode) const;
  // Takes over mode and group from attributes that were read after `mark`.
  void Refresh(const Inode& stored, FlushMark mark);
  // Reads which quotas count the file.
  Status RefreshQuotas();
  // The store's attributes as last seen here, with what is pending. Other mounts may have changed
  // them since.
  Inode Attributes() const;
  bool HasPending() const;
  bool HasPendingAppend() const;
  bool AwaitsSecondPart() const;
  // A chmod is not in the store yet, nor in the ACL that shows it.
  bool ModeIsPending() const;
  // Monotonic nanoseconds when the oldest pending change was made; nothing when none is pending.
  std::optional<int64_t> PendingSince() const;
  // Whether acknowledged changes are pending or on their way. A WriteThrough is not acknowledged.
  bool HasAcceptedChanges() const;

  // Appends in progress that bypass the kernel's page cache, and have not invalidated it yet.
  std::atomic<uint32_t>& direct_appends() { return direct_appends_; }
  // Handles that are open for reading and writing. A mapping of one can have dirty pages.
  std::atomic<uint32_t>& mappable_handles() { return mappable_handles_; }
  // Its next transaction asks for a write lease.
  std::atomic<bool>& wants_lease() { return wants_lease_; }
  // The kernel has written pages of a mapping to it.
  std::atomic<bool>& was_mapped() { return was_mapped_; }
  // This mount had removed it at its latest close.
  std::atomic<bool>& is_removed() { return is_removed_; }
  // It has buffered writes under a grant of space.
  std::atomic<bool>& has_grant() { return has_grant_; }
  // Its directory quotas had ample room for all of its buffered writes.
  std::atomic<bool>& has_quota_grant() { return has_quota_grant_; }

 private:
  // Blocks and attributes that are being stored now.
  using Leaving = std::shared_ptr<WriteBackRequest>;

  struct NewWrite {
    int64_t offset = 0;
    ByteView data;
    bool clear_suid_sgid = false;
    HandleId handle = kNoHandle;
  };
  // One flush, from the moment it takes the pending changes.
  struct Flush {
    Leaving request = nullptr;
    PendingAppend append = {};
    WriteBasis basis = {};
  };

  Status Buffer(const NewWrite& write, bool heeds_limits);
  Status TakeTurn();
  Status TakeTurnAfterSecondPart();
  bool AwaitsSecondPartLocked() const REQUIRES(mutex_);
  void EndTurn();
  Status WriteBackInTurn();
  Status WriteThroughInTurn(const NewWrite& write);
  Flush BeginFlush(bool is_acknowledged) REQUIRES(mutex_);
  Status Send(Flush flush);
  void EndFlush(Flush& flush, Result<Node>& stored) REQUIRES(mutex_);
  void AbandonInTurn(const Error& why);
  void Clear() REQUIRES(mutex_);
  Result<bool> IsBasisCurrent();
  bool TakeUpFirstPart(size_t new_bytes);
  Status AppendInTurn(ByteView data, bool clear_suid_sgid, AppendMode mode, HandleId handle);
  Status FlushJoined(size_t new_bytes);
  Leaving PrepareLeaving() REQUIRES(mutex_);
  Status PinAppend();
  void NoteAltered(const PendingAttributes& stored, bool cuts) REQUIRES(mutex_);
  void NotePending() REQUIRES(mutex_);
  void NoteWrite(std::optional<int64_t> end, bool clear_suid_sgid) REQUIRES(mutex_);
  bool IsUnderPressure(size_t more_bytes) const REQUIRES(mutex_);
  bool HasWaitingChanges() const REQUIRES(mutex_);
  // The pending append, unless a file of `stored_size` already includes it.
  ByteView UnstoredAppend(int64_t stored_size) const REQUIRES(mutex_);
  void OverlayLocked(Inode& inode) const REQUIRES(mutex_);
  // Nothing when a change of this mount reached the store meanwhile.
  Result<std::optional<Bytes>> TryRead(int64_t offset, size_t length) const;
  uint64_t epoch() const;
  void AccountDirty() REQUIRES(mutex_);

  OpenFileContext& context_;
  const Ino ino_;
  std::atomic<uint32_t> direct_appends_{0};
  std::atomic<uint32_t> mappable_handles_{0};
  std::atomic<bool> wants_lease_{false};
  std::atomic<bool> has_quota_grant_{false};
  std::atomic<bool> has_grant_{false};
  std::atomic<bool> is_removed_{false};
  std::atomic<bool> was_mapped_{false};
  std::atomic<bool> is_doomed_{false};  // changes under mutex_

  mutable Mutex mutex_;
  Turn turn_ GUARDED_BY(mutex_);
  Node node_ GUARDED_BY(mutex_);  // as last seen in the store; moves with each turn
  WriteBasis basis_ GUARDED_BY(mutex_);
  // The last turn has failed: the store may have a part of it, which node_ does not show.
  bool half_stored_ GUARDED_BY(mutex_) = false;
  DirtyBlocks dirty_ GUARDED_BY(mutex_);
  PendingAppend append_ GUARDED_BY(mutex_);         // follows dirty_; changes only in a turn
  bool append_leaving_ GUARDED_BY(mutex_) = false;  // it is on its way, and append_ is empty
  std::optional<SecondPart> second_part_ GUARDED_BY(mutex_);  // may still follow append_
  std::chrono::steady_clock::time_point second_part_due_ GUARDED_BY(mutex_);
  fiber::CondVar second_part_ended_;
  PendingAttributes pending_ GUARDED_BY(mutex_);
  Leaving leaving_ GUARDED_BY(mutex_);                       // null: nothing is on its way
  PendingAttributes leaving_attributes_ GUARDED_BY(mutex_);  // the attributes in leaving_
  uint64_t leaving_bytes_ GUARDED_BY(mutex_) = 0;            // of content, in leaving_
  bool is_leaving_accepted_ GUARDED_BY(mutex_) = false;
  // Moves whenever the store's content of this file may have changed.
  uint64_t epoch_ GUARDED_BY(mutex_) = 0;
  uint64_t accounted_bytes_ GUARDED_BY(mutex_) = 0;  // this file's part of context_.dirty_bytes
  std::optional<int64_t> pending_since_ GUARDED_BY(mutex_);
  Error doom_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_OPEN_FILE_H_
