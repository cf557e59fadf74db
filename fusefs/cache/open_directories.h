// SPDX-License-Identifier: Apache-2.0
//
// OpenDirectories: the attributes that directories had when they were opened. They answer fstat
// after another mount has removed the directory, which leaves no record behind.
#ifndef METARING_FUSEFS_CACHE_OPEN_DIRECTORIES_H_
#define METARING_FUSEFS_CACHE_OPEN_DIRECTORIES_H_

#include <cstdint>
#include <optional>
#include <unordered_map>
#include <utility>

#include "fusefs/cache/saved_caches.h"
#include "fusefs/meta/inode.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe.
class OpenDirectories {
 public:
  void Open(Inode directory) {
    const MutexLock lock(mutex_);
    OpenDirectory& entry = entries_[directory.ino];
    ++entry.handles;
    entry.inode = std::move(directory);
  }
  void Close(Ino ino) {
    const MutexLock lock(mutex_);
    const auto found = entries_.find(ino);
    if (found != entries_.end() && --found->second.handles == 0) entries_.erase(found);
  }
  // The attributes of an open directory that no longer exists.
  std::optional<Inode> AsRemoved(Ino ino) const {
    const MutexLock lock(mutex_);
    const auto found = entries_.find(ino);
    if (found == entries_.end()) return std::nullopt;
    Inode inode = found->second.inode;
    inode.nlink = 0;
    inode.size = 0;
    return inode;
  }

  ByInode<OpenDirectory> Save() const {
    const MutexLock lock(mutex_);
    return {entries_.begin(), entries_.end()};
  }
  void Restore(const ByInode<OpenDirectory>& saved) {
    const MutexLock lock(mutex_);
    entries_.insert(saved.begin(), saved.end());
  }

 private:
  mutable Mutex mutex_;
  std::unordered_map<Ino, OpenDirectory> entries_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_OPEN_DIRECTORIES_H_
