// SPDX-License-Identifier: Apache-2.0
//
// OpenFiles over sharded maps. A shard's mutex may be held while a file's is taken, never the other
// way.
#include "fusefs/cache/open_files.h"

#include "kvnode/fiber/preemption.h"

namespace metaring::fusefs {

OpenFiles::OpenFiles(FileStore& store, const Clock& clock, uint32_t block_bytes,
                     std::chrono::nanoseconds turn_wait_max)
    : context_{store, clock, block_bytes, turn_wait_max} {}

std::shared_ptr<OpenFile> OpenFiles::Acquire(const Node& node) {
  Shard& s = shard(node.inode.ino);
  const fiber::PreemptibleLock lock(s.mutex);
  Entry& entry = s.entries[node.inode.ino];
  if (!entry.file) {
    entry.file = std::make_shared<OpenFile>(context_, node);
    ++known_;
  }
  ++entry.writers;
  return entry.file;
}

void OpenFiles::Release(Ino ino) {
  Shard& s = shard(ino);
  const fiber::PreemptibleLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end() || it->second.writers == 0) return;
  if (--it->second.writers > 0 || it->second.file->HasPending()) return;
  s.entries.erase(it);
  --known_;
}

uint32_t OpenFiles::writers(Ino ino) const {
  const Shard& s = shard(ino);
  const fiber::PreemptibleLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  return it == s.entries.end() ? 0 : it->second.writers;
}

std::shared_ptr<OpenFile> OpenFiles::Find(Ino ino) const {
  if (!AnyKnown()) return nullptr;
  const Shard& s = shard(ino);
  const fiber::PreemptibleLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  return it == s.entries.end() ? nullptr : it->second.file;
}

bool OpenFiles::IsMappable(Ino ino) const {
  if (!AnyKnown()) return false;
  const Shard& s = shard(ino);
  const MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  return it != s.entries.end() && it->second.file->mappable_handles() > 0;
}

bool OpenFiles::Overlay(Inode& inode) const {
  const auto file = Find(inode.ino);
  return !file || file->Overlay(inode);
}

std::vector<std::shared_ptr<OpenFile>> OpenFiles::PendingBefore(int64_t monotonic_nanos) const {
  std::vector<std::shared_ptr<OpenFile>> found;
  for (const Shard& s : shards_) {
    const fiber::PreemptibleLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) {
      const auto since = entry.file->PendingSince();
      if (since && *since <= monotonic_nanos) found.push_back(entry.file);
    }
  }
  return found;
}

std::vector<std::shared_ptr<OpenFile>> OpenFiles::WithAcceptedChanges() const {
  std::vector<std::shared_ptr<OpenFile>> found;
  for (const Shard& s : shards_) {
    const fiber::PreemptibleLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) {
      if (entry.file->HasAcceptedChanges()) found.push_back(entry.file);
    }
  }
  return found;
}

std::vector<std::shared_ptr<OpenFile>> OpenFiles::Pending() const {
  std::vector<std::shared_ptr<OpenFile>> found;
  for (const Shard& s : shards_) {
    const fiber::PreemptibleLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) {
      if (entry.file->HasPending()) found.push_back(entry.file);
    }
  }
  return found;
}

void OpenFiles::DropSettled() {
  for (Shard& s : shards_) {
    const fiber::PreemptibleLock lock(s.mutex);
    known_ -= std::erase_if(s.entries, [](const auto& item) {
      return item.second.writers == 0 && !item.second.file->HasPending();
    });
  }
}

bool OpenFiles::AnyPending() const {
  for (const Shard& s : shards_) {
    const fiber::PreemptibleLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) {
      if (entry.file->HasPending()) return true;
    }
  }
  return false;
}

std::vector<SavedWriters> OpenFiles::Save() const {
  std::vector<SavedWriters> saved;
  for (const Shard& s : shards_) {
    const fiber::PreemptibleLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) {
      if (entry.writers > 0)
        saved.push_back({entry.file->Attributes(), entry.writers, entry.file->mappable_handles()});
    }
  }
  return saved;
}

void OpenFiles::Restore(const SavedWriters& saved, const Place& place) {
  for (uint32_t i = 0; i < saved.writers; ++i) {
    const auto file = Acquire({saved.inode, place});
    file->mappable_handles() = saved.mappable;
    file->DoubtStored();
  }
}

}  // namespace metaring::fusefs
