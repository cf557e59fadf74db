// SPDX-License-Identifier: Apache-2.0
//
// WritebackMode: the mount's side of `-o writeback`. It runs the buffer's two threads, implements
// the barriers, and takes lost changes out of the kernel's and the mount's caches.
//
// Without a buffer it does nothing, because every change is durable when it is acknowledged.
#ifndef METARING_FUSEFS_MOUNT_FILESYSTEM_WRITEBACK_MODE_H_
#define METARING_FUSEFS_MOUNT_FILESYSTEM_WRITEBACK_MODE_H_

#include <atomic>
#include <memory>
#include <optional>
#include <thread>
#include <unordered_set>
#include <vector>

#include "fusefs/cache/open_file.h"
#include "fusefs/mount/kernel/notifier.h"
#include "fusefs/ops/ops.h"
#include "kvnode/base/mutex.h"
#include "kvnode/metrics/families.h"

namespace metaring::fusefs::writeback {
class Buffer;
struct Loss;
}  // namespace metaring::fusefs::writeback

namespace metaring::fusefs::mount {

class Filesystem;

// Thread-safe; Start and Finish are for one caller.
class WritebackMode {
 public:
  // `buffer` is below the filesystem's Kv, or null.
  WritebackMode(Filesystem& filesystem, writeback::Buffer* buffer);
  ~WritebackMode();
  WritebackMode(const WritebackMode&) = delete;
  WritebackMode& operator=(const WritebackMode&) = delete;

  bool is_on() const { return buffer_ != nullptr; }
  // For the background thread and for the session. Their changes take no write leases.
  const Context& background_context() const { return background_context_; }
  const Context& session_context() const { return session_context_; }

  // Before the first request. `kernel` is used until the Invalidator has stopped.
  void Start(Notifier& kernel);
  // Commits what is buffered; later changes are written through. An error means that changes are
  // lost, and that no barrier has said so.
  Status Finish();

  // O_SYNC and unlock: makes all buffered changes durable. Reports a loss without consuming it.
  Status Barrier(Ino ino);
  // fsync: the same, including what files keep under leases of their own. On the mount's root it
  // ends a halt. After that it reports the loss once for each object that lost changes and each
  // directory above it. One process therefore cannot consume another's error.
  Status FlushMount(Ino ino);
  // fsync of a directory: the same, but it also fails if the data of any file cannot be stored.
  Status FlushDirectory(Ino ino);

  // Before an unlink or rename, which must not overtake data that files keep under their leases.
  void StoreKeptData() const;
  // Before an object gets a new name: stores its data, and fails once if it has lost changes.
  Status MakeComplete(Ino ino);
  // False if MakeComplete has nothing to do for any object.
  bool MayBeIncomplete() const;
  // The file's unflushed writes were discarded before they reached the buffer.
  void NoteFileLoss(Ino ino, const Error& why);

  void AddTo(metrics::Families& families) const;

 private:
  struct Affected {
    std::unordered_set<Ino> inodes;
    std::vector<Place> names;
  };

  Status FlushBuffer(Ino ino);
  Status StoreFile(OpenFile& file);
  Status ConsumeLoss(Ino ino);
  void MarkUnreported(std::unordered_set<Ino> inodes, const Error& why);
  static Affected AffectedBy(const writeback::Loss& loss);
  void NoteLoss(const writeback::Loss& loss);
  void Invalidate(const Affected& affected);

  Filesystem& filesystem_;
  writeback::Buffer* const buffer_;
  const std::unique_ptr<client::Kv> background_kv_;
  const std::unique_ptr<client::Kv> session_kv_;
  const Context background_context_;
  const Context session_context_;
  Notifier* kernel_ = nullptr;
  std::atomic<bool> is_finishing_{false};
  std::atomic<bool> has_unreported_{false};
  std::thread flusher_;
  std::thread releaser_;

  Mutex mutex_;
  std::optional<Error> loss_ GUARDED_BY(mutex_);
  std::unordered_set<Ino> unreported_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_FILESYSTEM_WRITEBACK_MODE_H_
