// SPDX-License-Identifier: Apache-2.0
//
// getlk, setlk and flock: passed to MountLocks, or refused with locks=none. With
// LockKeeper::kKernel they are never requested.
#include <fcntl.h>
#include <sys/file.h>

#include <cerrno>

#include "fusefs/locks/mount_locks.h"
#include "fusefs/mount/handlers/handlers.h"
#include "fusefs/mount/kernel/request_loop.h"
#include "kvnode/base/logging.h"

namespace metaring::fusefs::mount {
namespace {

// The kernel has checked the range, and libfuse has made it absolute.
FileLock ToFileLock(const struct flock& range, const fuse_file_info& file) {
  FileLock lock;
  lock.owner.id = file.lock_owner;
  lock.mode = range.l_type == F_WRLCK ? LockMode::kExclusive : LockMode::kShared;
  lock.first = range.l_start;
  if (range.l_len > 0) lock.last = range.l_start + (range.l_len - 1);
  lock.pid = range.l_pid;
  return lock;
}

int ErrnoOfLock(LockOutcome outcome) {
  switch (outcome) {
    case LockOutcome::kDone:
      return 0;
    case LockOutcome::kBusy:
      return EAGAIN;
    case LockOutcome::kDeadlock:
      return EDEADLK;
    case LockOutcome::kInterrupted:
      return EINTR;  // the kernel restarts the call if the signal allows that
    case LockOutcome::kTooMany:
    case LockOutcome::kNotAllowed:
      break;
  }
  return ENOLCK;
}

void ChangeLock(fuse_req_t request, fuse_ino_t node_id, const fuse_file_info& file,
                const LockRequest& wanted, bool unlock) {
  Call call(request);
  const Ino ino = call.InoOf(node_id);
  vfs::LockService& locks = call.filesystem.locks();
  Reply& reply = call.reply;
  if (!locks.is_enabled()) {
    reply.Errno(ENOLCK);
    return;
  }
  call.filesystem.content().NoteOtherCall(call.request, ino);
  const auto keep_waiting = [&] { return !wanted.wait || ProlongCurrentRequest(); };
  const Result<LockOutcome> outcome =
      unlock ? locks.Unlock(ino, wanted.lock) : locks.Lock(ino, wanted, keep_waiting);
  if (CrashJournal* const journal = call.served.journal;
      journal != nullptr && outcome == LockOutcome::kDone && !unlock)
    journal->NoteLocker(file.fh, wanted.lock.pid);
  call.CheckLockers(node_id);
  if (!outcome) {
    reply.Fail(outcome.error());
    return;
  }
  if (*outcome == LockOutcome::kTooMany) {
    LogWarn("locks",
            "refusing a lock on inode {} with ENOLCK: a file can have {} locks, and {} requests "
            "can wait on a mount; lock fewer or larger ranges",
            ino.value(), kLocksPerFileMax, kLockWaitersMax);
  }
  reply.Errno(ErrnoOfLock(*outcome));
}

void HandleGetlk(fuse_req_t request, fuse_ino_t ino, fuse_file_info* file, struct flock* range) {
  Call call(request);
  vfs::LockService& locks = call.filesystem.locks();
  Reply& reply = call.reply;
  if (!locks.is_enabled()) {
    reply.Errno(ENOLCK);
    return;
  }
  const auto conflict = locks.Test(call.InoOf(ino), ToFileLock(*range, *file));
  if (!conflict) {
    reply.Fail(conflict.error());
    return;
  }
  struct flock found {};
  found.l_type = F_UNLCK;
  if (const std::optional<FileLock>& holder = *conflict) {
    found.l_type = holder->mode == LockMode::kExclusive ? F_WRLCK : F_RDLCK;
    found.l_start = holder->first;
    found.l_len = holder->last == kLockOffsetMax ? 0 : holder->last - holder->first + 1;
    found.l_pid = holder->pid;
  }
  reply.Lock(found);
}

void HandleSetlk(fuse_req_t request, fuse_ino_t ino, fuse_file_info* file, struct flock* range,
                 int sleep) {
  const LockRequest wanted{ToFileLock(*range, *file), HandleOf(*file).id().value(), sleep != 0};
  ChangeLock(request, ino, *file, wanted, range->l_type == F_UNLCK);
}

void HandleFlock(fuse_req_t request, fuse_ino_t ino, fuse_file_info* file, int operation) {
  LockRequest wanted{{}, HandleOf(*file).id().value(), (operation & LOCK_NB) == 0};
  wanted.lock.owner = {.id = file->lock_owner, .family = LockFamily::kFlock};
  wanted.lock.mode = (operation & LOCK_EX) != 0 ? LockMode::kExclusive : LockMode::kShared;
  wanted.lock.pid = CurrentRequestExtras().lock_pid;
  ChangeLock(request, ino, *file, wanted, (operation & LOCK_UN) != 0);
}

}  // namespace

void AddLockHandlers(fuse_lowlevel_ops& handlers) {
  handlers.getlk = HandleGetlk;
  handlers.setlk = HandleSetlk;
  handlers.flock = HandleFlock;
}

}  // namespace metaring::fusefs::mount
