// SPDX-License-Identifier: Apache-2.0
//
// WriteLeases: which open files may keep acknowledged changes in memory.
//
// Under a write lease on a file's record, no other client reads the file without a recall, so its
// changes can be buffered. A handler calls MayBuffer, makes its change, and calls Publish, which
// flushes unless the lease is still valid. A recall invalidates the lease before it flushes, so one
// of the two always flushes the change.
//
// A lease costs no request of its own. It comes with the transaction that creates or truncates the
// file, or that writes the first change through.
//
// Flushes name the lease as their fence. If the mount has lost it, the buffered changes are
// discarded, and the descriptors that were open for writing fail with EIO from then on.
//
// Two kinds of changes are kept without a lease, and are fenced by their WriteBasis instead: those
// whose flush failed, as on a full volume, and those of a sole mount after an outage.
//
// Without leases, files are buffered until they are closed, and nothing is fenced.
//
// In write-back mode a transaction that the buffer takes brings no lease. Every change of such a
// file is therefore handed on at once, which keeps content in order with all other changes.
#ifndef METARING_FUSEFS_MOUNT_FILESYSTEM_WRITE_LEASES_H_
#define METARING_FUSEFS_MOUNT_FILESYSTEM_WRITE_LEASES_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <unordered_map>

#include "fusefs/cache/open_file.h"
#include "fusefs/ops/ops.h"
#include "fusefs/session/leased_kv.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs::mount {

class Filesystem;

// Thread-safe.
class WriteLeases {
 public:
  // `leases` may be null.
  WriteLeases(Filesystem& filesystem, LeasedKv* leases)
      : filesystem_(filesystem), leases_(leases) {}

  // Creates a file that is about to be opened for writing, with its lease if that is granted.
  Result<Node> Create(const MakeRequest& request);
  // Call before a change. If false, the file's next transaction asks for the lease.
  bool MayBuffer(Ino ino);
  // Whether the file has a lease under which it may buffer now.
  bool IsValid(Ino ino) const;
  // The same, or one that is ending.
  bool HasLease(Ino ino) const;
  // Runs such a transaction. The caller holds the file's turn.
  Result<Node> Acquiring(Ino ino, const std::function<Result<Node>()>& change);
  // Makes the file's pending changes visible to other clients.
  Status Publish(OpenFile& file);
  // Runs the flush of `request`, which has a basis, under the file's fence. The caller holds the
  // file's turn.
  Result<Node> Fenced(const WriteBackRequest& request, bool has_append,
                      const std::function<Result<Node>()>& flush);
  // Completes the discard of the file's fenced changes, so that a new change does not join them.
  void SettleLoss(Ino ino);
  // The mount's volume session was renewed. That is due every `period`.
  void NoteRenewal(SessionId session, std::chrono::nanoseconds period);

  // Flushes and releases the lease. Call it before and after the file's record moves.
  void Surrender(Ino ino);
  // The same for files that have nothing pending, so that other mounts may cache their directories.
  void SurrenderIdle();
  // After a writer has closed the file.
  void NoteClosed(Ino ino);
  // Answers a recall or a loss. Returns when the lease is released.
  void Recall(const lease::LeasePtr& lease);
  // Recalls stop repeating flushes that fail.
  void EndSoon() { ending_ = true; }
  bool empty() const { return count_ == 0; }

  // A handle records this number when it is opened.
  uint16_t fences() const { return static_cast<uint16_t>(fences_.load()); }
  // kIo if the file lost changes after a handle was opened with this number.
  Status CheckHandle(Ino ino, uint16_t fences_at_open) const;
  // The write-back buffer has lost changes of the file.
  void FenceHandles(Ino ino);
  uint64_t files_fenced() const { return fences_; }

 private:
  static constexpr int64_t kIdleAfterNanos = 1'000'000'000;

  struct State {
    lease::LeasePtr lease;  // kept until its changes are flushed or discarded
    bool is_wanted = false;
    bool is_ending = false;  // no further change may be buffered under `lease`
    bool is_lost = false;    // a flush was fenced
    // `lease` is released only while no flush names it as its fence, and none does afterwards.
    uint32_t fenced_flushes = 0;
    bool is_releasing = false;
    int64_t used_ns = 0;
    int64_t granted_ns = 0;
    SessionId session;       // of the mount when `lease` was granted
    uint64_t fenced_as = 0;  // the value of fences_ when it last lost changes
  };

  // `record`: where the file is, if it exists already.
  Result<Node> AskWith(Bytes key, const Place* record, const std::function<Result<Node>()>& change);
  // False if the lease has ended, or the file's record has moved away from `record`.
  bool Adopt(Ino ino, const lease::LeasePtr& lease, const Place* record);
  // The file's state for one flush. If that has a lease, EndFlush must follow.
  State BeginFlush(Ino ino);
  void EndFlush(Ino ino);
  Result<Node> FlushUnder(const State& state, const WriteBackRequest& request, bool has_append,
                          const std::function<Result<Node>()>& flush);
  // Whether an outage cost the lease, and the volume has no other mount, which could have read the
  // file without the changes.
  Result<bool> MayFlushWithoutLease(const State& state);
  // Marks the file's pending changes for discarding. Returns the error for the flush.
  Result<Node> Lose(Ino ino);
  // Flushes or discards, and releases. False if the cluster did not answer or a new flush has
  // begun; the lease then stays.
  bool End(Ino ino, const lease::LeasePtr& lease);
  bool IsLost(Ino ino) const;
  void NoteDiscarded(Ino ino);
  // False, and nothing is done, while a flush names the lease.
  bool Release(Ino ino, const lease::LeasePtr& lease);
  int64_t Now() const;

  Filesystem& filesystem_;
  LeasedKv* const leases_;
  std::atomic<bool> ending_{false};
  std::atomic<uint64_t> fences_{0};
  std::atomic<size_t> count_{0};  // of states_

  mutable Mutex mutex_;
  std::unordered_map<Ino, State> states_ GUARDED_BY(mutex_);  // of files in OpenFiles
  std::unordered_map<const lease::Lease*, Ino> holders_ GUARDED_BY(mutex_);
  SessionId session_ GUARDED_BY(mutex_);
  int64_t renewal_overdue_ns_ GUARDED_BY(mutex_) = INT64_MAX;
  int64_t outage_ended_ns_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_FILESYSTEM_WRITE_LEASES_H_
