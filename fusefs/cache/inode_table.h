// SPDX-License-Identifier: Apache-2.0
//
// InodeTable: the inodes that the kernel refers to by number, and where their records lie.
//
// A number that was handed out (by lookup, create, readdirplus, ...) stays valid until the kernel
// has forgotten it exactly as often as it was given. The table is what turns that number back into
// a Place, which operations on files need; directories are found by their number alone. There may
// be millions, so an entry is one hash node with its name inside (about 80 B and what the name
// exceeds 15 B).
// A Place moves by what this mount did: the replies of rename, link and unlink. A lookup may be
// answered late, with the place before such a move (the kernel revalidates names without the lock
// of their directory), so Remember never changes the place of an inode that is known. But when
// others use the volume too, it may be where they have moved it: that is kept as a second guess. A
// place of its own is final, and so is that of an orphan.
#ifndef METARING_FUSEFS_CACHE_INODE_TABLE_H_
#define METARING_FUSEFS_CACHE_INODE_TABLE_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "fusefs/cache/node_aliases.h"
#include "fusefs/cache/page_state.h"
#include "fusefs/cache/saved_caches.h"
#include "fusefs/meta/inode.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe.
class InodeTable {
 public:
  // The root is always there and is never forgotten.
  InodeTable();

  // The kernel is about to be given `ino` once more. Call before the reply; undo with Forget when
  // the reply was not delivered.
  void Remember(const InodeRef& ref);
  // The kernel dropped `count` of its references. Numbers that are not there, and more than was
  // given, are ignored: the peer may be wrong, this table must not be.
  // `is_open`: the kernel still has the inode, whatever the count says.
  void Forget(Ino ino, uint64_t count, bool is_open = false);

  // Nothing for a number that was never given or is forgotten.
  std::optional<InodeRef> Find(Ino ino) const;
  // After rename, link and unlink. Nothing when the kernel does not know it.
  void Move(Ino ino, const Place& place);
  // The same for what another mount did, unless the table knows better than `from` by now.
  void MoveFrom(Ino ino, const Place& from, const Place& to);
  // It is not where Find says. True when a later lookup has found it elsewhere: Find says that now.
  bool TryLastSeen(Ino ino);
  // A move or removal of this mount may have been lost. The next lookup says where it is.
  void Distrust(Ino ino);

  // The record of a file with several links lies under none of its names. The names that the
  // kernel has used are kept, so that a loss is reported in their directories and saved under one.
  void NoteName(Ino ino, const Place& name);
  void DropName(Ino ino, const Place& name);
  // Where an inode is, or the oldest of those names. Another client may have removed it.
  Place NameOf(Ino ino) const;
  // The same, with all of those names.
  std::vector<Place> NamesOf(Ino ino) const;
  // From now on, NameOf and NamesOf also know inodes that the kernel has forgotten: a write-back
  // mount can still lose their changes.
  void KeepForgottenNames() { keeps_names_ = true; }
  size_t CountKeptNames() const;
  // If `flush` returns true, drops those that were forgotten before it began. For one caller.
  void DropKeptNamesAfter(const std::function<bool()>& flush);

  // The kernel's inode must not be used any more, because its pages and size belong to handles that
  // have failed. That ends with Replace, or with Unretire when those handles are closed.
  void Retire(Ino ino);
  void Unretire(Ino ino);
  // Gives a retired inode another node id, for which the kernel creates another inode.
  void Replace(Ino ino);
  // The same for a file that a crashed daemon has given to the kernel. It is never forgotten.
  void ReplaceForGood(Ino ino);
  // Nothing while the inode is retired.
  std::optional<uint64_t> UsableNodeId(Ino ino) const;
  const NodeAliases& aliases() const { return aliases_; }
  // Changes when a directory is found again because its removal was lost. The kernel has marked its
  // inode as dead, and creates another one for a reply with another FUSE generation.
  uint32_t RevivalsOf(Ino directory) const;

  // The object is gone from the volume. `last` (nlink 0) goes on answering for it until it is
  // forgotten: a process may still hold it as its working directory or by O_PATH.
  void MarkErased(Ino ino, const Inode& last);
  std::optional<Inode> FindErased(Ino ino) const;

  // Keeps a symbolic link for as long as the kernel refers to it. If another client replaces it, it
  // leaves no record behind, and the kernel may be just about to follow it.
  void KeepSymlink(const Inode& link);
  std::optional<Inode> FindSymlink(Ino ino) const;

  // Stores a nonzero digest of the attributes that go to the kernel. True if it had another.
  bool ExchangeDigest(Ino ino, uint32_t digest);
  // The kernel may cache pages of this file from now on. Does nothing if that is known. `digest`
  // is that of `first`.
  void TrackPages(Ino ino, const Observation& first, uint32_t digest);
  // Calls `use(PageState&)` under a mutex, if the file's pages are tracked.
  template <typename Use>
  void WithPages(Ino ino, const Use& use) {
    Shard& s = shard(ino);
    const MutexLock lock(s.mutex);
    if (const auto found = s.pages.find(ino); found != s.pages.end()) use(found->second);
  }

  // Whether this daemon has had the file's pages dropped. A crashed one may have left any.
  bool IsPurged(Ino ino) const;
  void NotePurged(Ino ino);

  size_t size() const;

  SavedInodes Save() const;
  void Restore(SavedInodes saved);

 private:
  static constexpr size_t kShards = 64;
  using Entry = KnownInode;
  struct KeptNames {
    std::vector<Place> names;
    uint64_t round = 0;  // of DropKeptNamesAfter
  };
  struct Shard {
    mutable Mutex mutex;
    std::unordered_map<Ino, Entry> entries GUARDED_BY(mutex);
    // Of entries whose object is erased; a subset of the keys of `entries`.
    std::unordered_map<Ino, std::unique_ptr<Inode>> erased GUARDED_BY(mutex);
    std::unordered_map<Ino, std::unique_ptr<Inode>> symlinks
        GUARDED_BY(mutex);  // such a subset too
    // Where the last lookup has found them, if not where `entries` has them; such a subset too.
    std::unordered_map<Ino, Place> seen GUARDED_BY(mutex);
    // Of NoteName, the oldest first; such a subset too.
    std::unordered_map<Ino, std::vector<Place>> names GUARDED_BY(mutex);
    // Of files on a cluster volume that were opened; such a subset too.
    std::unordered_map<Ino, PageState> pages GUARDED_BY(mutex);
    std::unordered_set<Ino> purged GUARDED_BY(mutex);  // such a subset too
    // Never forgotten, so that it agrees with the crash journal.
    std::unordered_map<Ino, uint32_t> revivals GUARDED_BY(mutex);
    std::unordered_map<Ino, KeptNames> forgotten GUARDED_BY(mutex);  // none is in `entries`
  };
  static std::span<const Place> NamesIn(const Shard& s, Ino ino) REQUIRES(s.mutex);
  static void AddName(Shard& s, Ino ino, const Place& name) REQUIRES(s.mutex);
  static void SetPlace(Shard& s, Ino ino, Entry& entry, const Place& place) REQUIRES(s.mutex);
  Shard& shard(Ino ino) { return shards_[ShardIndex(ino)]; }
  const Shard& shard(Ino ino) const { return shards_[ShardIndex(ino)]; }
  static size_t ShardIndex(Ino ino) { return (ino.value() * 0x9E3779B97F4A7C15) >> 58; }

  std::array<Shard, kShards> shards_;
  std::atomic<bool> keeps_names_{false};
  std::atomic<uint64_t> round_{0};
  NodeAliases aliases_;  // changed under the mutex of the inode's shard
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_INODE_TABLE_H_
