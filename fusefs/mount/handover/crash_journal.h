// SPDX-License-Identifier: Apache-2.0
//
// CrashJournal: what the next daemon must know after a crash, in memory that outlives the process.
//
// It lists the open handles and the inodes with unflushed changes. Each is noted before the kernel
// gets the reply, and with stores in an order that is valid wherever the process dies.
#ifndef METARING_FUSEFS_MOUNT_HANDOVER_CRASH_JOURNAL_H_
#define METARING_FUSEFS_MOUNT_HANDOVER_CRASH_JOURNAL_H_

#include <functional>
#include <memory>
#include <set>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "fusefs/meta/records.h"
#include "kvnode/base/descriptor.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"

namespace metaring::fusefs::mount {

// Thread-safe. Only one process at a time may use it.
class CrashJournal {
 public:
  struct OpenHandle {
    uint64_t handle = 0;
    uint64_t node_id = 0;
    Ino ino;
    std::optional<int32_t> locker = std::nullopt;  // the process that holds an exclusive lock
  };

  static Result<Descriptor> CreateFile();
  static Result<std::unique_ptr<CrashJournal>> Map(const Descriptor& file);
  ~CrashJournal();
  CrashJournal(const CrashJournal&) = delete;
  CrashJournal& operator=(const CrashJournal&) = delete;

  // 0: none.
  void NoteSession(SessionId session);
  void NoteLeaseSession(uint64_t session);
  SessionId session() const;
  uint64_t lease_session() const;

  // False: it is full.
  bool NoteOpen(const OpenHandle& open);
  void NoteLocker(uint64_t handle, int32_t locker);
  // Forgets the lockers of the node's handles for which `holds_lock` is false.
  void CheckLockers(uint64_t node_id, const std::function<bool(uint64_t handle)>& holds_lock);
  // Returns whether the handle had a locker.
  bool NoteRelease(uint64_t handle);
  std::vector<OpenHandle> handles() const;

  // Notes the inode and its ancestors. `parent_of` gives zero above the root. It displaces the
  // oldest changes, unless `is_lost` says that their loss has yet to be reported.
  void NoteChange(Ino ino, const std::function<Ino(Ino)>& parent_of,
                  const std::function<bool(Ino)>& is_lost);
  void NoteLoss(Ino ino);
  void NoteRemovedDirectory(Ino ino);
  // If `is_clean` is true and nothing is noted meanwhile, forgets the removals, and the changes of
  // all inodes but those whose loss has yet to be reported.
  void ForgetChangesIf(const std::function<bool()>& is_clean,
                       const std::function<bool(Ino)>& is_lost);
  // The unreported losses, and at least the last 262,144 changes, which is more than a mount
  // buffers.
  std::vector<Ino> changes() const;

  // As InodeTable::RevivalsOf. Note it before the kernel gets it.
  void NoteRevivals(Ino directory, uint32_t revivals);
  // After a crash. Notes this number for the removed directories, whose removal may be lost.
  void ReviveRemovedDirectories(uint32_t revivals);
  std::unordered_map<Ino, uint32_t> revivals() const;

 private:
  struct Layout;
  explicit CrashJournal(Layout& memory);

  Layout& memory_;
  mutable Mutex mutex_;
  std::unordered_map<uint64_t, size_t> slots_ GUARDED_BY(mutex_);  // by handle
  std::vector<size_t> free_slots_ GUARDED_BY(mutex_);
  std::unordered_set<Ino> recent_ GUARDED_BY(mutex_);  // in the newer half of the ring
  std::set<std::pair<uint64_t, uint64_t>> lockers_ GUARDED_BY(mutex_);  // node id and handle
  std::unordered_map<Ino, uint32_t> revivals_ GUARDED_BY(mutex_);
  uint64_t notes_ GUARDED_BY(mutex_) = 1;
  uint64_t notes_forgotten_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::fusefs::mount

#endif  // METARING_FUSEFS_MOUNT_HANDOVER_CRASH_JOURNAL_H_
