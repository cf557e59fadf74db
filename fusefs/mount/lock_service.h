// SPDX-License-Identifier: Apache-2.0
//
// LockService: connects MountLocks (fusefs/locks) to a mount. It flushes and invalidates for them,
// finishes their work in the background, and keeps the session of a read-only mount.
#ifndef METARING_FUSEFS_MOUNT_LOCK_SERVICE_H_
#define METARING_FUSEFS_MOUNT_LOCK_SERVICE_H_

#include <atomic>
#include <chrono>
#include <optional>
#include <string_view>

#include "fusefs/locks/mount_locks.h"
#include "fusefs/locks/reader_session.h"

namespace metaring::fusefs::mount {

class Filesystem;
class Renewal;

// One caller.
class LockService : private LockHost, private fiber::Task {
 public:
  // Both outlive it. `kv` is the volume's, below the mount's caches. Unless it is `enabled`,
  // the service does nothing.
  LockService(client::Kv& kv, const Clock& clock, std::chrono::nanoseconds wait_max, bool enabled);
  ~LockService() override = default;  // after Stop, or without a Start
  LockService(const LockService&) = delete;
  LockService& operator=(const LockService&) = delete;

  // `context` with the fence of the locks.
  Context Fence(Context context);
  // `options` with a callback that reports the session's renewals to the locks.
  SessionOptions Observe(SessionOptions options);

  // After a writable mount has begun its session, and before the first request. Sets
  // Filesystem::locks. `renewal` keeps that session, and is null on a read-only mount.
  void Start(Filesystem& filesystem, Renewal* renewal, SessionOptions options);
  // After the last request.
  void Stop();
  // After the last flush: releases all locks.
  void Finish();

 private:
  static constexpr std::chrono::milliseconds kRetryEvery{250};

  void Run() override;
  // The time until the next call; nothing: no renewal is due.
  std::optional<std::chrono::nanoseconds> RenewReader();
  void LockWithoutSession(std::string_view why);

  Status FlushFile(Ino file) override;
  Status RevalidateFile(Ino file) override;
  Status AbandonFile(Ino file, const Error& why) override;
  Status AbandonAll(const Error& why) override;
  Place PlaceOfFile(Ino file) override;
  void Wake() override;

  client::Kv& kv_;
  const bool enabled_;
  MountLocks locks_;
  fiber::Pool pool_;
  std::atomic<bool> has_session_{false};

  // Set by Start; then of the background fiber until Stop.
  Filesystem* filesystem_ = nullptr;
  Renewal* renewal_ = nullptr;
  std::optional<Context> reader_context_;
  std::optional<ReaderSession> reader_;
  std::chrono::nanoseconds period_{0};
  std::chrono::steady_clock::time_point renew_at_;

  Mutex wake_mutex_;  // innermost
  fiber::CondVar woke_;
  bool woken_ GUARDED_BY(wake_mutex_) = false;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_LOCK_SERVICE_H_
