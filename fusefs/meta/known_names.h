// SPDX-License-Identifier: Apache-2.0
//
// KnownNames: which names directories have, as a bag of hashes for each (hash_bag.h). A directory
// is known from its first hash up to some other one: whole when it was made here, else as far as it
// was read in the order of its hashes. With all that is changed here since, a hash that is not in
// the bag says that there is no such name. One that is there says nothing for sure, so whatever is
// in doubt is put in.
//
// It also says when to read a directory ahead: when names of it are asked for one by one, it is
// cheaper to read many at a time. Never more than kAheadPerMiss for each that had to be asked for,
// so that a directory of millions is not read for a few.
#ifndef METARING_FUSEFS_META_KNOWN_NAMES_H_
#define METARING_FUSEFS_META_KNOWN_NAMES_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/meta/hash_bag.h"
#include "fusefs/meta/inode.h"
#include "fusefs/meta/keys.h"
#include "fusefs/meta/moment.h"
#include "kvnode/base/lru_map.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. `moments` outlives it. Hashes are those of keys::EntryHash. `since_ns`: what was
// asked before does not count.
class KnownNames {
 public:
  // Of all directories; the least recently used go.
  static constexpr size_t kBytesMax = 8 << 20;
  static constexpr uint64_t kEnd = UINT64_MAX;  // no hash is as great
  static constexpr size_t kAheadPerMiss = 64;
  static constexpr size_t kAheadMin = 256;
  static constexpr size_t kAheadMax = 1024;

  explicit KnownNames(Moments& moments) : moments_(moments) {}

  // No name of the directory has this hash.
  bool Lacks(Ino directory, uint64_t hash, int64_t since_ns);
  // Nor any that is not below `from`: a listing that has come so far is at its end.
  bool EndsBefore(Ino directory, uint64_t from, int64_t since_ns);

  // The directory was made: it has no names.
  void Make(Ino directory, const Moment& begun);
  // It has a name more or less, by a transaction that was made.
  void Add(Ino directory, uint64_t hash);
  void Remove(Ino directory, uint64_t hash, const Moment& begun);
  void Forget(Ino directory);

  // A part of a directory that is being read, to be ended.
  struct Page {
    Ino directory;
    uint64_t from = 0;  // the first hash that may be in it
    size_t limit = 0;   // of names, when it is read ahead
    EventNumber known = 0;
    size_t added_before = 0;
  };
  Page BeginPage(Ino directory, uint64_t from, int64_t since_ns);
  // A name had to be asked for. Which page to read instead, if any.
  std::optional<Page> LookAhead(Ino directory, int64_t since_ns);
  // `hashes` are all in [page.from, until). Nothing was read: until is page.from.
  void EndPage(const Page& page, const std::vector<uint64_t>& hashes, uint64_t until);

 private:
  struct Known {
    Ino directory;
    EventNumber number = 0;  // of this knowledge: a page that was begun for another is nothing
    int64_t asked_ns = 0;    // by the first page, or when it was made
    uint64_t until = keys::kEntryHashMin;  // smaller hashes are all in `hashes`
    HashBag hashes;                        // each at least as often as there are names with it
    uint64_t last = 0;                     // none was greater
    EventNumber extended = 0;              // `until` was moved
    size_t pages = 0;                      // that are being read
    std::vector<uint64_t> added;           // while there are any: they may lack it
    uint64_t misses = 0;
    uint64_t read_ahead = 0;  // names that were asked for by pages
    uint64_t ahead = 0;       // where the next such page begins

    Ino key() const { return directory; }
    size_t cost() const {
      return kKnownCost + hashes.bytes() + added.capacity() * sizeof(added[0]);
    }
  };
  // What a directory takes besides: its nodes in list and map, a bucket, what malloc adds.
  static constexpr size_t kKnownCost = 224;

  // What is known since then, if only that nothing is.
  Known& FindOrBegin(Ino directory, int64_t since_ns) REQUIRES(mutex_);
  static void Insert(Known& known, uint64_t hash);
  Page BeginPage(Known& known, uint64_t from) REQUIRES(mutex_);
  void Erase(Ino directory) REQUIRES(mutex_);
  // After `known` has changed, which had that cost.
  void Account(const Known& known, size_t cost_before) REQUIRES(mutex_);

  Moments& moments_;
  Mutex mutex_;
  LruMap<Ino, Known> all_ GUARDED_BY(mutex_);
  size_t bytes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_KNOWN_NAMES_H_
