// SPDX-License-Identifier: Apache-2.0
//
// NodeAliases: the additional FUSE node ids of files.
//
// A file's node id is normally its inode number. The kernel keeps one inode, with one size and one
// set of pages, for each node id. An alias therefore separates new handles from the existing ones,
// and each request says which of the kernel's inodes it is for.
#ifndef METARING_FUSEFS_CACHE_NODE_ALIASES_H_
#define METARING_FUSEFS_CACHE_NODE_ALIASES_H_

#include <atomic>
#include <cstdint>
#include <unordered_map>
#include <vector>

#include "fusefs/cache/saved_caches.h"
#include "fusefs/meta/inode.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. Its mutex is innermost.
class NodeAliases {
 public:
  // Gives the file a node id that was never used before.
  void Add(Ino ino);
  // The kernel has forgotten all node ids of the file.
  void Forget(Ino ino);

  // The newest alias, or else the inode number.
  uint64_t NodeIdOf(Ino ino) const;
  // A forgotten alias yields a number that no inode has.
  Ino InoOf(uint64_t node_id) const;

  void Save(SavedInodes& to) const;
  void Restore(const SavedInodes& from);

 private:
  // Inode numbers are below it.
  static constexpr uint64_t kFirstAlias = uint64_t{1} << 63;

  std::atomic<bool> is_empty_{true};
  mutable Mutex mutex_;
  uint64_t next_ GUARDED_BY(mutex_) = kFirstAlias;
  std::unordered_map<Ino, std::vector<uint64_t>> aliases_ GUARDED_BY(mutex_);  // oldest first
  std::unordered_map<uint64_t, Ino> files_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_NODE_ALIASES_H_
