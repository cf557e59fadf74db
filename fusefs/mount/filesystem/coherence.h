// SPDX-License-Identifier: Apache-2.0
//
// Coherence: keeps the kernel's caches within the mount's read leases.
//
// A reply gets a timeout only if a lease has covered its content since the request began, and the
// grant is recorded (cache/kernel_grants.h). A recall invalidates those grants before the lease is
// released. Pages have no timeout: the kernel revalidates attributes before each read, and
// cache/page_state.h covers what it would miss.
//
// Without leases (an embedded volume, cluster version 1, delegation=off) replies get the timeouts
// of the mount options. README.md explains the kernel's traps.
#ifndef METARING_FUSEFS_MOUNT_FILESYSTEM_COHERENCE_H_
#define METARING_FUSEFS_MOUNT_FILESYSTEM_COHERENCE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "fusefs/cache/kernel_grants.h"
#include "fusefs/cache/page_state.h"
#include "fusefs/mount/kernel/notifier.h"
#include "fusefs/ops/ops.h"
#include "fusefs/session/leased_kv.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::fusefs::mount {

class Filesystem;

// Thread-safe; Start and Stop are for one caller. Timeouts are in seconds.
class Coherence {
 public:
  // `leases` may be null.
  Coherence(Filesystem& filesystem, LeasedKv* leases);
  ~Coherence() { Stop(); }
  Coherence(const Coherence&) = delete;
  Coherence& operator=(const Coherence&) = delete;

  bool has_leases() const { return leases_ != nullptr; }

  // Before the first request. `kernel` is used until the Invalidator has stopped.
  void Start(Notifier& kernel);
  // Releases all leases and waits for the recalls in progress.
  void Stop();

  // The write-back buffer is about to give these places up. Invalidates what the kernel caches of
  // those that have no read lease.
  void Uncover(const std::vector<Ino>& homes);

  // --- Only for request handlers, just before they reply. ---

  // For LOOKUP, READDIRPLUS and the requests that create a name. `record` is where it was read.
  double EntryAttributeTimeout(const Inode& inode, const Place& record);
  // For GETATTR. `before_read`: the kernel is about to read cached pages; this may wait for it to
  // drop them.
  double GetattrTimeout(const Inode& inode, bool before_read);
  double SetattrTimeout(const Inode& inode);
  // An empty `name` is never cached under leases.
  double EntryTimeout(const Place& name);
  double MissingEntryTimeout(const Place& name);

  // At an open for reading: whether the kernel may keep the file's pages.
  bool KeepsPages(const Inode& inode, const Place& record);
  // At any other open.
  void TrackPages(const Node& node);
  // Before and after a READ.
  void NoteReadBegins(Ino ino);
  void NotePagesRead(Ino ino);
  // After a request that changes content, and makes the kernel raise the size to `end`.
  void NoteWrite(Ino ino, int64_t end);

  // The kernel would carry the cached entry `from` into a directory that has no lease.
  bool WouldEscapeLease(const Place& from, const Place& to);
  // After a rename: the kernel moves the entry, and the object's record is at `moved.place` now.
  void NoteRenamed(const Place& from, const Place& to, const Node& moved);

 private:
  struct Compared {
    bool may_notify = false;
    bool suspect = false;  // and open: the next open drops the pages of a closed file
    uint32_t suspicions = 0;
    std::optional<int64_t> shrunk_ns = {};
  };

  Observation Observe(const Inode& inode, const Place& record) const;
  std::optional<Place> RecordOf(Ino ino) const;
  Compared Compare(const Inode& inode, const Place& record);
  void RefreshPages(const Inode& inode, const Compared& compared);
  double GrantAttributes(const Inode& inode, const Place& record);
  double GrantEntry(const Place& name, double timeout_seconds);
  int64_t RequestBegan() const;

  // coherence_recall.cc
  using Grants = std::shared_ptr<const KernelGrants::Group>;
  void Recall(const lease::LeasePtr& lease);
  Grants Invalidate(Ino home);
  void ExpireEntries(Ino directory, const Grants& grants);
  void ExpireRecentEntriesAgain(Ino directory, const Grants& grants);
  void SendExpiry(const Place& name, int64_t until_ns);
  void DropAttributes(const Grants& grants);
  void DropPages(Ino home);
  int64_t Now() const;

  Filesystem& filesystem_;
  LeasedKv* const leases_;
  const std::unique_ptr<KernelGrants> grants_;  // null without leases
  Notifier* kernel_ = nullptr;
  fiber::Pool pool_;
  std::atomic<bool> running_{false};
};

// The home of the lease that covers an object's record.
inline Ino HomeOfRecord(Ino ino, bool is_directory, const Place& record) {
  return is_directory || record.own() ? ino : record.parent;
}

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_FILESYSTEM_COHERENCE_H_
