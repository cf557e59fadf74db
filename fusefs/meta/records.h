// SPDX-License-Identifier: Apache-2.0
//
// The stored records as plain values: what an entry and a directory's header hold. An InodeRecord
// is an Inode (inode.h). How they become bytes is codec.h.
#ifndef METARING_FUSEFS_META_RECORDS_H_
#define METARING_FUSEFS_META_RECORDS_H_

#include <sys/stat.h>

#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

// A name in a directory. Without `inode` a reference: to a directory, or to an inode that has a
// place of its own.
struct EntryRecord {
  Ino ino;
  uint32_t type = 0;  // S_IFMT bits
  std::optional<Inode> inode;

  bool IsDirectory() const { return S_ISDIR(type); }
  bool RefersToOwn() const { return !inode && !IsDirectory(); }
};

inline constexpr int64_t kNever = std::numeric_limits<int64_t>::min();

// A directory's own record. Times in it were set by its making, by chmod and the like, or by
// utimensat.
struct DirectoryHeader {
  Ino parent;
  std::string name;  // in the parent; the root's is empty
  uint32_t mode = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  Time ctime;
  Time mtime;
  Time atime;
  // Nanoseconds since 1970: only an entry change or access later than this replaces mtime or atime.
  int64_t mtime_set_at = kNever;
  int64_t atime_set_at = kNever;
  std::map<std::string, Bytes> xattrs;  // the small ones
  bool has_large_xattrs = false;
  QuotaTags quotas = {};
};

struct QuotaRecord {
  int64_t inodes_max = 0;  // 0: no limit
  int64_t bytes_max = 0;
  bool is_incomplete = false;  // it is being set or removed
  bool operator==(const QuotaRecord&) const = default;
};

// The commutative keys beside a header, as they were read. A missing key is the default.
struct DirectoryCounters {
  int64_t changed = kNever;   // wall nanoseconds of the last entry change
  int64_t accessed = kNever;  // of the last noted reading
  int64_t entries = 0;
  int64_t subdirectories = 0;
};

// A mount of a volume that others may have mounted too. Never reused; zero: of no session.
using SessionId = StrongId<struct SessionIdTag>;

inline constexpr int64_t kLeaseMsMax = 3'600'000;

struct SessionRecord {
  std::string host;
  std::string mountpoint;
  Time since;
  int64_t lease_ms = 0;        // unchanged for so long, others may remove it
  uint64_t renewals = 0;       // grows with each
  uint64_t lease_session = 0;  // the mount's lease session on the nodes; 0: none
  uint64_t daemon = 0;         // random id of the process; 0: the record goes when it expires
  int64_t expired_ns = 0;      // by the wall clock of the mount that noticed; 0: it has not expired
  bool knows_quotas = false;   // it applies directory quotas
};

// Who may change a volume now, and whether it is only one who knows that. How
// it is used: fusefs/session/writer.h.
struct WritersRecord {
  static constexpr size_t kWritersMax = 1'000;  // that are named

  using Id = StrongId<struct WriterIdTag>;
  struct Writer {
    Id id;               // zero: all who are not named
    uint64_t doubt = 0;  // the number of somebody's doubt that it is still there; 0: none
    bool operator==(const Writer&) const = default;
  };
  enum class Delegation : uint8_t {
    kNobodys = 0,
    kOnes = 1,    // the only writer's
    kEnding = 2,  // somebody may believe to have it for a term at most
  };

  std::vector<Writer> writers;
  Delegation delegation = Delegation::kNobodys;
  uint64_t last_doubt = 0;
  bool operator==(const WritersRecord&) const = default;
};

// What a file leaves beside a directory that it was in, while others may have it open.
struct LeftoverRecord {
  Ino ino;
  std::optional<Inode> inode;  // an orphan: it has lost its last name
  Place moved_to;              // else: where it went
  uint64_t epoch = 0;          // of the session that left it there
  bool was_open = false;       // the orphan was open when it lost its name, or has changed since
};

// What stat(2) says of a directory.
Inode DirectoryInode(Ino ino, const DirectoryHeader& header, const DirectoryCounters& counters);

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_RECORDS_H_
