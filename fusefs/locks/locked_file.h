// SPDX-License-Identifier: Apache-2.0
//
// LockedFile: one mount's locks on one file, and the steps that bring them to the file's record.
//
// The lists in memory decide among the mount's own processes. A lock enters them after the record
// has it, and leaves them before the record loses it, so the record always covers them. Every write
// replaces all entries of this session. The next write therefore repairs one that failed or whose
// outcome is unknown. One caller at a time talks to the store; it holds the file's turn.
#ifndef METARING_FUSEFS_LOCKS_LOCKED_FILE_H_
#define METARING_FUSEFS_LOCKS_LOCKED_FILE_H_

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "fusefs/locks/holder_watch.h"
#include "fusefs/locks/lock_request.h"
#include "fusefs/locks/lock_session.h"
#include "fusefs/locks/lock_store.h"
#include "fusefs/locks/saved_locks.h"

namespace metaring::fusefs {

// With kMount, the store is never used: the session id is zero, and the record stays empty.
enum class LockScope { kCluster, kMount };

// Shared by all files of a mount; outlives them.
struct LockContext {
  client::Kv& kv;
  const Clock& clock;
  LockHost& host;
  LockSession& session;
  HolderWatch& holders;
  std::chrono::nanoseconds turn_wait_max;
  LockScope scope;
  std::function<void(SessionId)> lose;  // another client has ended this session
};

// What a process gets that uses a lost lock.
Error LostLockError();

// Thread-safe.
class LockedFile {
 public:
  struct Attempt {
    LockRequest request = {};  // with a ticket if it waits
    int64_t fresh_since = 0;   // monotonic; a refusal needs a record that was read after this
    bool yields = false;       // it lets blocked waiters go first, unless it holds a lock here
  };
  struct Verdict {
    LockOutcome outcome = LockOutcome::kDone;
    // With kBusy:
    size_t position = 0;  // in the queue
    // The holder may have closed its file already. The kernel reports that asynchronously, so a
    // request that does not wait is tried for this long.
    std::chrono::nanoseconds grace = {};
  };

  LockedFile(const LockContext& ctx, Ino ino) : ctx_(ctx), ino_(ino) {}

  // One attempt. With kBusy a request that waits is in the queue until it is granted or withdrawn.
  Result<Verdict> TryLock(const Attempt& attempt);
  // F_GETLK. The lock of another mount has no pid.
  Result<std::optional<FileLock>> Test(FileLock wanted);

  // This or Undo follows each TryLock that granted its request.
  void Confirm(const FileLock& granted);

  // These five act in memory and at once; Settle stores the result. The first is false if a split
  // would exceed kLocksPerFileMax.
  bool Unlock(const FileLock& range);
  // A process has closed one descriptor of `handle`. False: no lock was released.
  bool NoteClose(uint64_t handle, uint64_t process);
  // The last descriptor of `handle` is closed; nothing: of every handle.
  bool NoteRelease(std::optional<uint64_t> handle);
  void Withdraw(uint64_t ticket);
  // Takes a granted request back, except what other requests of its owner have locked.
  // A downgrade is not reversed.
  void Undo(const FileLock& granted);

  // Flushes the file if a lock was released, and brings the record up to date. After an error
  // settled() is false, unless the error is that of a flush which can never succeed.
  Status Settle();
  bool settled() const;
  bool held() const;
  // Nothing is held, waits or has to be stored.
  bool unused() const;

  // Returns after `time`, or when the mount's locks on this file differ from `seen`.
  void AwaitChange(uint64_t seen, std::chrono::nanoseconds time);
  uint64_t changes() const;

  // The session has ended. Returns the strongest mode that was lost with it.
  std::optional<LockMode> Lose(SessionId session);
  // From Lose until all lost locks are released and Settle has dropped the buffered changes.
  bool lost() const;
  // How often the file's locks, or changes made under them, have been lost. Another request can
  // handle a loss before the holder's release notices it.
  uint64_t losses() const;
  // The error of the last loss, if losses() is no longer `before`.
  Status CheckLosses(uint64_t before) const;
  bool IsLostHandle(uint64_t handle) const;
  // Appends the processes whose exclusive locks are lost.
  void AddLostWriters(std::vector<LockHolder>& writers) const;
  // As WriteFence::FenceKey.
  Result<Bytes> FenceKey() const;

