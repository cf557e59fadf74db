// SPDX-License-Identifier: Apache-2.0
//
// What a mount asks of its locks, and what they need of the mount.
#ifndef METARING_FUSEFS_LOCKS_LOCK_REQUEST_H_
#define METARING_FUSEFS_LOCKS_LOCK_REQUEST_H_

#include <cstdint>

#include "fusefs/meta/lock_record.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs {

struct LockRequest {
  FileLock lock = {};   // without session and ticket
  uint64_t handle = 0;  // identifies the open file description within the mount
  bool wait = false;
};

// A locked file, and the process that took the lock.
struct LockHolder {
  Ino file = {};
  int32_t pid = 0;       // 0: in another PID namespace
  uint64_t node_id = 0;  // unless 0, only descriptors of this inode of the kernel share the lock
  bool operator==(const LockHolder&) const = default;
};

enum class LockOutcome {
  kDone,
  kBusy,         // another owner has a conflicting lock
  kDeadlock,     // waiting would never end
  kTooMany,      // kLocksPerFileMax, or the mount's limit on waiting requests
  kNotAllowed,   // an exclusive lock on a mount that cannot record locks
  kInterrupted,  // nothing was locked
};

// The mount. Thread-safe; called without a mutex, except for Wake.
class LockHost {
 public:
  virtual ~LockHost() = default;
  // Stores the file's buffered changes.
  virtual Status FlushFile(Ino file) = 0;
  // Later reads must see what other mounts have stored.
  virtual Status RevalidateFile(Ino file) = 0;
  // Gives up the file's buffered changes, whose handles then fail with `why`, and drops its pages.
  virtual Status AbandonFile(Ino file, const Error& why) = 0;
  // The same for every file that has buffered changes.
  virtual Status AbandonAll(const Error& why) = 0;
  virtual Place PlaceOfFile(Ino file) = 0;
  // MountLocks::Settle has work, or a lock needs a session. Must not wait or call back.
  virtual void Wake() = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_LOCKS_LOCK_REQUEST_H_
