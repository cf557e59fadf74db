// SPDX-License-Identifier: Apache-2.0
#include "fusefs/mount/handover/crash_journal.h"

#include <sys/mman.h>

#include <algorithm>
#include <atomic>
#include <span>
#include <utility>

namespace metaring::fusefs::mount {

// The file is sparse and starts as zeros.
struct CrashJournal::Layout {
  static constexpr size_t kSlots = size_t{1} << 22;
  static constexpr size_t kChanges = size_t{1} << 19;
  static constexpr int64_t kNoLocker = INT64_MIN;

  struct Slot {
    std::atomic<uint64_t> node_id;  // 0: the slot is free
    uint64_t handle;
    uint64_t ino;
    std::atomic<int64_t> locker;
  };

  struct Revival {
    Ino directory;
    uint64_t count;
  };
  template <typename Entry, size_t kEntries = kChanges>
  struct Ring {
    void Add(Entry entry) {
      entries[count % kEntries] = entry;
      ++count;
    }
    std::span<const Entry> All() const { return {entries, std::min<size_t>(count, kEntries)}; }
    // Entries only move forward, so the ring has all that it keeps wherever the process dies.
    void KeepOnly(const std::function<bool(Entry)>& keeps) {
      std::unordered_set<Entry> kept;
      for (const Entry entry : All()) {
        if (keeps(entry) && kept.insert(entry).second) entries[kept.size() - 1] = entry;
      }
      count = kept.size();
    }

    std::atomic<uint64_t> count;
    Entry entries[kEntries];
  };

