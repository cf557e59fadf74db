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
// Without leases, files are buffered until they are closed, and nothing is fenced.
#ifndef METARING_FUSEFS_MOUNT_FILESYSTEM_WRITE_LEASES_H_
#define METARING_FUSEFS_MOUNT_FILESYSTEM_WRITE_LEASES_H_

#include <atomic>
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
  // Runs such a transaction. The caller holds the file's turn.
  Result<Node> Acquiring(Ino ino, const std::function<Result<Node>()>& change);
  // Makes the file's pending changes visible to other clients.
  Status Publish(OpenFile& file);
  // Runs a flush under the file's fence. The caller holds the file's turn.
  Result<Node> Fenced(Ino ino, const std::function<Result<Node>()>& flush);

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
  uint64_t files_fenced() const { return fences_; }

 private:
  static constexpr int64_t kIdleAfterNanos = 1'000'000'000;

  struct State {
    lease::LeasePtr lease;  // kept until its changes are flushed or discarded
    bool is_wanted = false;
    bool is_ending = false;  // no further change may be buffered under `lease`
    bool is_lost = false;    // a flush was fenced
    int64_t used_ns = 0;
    uint64_t fenced_as = 0;  // the value of fences_ when it last lost changes
  };

  bool IsValid(Ino ino) const;
  // `record`: where the file is, if it exists already.
  Result<Node> AskWith(Bytes key, const Place* record, const std::function<Result<Node>()>& change);
  // False if the lease has ended, or the file's record has moved away from `record`.
  bool Adopt(Ino ino, const lease::LeasePtr& lease, const Place* record);
  // Flushes or discards, and releases. False if the cluster did not answer; the lease then stays.
  bool End(Ino ino, const lease::LeasePtr& lease);
  bool IsLost(Ino ino) const;
  void Discard(OpenFile& file);
  void Release(Ino ino, const lease::LeasePtr& lease);
  int64_t Now() const;

  Filesystem& filesystem_;
  LeasedKv* const leases_;
  std::atomic<bool> ending_{false};
  std::atomic<uint64_t> fences_{0};
  std::atomic<size_t> count_{0};  // of states_

  mutable Mutex mutex_;
  std::unordered_map<Ino, State> states_ GUARDED_BY(mutex_);  // of files in OpenFiles
  std::unordered_map<const lease::Lease*, Ino> holders_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_FILESYSTEM_WRITE_LEASES_H_
