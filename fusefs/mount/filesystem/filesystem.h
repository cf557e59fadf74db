// SPDX-License-Identifier: Apache-2.0
//
// Filesystem: what all request handlers of a mount share, and the three things that nearly all of
// them do: find a record by its number, give the kernel an entry, overlay what is not stored yet.
#ifndef METARING_FUSEFS_MOUNT_FILESYSTEM_FILESYSTEM_H_
#define METARING_FUSEFS_MOUNT_FILESYSTEM_FILESYSTEM_H_

#include <chrono>
#include <optional>
#include <string>

#include "fusefs/cache/file_store.h"
#include "fusefs/cache/inode_table.h"
#include "fusefs/cache/move_gate.h"
#include "fusefs/cache/open_counts.h"
#include "fusefs/cache/open_directories.h"
#include "fusefs/cache/open_files.h"
#include "fusefs/cache/pending_atimes.h"
#include "fusefs/cache/stale_retries.h"
#include "fusefs/mount/filesystem/background.h"
#include "fusefs/mount/filesystem/coherence.h"
#include "fusefs/mount/filesystem/doubts.h"
#include "fusefs/mount/filesystem/write_leases.h"
#include "fusefs/mount/filesystem/writeback_mode.h"
#include "fusefs/mount/kernel/fuse_api.h"
#include "fusefs/mount/kernel/invalidator.h"
#include "fusefs/mount/kernel/kernel_io.h"
#include "fusefs/mount/kernel/reply.h"
#include "fusefs/ops/ops.h"

namespace metaring::fusefs {
class MountLocks;
}

namespace metaring::fusefs::mount {

struct FilesystemOptions {
  double attr_timeout_seconds = 0;
  double entry_timeout_seconds = 0;
  double negative_timeout_seconds = 0;
  bool atime = true;            // relatime; else access times are never noted
  bool strict_atime = false;    // every access is noted
  bool directory_atime = true;  // listing a directory is an access
  bool sync = false;            // every write is stored before it is acknowledged
  bool read_only = false;
  // Other mounts may use the volume at the same time: nothing is kept longer than the timeouts, an
  // open looks again, and the kernel keeps locks only if they are `local_locks`.
  bool shared = false;
  bool local_locks = false;
  // How long a handler waits for another one (a move, a removal, a file's turn) before ETIMEDOUT.
  std::chrono::nanoseconds wait_max = std::chrono::seconds(30);
  std::string store_directory;  // whose disk statfs reports; empty: unknown
};

// Thread-safe by its parts. Options and context are constant.
class Filesystem : public FileStore {
 public:
  // `leases` and `buffer` are below `ctx.kv`, or null.
  Filesystem(const Context& ctx, FilesystemOptions opts, LeasedKv* leases = nullptr,
             fusefs::writeback::Buffer* buffer = nullptr);
  Filesystem(const Filesystem&) = delete;
  Filesystem& operator=(const Filesystem&) = delete;
  // Stores nothing: Background::Finish does.
  ~Filesystem() override = default;

  const Context context;
  const FilesystemOptions options;
  KernelIo kernel_io;
  InodeTable inodes;
  MoveGate moves;
  OpenCounts opens;
  OpenFiles files;
  OpenDirectories directories;
  StaleRetries retries;
  PendingAtimes atimes;
  WritebackMode writeback;
  WriteLeases write_leases;
  Background background;
  Doubts doubts;
  Invalidator invalidator;
  MountLocks* locks = nullptr;  // set before the first request; null: no locks across mounts
  Coherence coherence;          // the last: its recalls use all others

  Time Now() const { return TimeFromNanos(context.clock.WallNanos()); }