  std::atomic<uint64_t> session;
  std::atomic<uint64_t> lease_session;
  std::atomic<uint64_t> slots_used;
  Ring<Ino> changes;
  Ring<Ino> removed_directories;
  Ring<Revival> revivals;
  Slot slots[kSlots];
  Ring<Ino, 64 * kChanges> losses;
};

Result<Descriptor> CrashJournal::CreateFile() {
  Descriptor file(::memfd_create("metaring-journal", MFD_CLOEXEC));
  if (file && ::ftruncate(file.get(), sizeof(Layout)) == 0) return file;
  return Fail(ErrnoError(errno, "option restart: create shared memory"));
}

Result<std::unique_ptr<CrashJournal>> CrashJournal::Map(const Descriptor& file) {
  void* const memory =
      ::mmap(nullptr, sizeof(Layout), PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
  if (memory == MAP_FAILED) return Fail(ErrnoError(errno, "option restart: map shared memory"));
  return std::unique_ptr<CrashJournal>(new CrashJournal(*static_cast<Layout*>(memory)));
}

CrashJournal::CrashJournal(Layout& memory) : memory_(memory) {
  for (const auto& [directory, count] : memory.revivals.All())
    revivals_[directory] = std::max(revivals_[directory], static_cast<uint32_t>(count));
  for (size_t i = 0; i < std::min<size_t>(memory.slots_used, Layout::kSlots); ++i) {
    if (memory.slots[i].node_id == 0) {
      free_slots_.push_back(i);
    } else {
      const Layout::Slot& slot = memory.slots[i];
      slots_[slot.handle] = i;
      if (slot.locker != Layout::kNoLocker) lockers_.emplace(slot.node_id, slot.handle);
    }
  }
}

CrashJournal::~CrashJournal() {
  ::munmap(&memory_, sizeof(Layout));
}

void CrashJournal::NoteSession(SessionId session) {
  memory_.session = session.value();
}
void CrashJournal::NoteLeaseSession(uint64_t session) {
  memory_.lease_session = session;
}
SessionId CrashJournal::session() const {
  return SessionId{memory_.session};
}
uint64_t CrashJournal::lease_session() const {
  return memory_.lease_session;
}

bool CrashJournal::NoteOpen(const OpenHandle& open) {
  const MutexLock lock(mutex_);
  if (free_slots_.empty()) {
    if (memory_.slots_used >= Layout::kSlots) return false;
    free_slots_.push_back(memory_.slots_used++);
  }
  Layout::Slot& slot = memory_.slots[free_slots_.back()];
  slots_[open.handle] = free_slots_.back();
  free_slots_.pop_back();
  slot.handle = open.handle;
  slot.ino = open.ino.value();
  slot.locker = Layout::kNoLocker;
  slot.node_id = open.node_id;
  return true;
}

void CrashJournal::NoteLocker(uint64_t handle, int32_t locker) {
  const MutexLock lock(mutex_);
  const auto found = slots_.find(handle);
  if (found == slots_.end()) return;
  Layout::Slot& slot = memory_.slots[found->second];
  slot.locker = locker;
  lockers_.emplace(slot.node_id, handle);
}

void CrashJournal::CheckLockers(uint64_t node_id, const std::function<bool(uint64_t)>& holds_lock) {
  const MutexLock lock(mutex_);
  auto each = lockers_.lower_bound({node_id, 0});
  while (each != lockers_.end() && each->first == node_id) {
    if (holds_lock(each->second)) {
      ++each;
    } else {
      memory_.slots[slots_.at(each->second)].locker = Layout::kNoLocker;
      each = lockers_.erase(each);
    }
  }
}

bool CrashJournal::NoteRelease(uint64_t handle) {
  const MutexLock lock(mutex_);
  const auto found = slots_.extract(handle);
  if (found.empty()) return false;
  Layout::Slot& slot = memory_.slots[found.mapped()];
  lockers_.erase({slot.node_id, handle});
  slot.node_id = 0;
  free_slots_.push_back(found.mapped());
  return slot.locker != Layout::kNoLocker;
}

std::vector<CrashJournal::OpenHandle> CrashJournal::handles() const {
  std::vector<OpenHandle> all;
  const MutexLock lock(mutex_);
  for (const auto& [handle, index] : slots_) {
    const Layout::Slot& slot = memory_.slots[index];
    all.push_back({handle, slot.node_id, Ino{slot.ino}});
    if (slot.locker != Layout::kNoLocker) all.back().locker = static_cast<int32_t>(slot.locker);
  }
  return all;
}

void CrashJournal::NoteChange(Ino ino, const std::function<Ino(Ino)>& parent_of,
                              const std::function<bool(Ino)>& is_lost) {
  const MutexLock lock(mutex_);
  ++notes_;
  if (recent_.size() >= Layout::kChanges / 2) recent_.clear();
  Layout::Ring<Ino>& changes = memory_.changes;
  for (bool is_first = true; ino != Ino{}; ino = parent_of(ino), is_first = false) {
    if (!recent_.insert(ino).second) {
      if (is_first) continue;  // another client may have moved it
      return;
    }
    const Ino displaced = changes.entries[changes.count % Layout::kChanges];
    if (changes.count >= Layout::kChanges && is_lost(displaced)) memory_.losses.Add(displaced);
    changes.Add(ino);
  }
}

void CrashJournal::NoteLoss(Ino ino) {
  const MutexLock lock(mutex_);
  memory_.losses.Add(ino);
}

void CrashJournal::NoteRemovedDirectory(Ino ino) {
  const MutexLock lock(mutex_);
  ++notes_;
  memory_.removed_directories.Add(ino);
}

void CrashJournal::ForgetChangesIf(const std::function<bool()>& is_clean,
                                   const std::function<bool(Ino)>& is_lost) {
  uint64_t notes = 0;
  {
    const MutexLock lock(mutex_);
    notes = notes_;
    if (notes == notes_forgotten_) return;
  }
  if (!is_clean()) return;
  const MutexLock lock(mutex_);
  if (notes != notes_) return;
  notes_forgotten_ = notes;
  memory_.changes.KeepOnly(is_lost);
  memory_.losses.KeepOnly(is_lost);
  memory_.removed_directories.count = 0;
  recent_ = std::unordered_set<Ino>();
}

std::vector<Ino> CrashJournal::changes() const {
  const MutexLock lock(mutex_);
  std::vector<Ino> all;
  for (const auto ring : {memory_.losses.All(), memory_.changes.All()})
    all.insert(all.end(), ring.begin(), ring.end());
  return all;
}

void CrashJournal::NoteRevivals(Ino directory, uint32_t revivals) {
  const MutexLock lock(mutex_);
  if (std::exchange(revivals_[directory], revivals) != revivals)
    memory_.revivals.Add({directory, revivals});
}

void CrashJournal::ReviveRemovedDirectories(uint32_t revivals) {
  for (const Ino directory : memory_.removed_directories.All()) NoteRevivals(directory, revivals);
  memory_.removed_directories.count = 0;
}

std::unordered_map<Ino, uint32_t> CrashJournal::revivals() const {
  const MutexLock lock(mutex_);
  return revivals_;
}

}  // namespace metaring::fusefs::mount
