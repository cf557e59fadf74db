// SPDX-License-Identifier: Apache-2.0
//
// FileLeases: the write leases under which open files keep acknowledged changes in memory.
//
// Under a write lease on a file's record, no other client reads the file without a recall. A writer
// calls MayBuffer, makes its change, and flushes unless the lease is still valid afterwards. A
// recall invalidates the lease before it flushes, so one of the two always flushes the change.
//
// A lease costs no request of its own. It comes with the transaction that creates or truncates the
// file, or that writes the first change through. It counts as a writer of its file, and is named
// and released only in that file's turn, so it never ends under a flush.
//
// Flushes name the lease as their fence. If it has expired, the flush is sent again without it, and
// requires that the file is unchanged (ops/write_basis.h). So does a flush that has failed once.
#ifndef METARING_FUSEFS_VFS_STATE_FILE_LEASES_H_
#define METARING_FUSEFS_VFS_STATE_FILE_LEASES_H_

#include <atomic>
#include <functional>
#include <unordered_map>

#include "fusefs/cache/inode_table.h"
#include "fusefs/cache/open_files.h"
#include "fusefs/session/evictions.h"
#include "fusefs/session/leased_kv.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs::vfs {

// The error of changes that an evicted mount must not store.
Error EvictedError();

// Thread-safe. All that it refers to outlives it.
class FileLeases {
 public:
  struct Parts {
    const Context& context;
    LeasedKv* leases;  // null: nothing is leased, and nothing is fenced
    InodeTable& inodes;
    OpenFiles& files;
    Evictions& evictions;
  };
  using Change = std::function<Result<Node>()>;

  explicit FileLeases(const Parts& parts) : parts_(parts) {}

  // Creates a file that is about to be opened for writing, with its lease if that is granted.
  Result<Node> Create(const MakeRequest& request);
  // Call it before a change. If false, the file's next transaction asks for the lease.
  bool MayBuffer(OpenFile& file);
  // Runs such a transaction. The caller holds the file's turn.
  Result<Node> Acquiring(Ino ino, const Change& change);
  bool IsValid(Ino ino) const;
  // Also if it is ending.
  bool HasLease(Ino ino) const { return Find(ino).lease != nullptr; }

  // Runs the flush of `request`, which has a basis. The caller holds the file's turn.
  Result<Node> Fenced(const WriteBackRequest& request, bool has_append, const Change& flush);

  // Flushes and releases the lease. Call it before and after the file's record moves.
  void Surrender(Ino ino);
  // The same for files that have nothing pending, so that other mounts may cache their directories.
  void SurrenderIdle();
  // After a writer has closed the file.
  void NoteClosed(Ino ino);
  // Answers a recall or a loss. Returns when the lease is released.
  void Recall(const lease::LeasePtr& lease);
  // Recalls stop repeating flushes that fail.
  void EndSoon() { is_ending_ = true; }

  bool empty() const { return count_ == 0; }
  // Flushes whose lease had ended.
  uint64_t late_flushes() const { return late_flushes_; }

 private:
  struct Held {
    lease::LeasePtr lease = nullptr;
    bool is_ending = false;  // no further change may be buffered under it
    int64_t used_ns = 0;
    int64_t granted_ns = 0;
  };

  Held Find(Ino ino) const;
  // `record`: where the file is, if it exists already.
  Result<Node> AskWith(Bytes key, const Place* record, const Change& change);
  // False if the lease has ended, or the file's record has moved away from `record`.
  bool Adopt(const Node& node, const lease::LeasePtr& lease, const Place* record);
  Result<Node> FlushLate(const Held& held, const WriteBackRequest& request, const Change& flush);
  // Returns the lease, or null.
  lease::LeasePtr BeginEnd(Ino ino);
  // Flushes and releases. False if the cluster did not answer; the lease then stays.
  bool End(Ino ino, const lease::LeasePtr& lease);
  void Release(Ino ino, const lease::LeasePtr& lease);
  int64_t Now() const { return parts_.context.clock.MonotonicNanos(); }

  const Parts parts_;
  std::atomic<bool> is_ending_{false};
  std::atomic<uint64_t> late_flushes_{0};
  std::atomic<size_t> count_{0};  // of held_

  mutable Mutex mutex_;
  std::unordered_map<Ino, Held> held_ GUARDED_BY(mutex_);
  std::unordered_map<uint64_t, Ino> holders_ GUARDED_BY(mutex_);  // by the id of the lease
};

}  // namespace metaring::fusefs::vfs

#endif  // METARING_FUSEFS_VFS_STATE_FILE_LEASES_H_
