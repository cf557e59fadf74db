// SPDX-License-Identifier: Apache-2.0
#include "fusefs/service/open_volumes.h"

namespace metaring::fusefs::service {
namespace {

constexpr std::chrono::milliseconds kMaintainEvery{500};

}  // namespace

std::shared_ptr<OpenVolumes::Opened> OpenVolumes::Find(const Key& key) {
  const auto found = entries_.find(key);
  if (found == entries_.end()) return nullptr;
  Entry& entry = found->second;
  entry.used_at_ns = clock_.MonotonicNanos();
  if (std::chrono::nanoseconds(entry.used_at_ns - entry.opened_at_ns) < kAgeMax) {
    return entry.opened;
  }
  closing_.push_back(std::move(entry.opened));
  entries_.erase(found);
  return nullptr;
}

Result<std::shared_ptr<Files>> OpenVolumes::Get(KeyspaceId keyspace, Use use, const OpenKv& open_kv,
                                                uint64_t snapshot) {
  const Key key{keyspace, use, snapshot};
  const auto files_of = [](const std::shared_ptr<Opened>& opened) {
    return std::shared_ptr<Files>(opened, opened->files.get());
  };
  {
    const MutexLock lock(mutex_);
    if (const auto known = Find(key)) return files_of(known);
  }
  const auto fresh = std::make_shared<Opened>();
  ASSIGN_OR_RETURN(fresh->kv, open_kv());
  ASSIGN_OR_RETURN(fresh->files, Files::Open(*fresh->kv, clock_, Cleanup::kByCaller));
  const MutexLock lock(mutex_);
  if (const auto known = Find(key)) return files_of(known);
  if (entries_.size() + closing_.size() < kVolumesMax) {
    const int64_t now = clock_.MonotonicNanos();
    entries_.emplace(key, Entry{fresh, now, now});
    added_.NotifyAll();
  }
  return files_of(fresh);
}

void OpenVolumes::Maintain() {
  // Closing a volume writes to it, so the last references are dropped without the lock.
  std::vector<std::shared_ptr<Opened>> closed;
  std::vector<std::shared_ptr<Opened>> updated;
  {
    const MutexLock lock(mutex_);
    const int64_t now = clock_.MonotonicNanos();
    for (auto at = entries_.begin(); at != entries_.end();) {
      const Entry& entry = at->second;
      const bool updates = std::get<Use>(at->first) == Use::kUpdates;
      if (std::chrono::nanoseconds(now - entry.opened_at_ns) >= kAgeMax ||
          (updates && std::chrono::nanoseconds(now - entry.used_at_ns) >= kUpdatesIdleMax)) {
        closing_.push_back(entry.opened);
        at = entries_.erase(at);
        continue;
      }
      if (updates) updated.push_back(entry.opened);
      ++at;
    }
    for (auto& opened : closing_) {
      if (opened.use_count() == 1) closed.push_back(std::move(opened));
    }
    std::erase(closing_, nullptr);
  }
  closed.clear();
  for (const auto& opened : updated) opened->files->CleanUp();
}

void OpenVolumes::MaintainUntilCancelled() {
  for (;;) {
    {
      const MutexLock lock(mutex_);
      while (entries_.empty() && closing_.empty() && !fiber::Cancelled()) added_.Wait(mutex_);
      (void)added_.WaitFor(mutex_, kMaintainEvery);
    }
    if (fiber::Cancelled()) return;
    Maintain();
  }
}

void OpenVolumes::CloseAll() {
  std::map<Key, Entry> entries;
  std::vector<std::shared_ptr<Opened>> closing;
  const MutexLock lock(mutex_);  // released before the two above are destroyed
  entries.swap(entries_);
  closing.swap(closing_);
}

}  // namespace metaring::fusefs::service
