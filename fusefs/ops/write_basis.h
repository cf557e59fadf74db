// SPDX-License-Identifier: Apache-2.0
//
// WriteBasis: the stored content on which a file's unflushed changes were made. A flush that comes
// late requires it, and so cannot overwrite what another client has written since.
#ifndef METARING_FUSEFS_OPS_WRITE_BASIS_H_
#define METARING_FUSEFS_OPS_WRITE_BASIS_H_

#include <cstdint>
#include <optional>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

// Every write changes it. Renames and access times, which change the record's version, do not.
struct ContentStamp {
  Time mtime = {};
  int64_t size = 0;
  uint64_t generation = 0;

  static ContentStamp Of(const Inode& inode) { return {inode.mtime, inode.size, inode.generation}; }
  bool operator==(const ContentStamp&) const = default;
};

// One caller.
struct WriteBasis {
  ContentStamp stored = {};
  std::optional<ContentStamp> sent = {};  // by a transaction that may have committed
  bool is_leased = false;                 // if not, a first attempt builds on what it finds
  bool is_required = false;
  bool was_rejected = false;

  // Whether a transaction may change the file, which it has loaded as `inode`.
  bool Admits(const Inode& inode) {
    const ContentStamp found = ContentStamp::Of(inode);
    if (found == sent || (!is_leased && !is_required)) stored = found;
    was_rejected = is_required && found != stored;
    return !was_rejected;
  }
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_WRITE_BASIS_H_