  // Whether an owner that has last locked through this handle has an exclusive lock.
  bool HoldsExclusive(uint64_t handle) const;
  // In locked_file_handover.cc. No request may be running during Save and Restore.
  SavedFileLocks Save() const;
  void Restore(const SavedFileLocks& saved);
  // The ticket of the restored waiter that this request continues.
  std::optional<uint64_t> TakeRestoredTicket(FileLock wanted);
  void WakeWaiters();

 private:
  // The record as this mount wants it.
  struct View {
    LocksRecord record = {};
    SessionId session = {};
    uint64_t edits = 0;
    uint64_t releases = 0;
  };
  struct Use {
    uint64_t handle = 0;    // through which the owner has last locked
    int64_t closed_at = 0;  // the last close of one of its descriptors; 0: none
  };
  class Turn;

  Status Read();
  View MakeView();
  Result<std::optional<Verdict>> Step(const Attempt& attempt);
  Status ConfirmFirstLock(SessionId session);
  Result<std::optional<Verdict>> Grant(const LockRequest& request, View view);
  Result<std::optional<Verdict>> Refuse(const LockRequest& request, View view,
                                        const FileLock& blocker);
  std::chrono::nanoseconds GraceFor(FileLock blocker, bool is_local) const;
  // False: the record had changed, and stored_ has the new one.
  Result<bool> Publish(const View& view, bool downgrades);
  Status FlushBeforeRelease();
  Status EndExclusive(const View& stored, bool has_ended_fence);
  void MarkLost() REQUIRES(mutex_);
  Status Recover();
  void WithdrawUnclaimed();
  bool Release(const FileLock& range) REQUIRES(mutex_);
  void Downgrade(FileLock range) REQUIRES(mutex_);
  void NoteChange() REQUIRES(mutex_);
  void NoteGrant(const LockRequest& request) REQUIRES(mutex_);

  const LockContext& ctx_;
  const Ino ino_;

  mutable Mutex mutex_;
  fiber::CondVar changed_;
  fiber::CondVar turn_ended_;
  bool turn_taken_ GUARDED_BY(mutex_) = false;
  std::vector<FileLock> held_ GUARDED_BY(mutex_);  // without a session, as the next two
  std::vector<FileLock> waiting_ GUARDED_BY(mutex_);
  // Restored waiters that no request has continued yet, and how long they stay.
  std::vector<FileLock> unclaimed_ GUARDED_BY(mutex_);
  int64_t unclaimed_until_ GUARDED_BY(mutex_) = 0;
  std::map<LockOwner, Use> uses_ GUARDED_BY(mutex_);  // of the owners in held_
  SessionId session_ GUARDED_BY(mutex_);              // of this mount's entries in the record
  bool fenced_ GUARDED_BY(mutex_) = false;            // the record has a held lock of session_
  // From the grant of an exclusive lock until its release is stored or its loss is reported.
  bool was_exclusive_ GUARDED_BY(mutex_) = false;
  bool lost_ GUARDED_BY(mutex_) = false;
  uint64_t losses_ GUARDED_BY(mutex_) = 0;
  std::optional<Error> last_loss_ GUARDED_BY(mutex_);  // of changes; nothing: of the locks
  // The grants that may yet be undone, and, while there are any, what is held without them.
  std::vector<FileLock> unconfirmed_ GUARDED_BY(mutex_);
  std::vector<FileLock> confirmed_ GUARDED_BY(mutex_);
  bool abandoned_ GUARDED_BY(mutex_) = false;  // since the loss
  uint64_t changes_ GUARDED_BY(mutex_) = 0;
  uint64_t edits_ GUARDED_BY(mutex_) = 0;      // changes that did not go through the record
  uint64_t published_ GUARDED_BY(mutex_) = 0;  // <= edits_
  uint64_t releases_ GUARDED_BY(mutex_) = 0;   // edits that need a flush first
  size_t foreign_ GUARDED_BY(mutex_) = 0;      // entries of other mounts, as last seen
  // Until then a write with an unknown outcome may still be applied.
  int64_t doubt_until_ GUARDED_BY(mutex_) = 0;

  // Of the turn's holder.
  StoredLocks stored_;    // as last seen; at first a guess
  int64_t seen_at_ = 0;   // when the request that showed stored_ was sent
  uint64_t flushed_ = 0;  // <= releases_
  std::optional<Error> flush_error_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_LOCKED_FILE_H_
