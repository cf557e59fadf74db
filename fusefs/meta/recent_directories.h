// SPDX-License-Identifier: Apache-2.0
//
// RecentDirectories: the header of each directory and the numbers beside it as they were last read,
// with all that has been changed through the same Kv since. Each change of a name makes the kernel
// ask for the directory's attributes again; they are known here, but for what others have done.
//
// A change may be under way while a directory is read, and then be in what was read, or not. The
// version of the number tells, which is that of the last transaction that has changed it. Where the
// change's own version is not known its time has to do, and when that does not tell either, nothing
// is known until the next read.
#ifndef METARING_FUSEFS_META_RECENT_DIRECTORIES_H_
#define METARING_FUSEFS_META_RECENT_DIRECTORIES_H_

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "fusefs/meta/moment.h"
#include "kvnode/base/lru_map.h"
#include "kvnode/base/mutex.h"
#include "kvnode/client/kv.h"

namespace metaring::fusefs {

// Thread-safe.
class RecentDirectories {
 public:
  // Half a KiB each, and as much again where much is changed; the least recently used go.
  static constexpr size_t kDirectoriesMax = 8192;
  // Of one directory, that a read may lack. One that takes longer is not remembered.
  static constexpr size_t kChangesMax = 16;

  struct Seen {
    std::vector<client::ScanItem> items;  // what starts with the header's key; it is the first
    int64_t read_ns = 0;  // monotonic, when it was asked; what is changed here is newer
  };

  // Before a directory is read, and when it was; not when that has failed.
  EventNumber BeginRead(ByteView header);
  void Remember(ByteView header, EventNumber begun, const Seen& seen);

  // Before a transaction, and for each op of it when it was made. `version` is what it has written
  // under that key; 0: not known.
  EventNumber BeginChange();
  void Learn(const client::Op& op, uint64_t version, EventNumber begun);
  // It may have changed.
  void Forget(ByteView key);

  std::optional<Seen> Find(ByteView header);

 private:
  // Beside a header: keys::Counter has them all.
  struct Number {
    char letter = 0;  // the last one of the key
    int64_t value = 0;
    uint64_t version = 0;  // of what was read, by which each change is judged
  };
  struct Change {
    client::Op::Kind kind;  // kAdd or kMax
    char letter;
    int64_t delta;
    uint64_t version;
    EventNumber made;
  };
  struct Known {
    Bytes header_key;
    EventNumber since = 0;       // reads that began before it are not remembered
    EventNumber remembered = 0;  // when that was; 0: nothing is known
    int64_t read_ns = 0;
    Bytes header;
    uint64_t header_version = 0;
    std::array<Number, 4> numbers;  // letter 0: there is none
    std::vector<Change> changes;    // that may be missing in what is being read

    ByteView key() const { return header_key; }
  };

  static bool Take(const Seen& seen, Known& known);
  static void Apply(const Change& change, Known& known);
  void Drop(Known& known) REQUIRES(mutex_);

  Mutex mutex_;
  EventNumber events_ GUARDED_BY(mutex_) = 0;
  LruMap<ByteView, Known> all_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_RECENT_DIRECTORIES_H_
