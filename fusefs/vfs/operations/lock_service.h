// SPDX-License-Identifier: Apache-2.0
//
// LockService: connects MountLocks (fusefs/locks) to a mount. It flushes and invalidates for them,
// finishes their work in the background, and says what a mount refuses after it has lost locks
// (fusefs/locks/README.md, "Fencing").
#ifndef METARING_FUSEFS_VFS_OPERATIONS_LOCK_SERVICE_H_
#define METARING_FUSEFS_VFS_OPERATIONS_LOCK_SERVICE_H_

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "fusefs/locks/mount_locks.h"
#include "fusefs/vfs/base/handle.h"
#include "fusefs/vfs/coherence/kernel_pages.h"
#include "fusefs/vfs/coherence/reply_gate.h"
#include "fusefs/vfs/state/attributes.h"
#include "fusefs/vfs/state/unflushed.h"

namespace metaring::fusefs::vfs {

// Thread-safe; Start, Stop and Finish are for one caller. All that it refers to outlives it.
// Only locks that hold across mounts can be lost, so with any others it admits everything.
class LockService final : public ReplyGate, private LockHost {
 public:
  struct Parts {
    const Options& options;
    client::Kv& raw_kv;
    LeasedKv* leases;  // may be null
    const Clock& clock;
    InodeTable& inodes;
    Attributes& attributes;
    Losses& losses;
    Unflushed& unflushed;
    KernelPages& pages;
    Invalidator& invalidator;
    Kernel& kernel;
    Scheduler& scheduler;
  };
  struct EndAdmission {
    void operator()(std::atomic<int>* count) const { --*count; }
  };
  // While it exists, the loss of an exclusive lock does not count as handled. So a change that was
  // admitted before the loss was known is refused or abandoned, however slow it is.
  using Admission = std::unique_ptr<std::atomic<int>, EndAdmission>;

  explicit LockService(const Parts& parts);

  // Whether it serves lock requests.
  bool is_enabled() const { return is_local() || is_shared(); }
  bool in_use() const { return locks_.in_use(); }
  WriteFence* fence() { return is_shared() ? &locks_ : nullptr; }

  // As SessionOptions::renewed.
  void NoteRenewal(SessionId id, int64_t sent_at);
  void NoteNoSession(std::string_view why);
  // `renew_now` asks for a renewal of the session, and does not wait.
  void Start(std::function<void()> renew_now);
  // Waiting requests fail, and the session is waited for no longer than `time`.
  void EndWithin(std::chrono::nanoseconds time) { served_.EndWithin(time); }
  void Stop();
  // After the last flush: releases all locks.
  void Finish() { served_.ReleaseAll(); }

  struct Saved {
    SavedLocks locks;
    ByInode<HandleId> suspect_mappings;
  };
  // As in MountLocks.
  void WakeWaiters() { served_.WakeWaiters(); }
  void KeepWaiters() { served_.KeepWaiters(); }
  bool HoldsExclusive(Ino ino, uint64_t handle) const {
    return served_.HoldsExclusive(ino, handle);
  }
  Saved Save();
  void Restore(const Saved& saved);
  // The processes that lost an exclusive lock when a daemon crashed. They can change nothing.
  void SetCrashedWriters(std::vector<LockHolder> writers);

