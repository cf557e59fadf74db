// SPDX-License-Identifier: Apache-2.0
//
// MountLocks: the flock and fcntl locks of one mount. It keeps a LockedFile for each file that is
// in use, runs the wait of a blocking request, and fences the mount's changes when its session
// ends. README.md describes the protocol.
#ifndef METARING_FUSEFS_LOCKS_MOUNT_LOCKS_H_
#define METARING_FUSEFS_LOCKS_MOUNT_LOCKS_H_

#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "fusefs/locks/locked_file.h"
#include "fusefs/ops/write_fence.h"

namespace metaring::fusefs {

// Blocked requests of one mount: half of the requests that it serves at a time.
inline constexpr size_t kLockWaitersMax = 512;

// Thread-safe. Calls wait on fibers without holding a thread.
class MountLocks : public WriteFence {
 public:
  // All outlive it. `kv` must not cache. `wait_max` limits each wait, except that for a lock.
  MountLocks(client::Kv& kv, const Clock& clock, LockHost& host, std::chrono::nanoseconds wait_max,
             LockScope scope = LockScope::kCluster);

  // The session cannot expire before `valid_until` of the monotonic clock. With a new id, the locks
  // of the previous session are lost. A zero id: this mount may not write, so its shared locks
  // respect other mounts' locks but are not recorded.
  void SetSession(SessionId session, int64_t valid_until);
  // A lock has been requested, so the mount needs a session.
  bool has_locked() const { return has_locked_; }
  // The session has ended or may have expired, and should be renewed now.
  bool needs_renewal() const { return has_locked_ && !session_.valid(); }

  // `keep_waiting` is called at least ten times per second while a request waits; false ends the
  // request with kInterrupted. `may_keep` runs after the grant and can still fail the request.
  // After an error the owner has no new lock, but a downgrade may have taken effect.
  Result<LockOutcome> Lock(Ino ino, LockRequest request, const std::function<bool()>& keep_waiting,
                           const std::function<Status()>& may_keep = {});
  // Releases the range, and stores that before it returns unless the cluster is unreachable. An
  // error means that the lock was lost or that changes of the file were dropped; it is released.
  Result<LockOutcome> Unlock(Ino ino, const FileLock& range);
  // A held lock that conflicts with `wanted`.
  Result<std::optional<FileLock>> Test(Ino ino, const FileLock& wanted);
  // close(2) by `process`, which ends its fcntl locks on the file. Errors as Unlock.
  Status Close(Ino ino, uint64_t handle, uint64_t process);
  // The last close of a handle, which ends its flock and OFD locks.
  void Release(Ino ino, uint64_t handle);

  // Does what requests had to leave undone. False: call it again soon.
  bool Settle();
  // The mount ends: waiting requests fail, and the session is waited for no longer than `time`.
  void EndWithin(std::chrono::nanoseconds time);
  // Releases every lock.
  void ReleaseAll();

  // Makes waiting requests call their `keep_waiting` now.
  void WakeWaiters();
  // Requests that end from now on stay in the queues, because a successor continues them.
  void KeepWaiters() { keeps_waiters_ = true; }
  SavedLocks Save() const;
  // Before SetSession.
  void Restore(const SavedLocks& saved);

  // False: no file is locked or waited for, and the rest of this class can be skipped.
  bool in_use() const { return files_count_.load(std::memory_order_acquire) > 0; }
  // An exclusive lock is lost, and Settle has yet to abandon all unflushed changes.
  bool is_abandoning() const { return losses_ != losses_handled_; }
  // Call before a change of the volume. Waits while the session may have expired.
  Status AwaitSession();
  // `signs` counts events that an eviction would explain. When it has changed, the session's record
  // is read, so that the locks are lost now and not at the next renewal.
  Status VerifySession(uint64_t signs);
  // Reads the session's record. False: it has ended, and its locks are lost.
  Result<bool> SessionExists();
  // Call it before a change is sent, or buffered under a new lease, because a lock file may protect
  // it. Reads the session's record if any lock is in use. kIo: an exclusive lock is lost.
  Status Confirm();
  // For changes of any file that were acknowledged since that monotonic time and are sent late.
  // Returns a key that must exist when they commit, or an empty one. kIo if an exclusive lock was
  // lost meanwhile, because it may have protected them.
  Result<Bytes> FenceKeySince(int64_t since_ns);
  // Whether the mount holds or requests a lock on the file.
  bool IsUsed(Ino ino) const { return Find(ino) != nullptr; }
  bool IsHeld(Ino ino) const;
  bool HoldsExclusive(Ino ino, uint64_t handle) const;
  bool IsLost(Ino ino) const;
  bool IsLostHandle(Ino ino, uint64_t handle) const;
  // The processes that have lost an exclusive lock and have not released it.
  std::vector<LockHolder> LostWriters() const;

  Result<Bytes> FenceKey(Ino ino) override;
  Status CheckFence() override;

 private:
  class Pin;
  struct Entry {
    std::shared_ptr<LockedFile> file;
    size_t pins = 0;
  };

  std::shared_ptr<LockedFile> Find(Ino ino) const;
  std::vector<Ino> ListFiles() const;
  Result<LockOutcome> Acquire(LockedFile& file, const LockRequest& request,
                              const std::function<bool()>& keep_waiting);
  bool Pause(LockedFile& file, uint64_t seen, std::chrono::nanoseconds time,
             const std::function<bool()>& keep_waiting);
  Status StoreRelease(LockedFile& file, bool was_lost);
  void Lose(SessionId session) REQUIRES(mutex_);

  LockSession session_;
  HolderWatch holders_;
  const LockContext ctx_;
  std::atomic<bool> has_locked_{false};
  std::atomic<bool> ending_{false};
  std::atomic<bool> keeps_waiters_{false};
  std::atomic<uint64_t> signs_verified_{0};
  std::atomic<uint64_t> tickets_{0};
  std::atomic<size_t> waiters_{0};
  std::atomic<size_t> files_count_{0};
  // Sessions that ended with an exclusive lock, and of those the ones whose buffered changes are
  // dropped. While the two differ nothing is flushed.
  std::atomic<uint64_t> losses_{0};
  std::atomic<uint64_t> losses_handled_{0};
  std::atomic<int64_t> last_loss_ns_{INT64_MIN};

  mutable Mutex mutex_;
  std::map<Ino, Entry> files_ GUARDED_BY(mutex_);
  std::set<Ino> lost_files_ GUARDED_BY(mutex_);  // may include files that have recovered
  SessionId ended_ GUARDED_BY(mutex_);           // the last session that was lost
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_MOUNT_LOCKS_H_
