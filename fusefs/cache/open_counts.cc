// SPDX-License-Identifier: Apache-2.0
//
// OpenCounts over sharded maps; a removal is a flag in the inode's entry.
#include "fusefs/cache/open_counts.h"

#include "kvnode/fiber/now.h"

namespace metaring::fusefs {

Status OpenCounts::AwaitNoRemoval(Shard& s, Ino ino) {
  const auto deadline = fiber::Now() + wait_max_;
  for (;;) {
    const auto it = s.entries.find(ino);
    if (it == s.entries.end() || !it->second.removing) return {};
    if (fiber::Cancelled())
      return Fail(ErrorCode::kCancelled, "interrupted while waiting for an unlink of the file");
    const auto left = deadline - fiber::Now();
    if (left <= left.zero()) {
      return Fail(ErrorCode::kDeadlineExceeded, "timed out waiting for an unlink of the file");
    }
    s.removal_ended.WaitFor(s.mutex, left);
  }
}

Status OpenCounts::Open(Ino ino) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  RETURN_IF_ERROR(AwaitNoRemoval(s, ino));
  Entry& entry = s.entries[ino];
  if (entry.reclaiming)
    return Fail(ErrorCode::kNotFound, "the file was unlinked and its last descriptor is closed");
  ++entry.handles;
  return {};
}

void OpenCounts::OpenUnnamed(Ino ino, bool orphan) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  s.entries[ino] = {.handles = 1, .orphan = orphan, .unnamed = true};
}

bool OpenCounts::IsUnnamed(Ino ino) const {
  const Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  return it != s.entries.end() && it->second.unnamed;
}

void OpenCounts::NoteNamed(Ino ino) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it != s.entries.end()) it->second.orphan = it->second.unnamed = false;
}

bool OpenCounts::Settle(Shard& s, Ino ino) {
  const auto it = s.entries.find(ino);
  if (it == s.entries.end() || !it->second.Unused() || it->second.reclaiming) return false;
  if (!it->second.orphan) {
    s.entries.erase(it);
    return false;
  }
  it->second.reclaiming = true;
  return true;
}

void OpenCounts::Reclaimed(Ino ino) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it != s.entries.end() && it->second.reclaiming) s.entries.erase(it);
}

bool OpenCounts::Close(Ino ino) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end() || it->second.handles == 0) return false;
  --it->second.handles;
  return Settle(s, ino);
}

Result<bool> OpenCounts::BeginRemoval(Ino ino) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  RETURN_IF_ERROR(AwaitNoRemoval(s, ino));
  Entry& entry = s.entries[ino];
  entry.removing = true;
  return entry.handles > 0;
}

bool OpenCounts::EndRemoval(Ino ino, bool orphaned) {
  Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  if (it == s.entries.end()) return false;
  Entry& entry = it->second;
  entry.removing = false;
  entry.orphan = entry.orphan || orphaned;
  s.removal_ended.NotifyAll();
  return Settle(s, ino);
}

bool OpenCounts::IsOrphan(Ino ino) const {
  const Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  return it != s.entries.end() && it->second.orphan;
}

uint32_t OpenCounts::handles(Ino ino) const {
  const Shard& s = shard(ino);
  MutexLock lock(s.mutex);
  const auto it = s.entries.find(ino);
  return it == s.entries.end() ? 0 : it->second.handles;
}

std::vector<Ino> OpenCounts::OpenInodes() const {
  std::vector<Ino> open;
  for (const Shard& s : shards_) {
    MutexLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) {
      if (entry.handles > 0) open.push_back(ino);
    }
  }
  return open;
}

size_t OpenCounts::open_inodes() const {
  size_t total = 0;
  for (const Shard& s : shards_) {
    MutexLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) total += entry.handles > 0 ? 1 : 0;
  }
  return total;
}

ByInode<SavedOpen> OpenCounts::Save() const {
  ByInode<SavedOpen> saved;
  for (const Shard& s : shards_) {
    const MutexLock lock(s.mutex);
    for (const auto& [ino, entry] : s.entries) {
      if (entry.handles > 0)
        saved.emplace_back(ino, SavedOpen{entry.handles, entry.orphan, entry.unnamed});
    }
  }
  return saved;
}

void OpenCounts::Restore(const ByInode<SavedOpen>& saved) {
  for (const auto& [ino, open] : saved) {
    Shard& s = shard(ino);
    const MutexLock lock(s.mutex);
    s.entries[ino] = {
        .handles = open.handles, .orphan = open.is_orphan, .unnamed = open.is_unnamed};
  }
}

}  // namespace metaring::fusefs