  // Call it before every change of `ino`, or of a name in it. It waits while the session may have
  // expired. Keep the result until the change is stored or buffered.
  Result<Admission> AdmitChange(const Request& request, Ino ino);
  // The same for the pages of a mapping, which an outage does not refuse. FUSE does not say which
  // process wrote them, so it refuses them if a process that lost an exclusive lock can have.
  Result<Admission> AdmitPages(Ino ino);
  // Call it after the handle is counted as mappable.
  void NoteMappableOpen(const Request& request, Ino ino);
  // Call it after the last mappable handle is no longer counted.
  void NoteUnmappable(Ino ino);
  Status AdmitRead(Ino ino, Handle handle) const;
  bool IsLost(Ino ino) const { return locks_.IsLost(ino); }
  // Call it after reading a file's content, and then admit the read again. If the file is locked,
  // this asks a node whether the session still exists: the mount may have been evicted or paused.
  Status VerifyLocks(Ino ino);
  // Call it before an open. Afterwards IsLost is current, and the changes that were made under a
  // lost lock are no longer readable.
  Status PrepareOpen(Ino ino);
  // Before a request reports a lost lock: waits until the file's unflushed changes are rescued. The
  // request must hold neither an admission nor pages.
  void AwaitRescue(Ino ino);
  // The same for a write that has failed. It cannot wait, because the rescue waits for its pages.
  void RescueIfLost(const Admission& admission, Ino ino);
  bool AreAttributesVerified(Ino ino) const override;
  Status AdmitSize(const Inode& inode) override;
  // Call it after a rename or link that has changed `names`. If the new name can lead to a locked
  // file, this waits until it is stored: another mount could lock another file under that name.
  Status StoreNewName(const Inode& inode, std::vector<Place> names);
  // As MountLocks::Confirm.
  Status ConfirmLocks() { return locks_.Confirm(); }
  // As writeback::ReplayGate.
  Result<Bytes> AdmitReplay(int64_t since_ns) { return locks_.FenceKeySince(since_ns); }

  // As MountLocks, if it is enabled.
  Result<LockOutcome> Lock(Ino ino, const LockRequest& wanted,
                           const std::function<bool()>& keep_waiting);
  Result<LockOutcome> Unlock(Ino ino, const FileLock& range);
  Result<std::optional<FileLock>> Test(Ino ino, const FileLock& wanted) {
    return served_.Test(ino, wanted);
  }
  // These two may always be called.
  Status Close(Ino ino, Handle handle, uint64_t owner);
  void Release(Ino ino, Handle handle);

 private:
  static constexpr std::chrono::milliseconds kRetryEvery{250};

  bool is_local() const { return parts_.options.lock_keeper == LockKeeper::kDaemon; }
  bool is_shared() const { return parts_.options.lock_keeper == LockKeeper::kCluster; }
  Status VerifySession();
  bool IsLostWriter(const Request& request) const;
  void AwaitAbandoned() const;
  Result<Admission> Enter(Ino ino);
  Result<bool> AbandonChanges(Ino file, const Error& why);
  void Run(const std::function<void()>& renew_now);

  Status FlushFile(Ino file) override;
  Status RevalidateFile(Ino file) override;
  Status AbandonFile(Ino file, const Error& why) override;
  Status AbandonAll(const Error& why) override;
  Place PlaceOfFile(Ino file) override;
  void Wake() override;

  const Parts parts_;
  MountLocks locks_;        // empty unless is_shared()
  MountLocks local_locks_;  // empty unless is_local()
  MountLocks& served_;      // one of the two
  TaskGroup tasks_;
  std::atomic<int64_t> verified_ns_{INT64_MIN};  // the session existed at or after this time

  std::atomic<int> admissions_{0};

  Mutex mappings_mutex_;  // before the locks of OpenFiles and Losses
  // Files that a process which lost an exclusive lock may have mapped, through handles older than
  // the given one. Their pages are refused until those handles are fenced or closed. Dropping the
  // pages would not do: kernels that copy them to temporary pages end their write-back before the
  // mount has seen the WRITE (fuse_writepages_send in fs/fuse/file.c).
  std::unordered_map<Ino, HandleId> suspect_mappings_ GUARDED_BY(mappings_mutex_);

  std::atomic<bool> has_crashed_writers_{false};
  mutable Mutex crashed_mutex_;  // innermost
  std::vector<LockHolder> crashed_writers_ GUARDED_BY(crashed_mutex_);

  Mutex wake_mutex_;  // innermost
  fiber::CondVar woke_;
  bool woken_ GUARDED_BY(wake_mutex_) = false;
  std::string no_session_ GUARDED_BY(wake_mutex_);  // why, until that is logged
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_OPERATIONS_LOCK_SERVICE_H_