  // Runs `operation(const InodeRef&)` on an inode by its number. When its record is not where the
  // table says because a move is under way, waits for the table and tries again. kStale: it is not
  // there. kDeadlineExceeded or kCancelled when the wait was cut short: then nobody knows.
  // `opening`: handles that are counted already, but not open yet.
  template <typename Operation>
  auto WithRef(Ino ino, Operation operation, uint32_t opening = 0)
      -> decltype(operation(InodeRef{})) {
    for (int attempt = 1;; ++attempt) {
      const uint64_t moves_before = moves.ended();
      InodeRef ref = inodes.Find(ino).value_or(InodeRef{ino, Place{}});
      // Who has it closed wants what has its name now, and looks the name up again after kStale.
      // Under leases the kernel's names are current, so only an open asks for that.
      const bool wants_name = opening > 0 || !coherence.has_leases();
      ref.closed = options.shared && wants_name && !IsInUse(ino, opening);
      auto result = operation(ref);
      if (result || result.error().code != ErrorCode::kStale) return result;
      if (attempt == kPlaceAttemptsMax) return result;
      ASSIGN_OR_RETURN(const bool may_have_moved, MayHaveMoved(ino, moves_before));
      if (!may_have_moved && !inodes.TryLastSeen(ino)) return result;
    }
  }
  // Attributes as stat(2) shows them, also of what is erased but still referred to.
  Result<Inode> Attributes(Ino ino);
  // Those of a directory, if they are known without a read: what others have changed is seen as
  // late as if the kernel had kept them. It may do so for the rest of the time.
  struct KeptAttributes {
    Inode inode;
    double timeout_seconds = 0;
  };
  std::optional<KeptAttributes> RecentDirectory(Ino ino);
  // As the store has them.
  Result<Node> Stored(Ino ino, uint32_t opening = 0);

  // Take it before reading attributes that go to the kernel (flush_marks.h).
  FlushMark Mark() { return files.marks().Now(); }
  // Attributes that were read after `mark`, with all that is pending. Reads them again if a flush
  // overtook the read. Every reply that carries attributes of a file gets them from here.
  Result<Inode> Current(Inode stored, FlushMark mark);
  // Call between reading a file's size and replying with it; never from READ or WRITE, whose pages
  // are locked. The size may include a direct append that the last cached page does not have yet.
  // If a mapping has dirtied that page, the kernel would write its zeros over the appended bytes.
  void DropPagesBeforeGrowth(Ino ino);

  // Counts one reference for the kernel and makes the entry for a reply; `node` was read after
  // `mark`, and `name` is the entry's place. On error nothing is counted.
  Result<fuse_entry_param> GiveEntry(const Node& node, FlushMark mark, const Place& name = {});
  // The reply with it was not delivered.
  void TakeEntryBack(Ino ino) { inodes.Forget(ino, 1); }
  // Overlays all that is pending. False as OpenFile::Overlay.
  bool Overlay(Inode& inode) const;
  struct stat ToStat(const Inode& inode) const;

  // Whether an object that is about to lose a name is open.
  Result<IfLast> BeginRemoval(Ino ino);
  // After Unlink, Rmdir and Rename, while the move is still announced: what the table must know.
  void NoteRemoved(const Removed& removed);
  // After NoteRemoved and the end of the move; `removed` is null when nothing was removed.
  void EndRemoval(Ino ino, const Removed* removed);
  // Whether the mount's options want a read of the inode noted now.
  bool AccessIsDue(const Inode& inode) const;
  // Notes a read of the inode, if it is due.
  void NoteAccess(const Inode& inode);
  // close: stores what is pending, and reports an earlier error that nobody has been told.
  Status Flush(Ino ino);
  // O_SYNC: the same, and durable also in write-back mode.
  Status Sync(Ino ino);

  Result<Node> Load(Ino ino) override { return Stored(ino); }
  Result<std::vector<Block>> ReadBlocks(const Node& node, uint64_t first, uint64_t count) override;
  Result<Node> WriteBack(WriteBackRequest& request, PendingAppend& append) override;

 private:
  static constexpr int kPlaceAttemptsMax = 16;
  // Open by more handles than these, or with changes that are not in the store.
  bool IsInUse(Ino ino, uint32_t opening) const {
    return opens.handles(ino) > opening || files.Find(ino) != nullptr;
  }
  // False when a flush came between the read and the overlay.
  bool TryOverlay(Inode& inode, FlushMark mark);
  Result<bool> MayHaveMoved(Ino ino, uint64_t moves_before);
};

// The filesystem that a request is for.
Filesystem& FilesystemOf(fuse_req_t request);

inline Ino ToIno(fuse_ino_t number) {
  return Ino{number};
}

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_FILESYSTEM_FILESYSTEM_H_
