// SPDX-License-Identifier: Apache-2.0
//
// WriteBasis: the stored state on which a file's unflushed changes were made. A flush that comes
// late requires it, and so cannot overwrite what another client has written since.
#ifndef METARING_FUSEFS_OPS_WRITE_BASIS_H_
#define METARING_FUSEFS_OPS_WRITE_BASIS_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <tuple>
#include <vector>

#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

// Every write changes it. Access times, which change the record's version, do not.
struct ContentStamp {
  Time mtime = {};
  int64_t size = 0;
  uint64_t generation = 0;
  std::tuple<uint32_t, uint32_t, uint32_t> permissions = {};  // mode, uid, gid
  Time ctime = {};

  static ContentStamp Of(const Inode& inode) {
    return {
        inode.mtime, inode.size, inode.generation, {inode.mode, inode.uid, inode.gid}, inode.ctime};
  }
};

// One caller.
struct WriteBasis {
  ContentStamp stored = {};
  std::optional<ContentStamp> sent = {};  // by a transaction that may have committed
  bool is_leased = false;                 // if not, a first attempt builds on what it finds
  bool is_required = false;
  bool was_rejected = false;
  bool covers_permissions = false;  // the changes include a mode or an owner
  // Any change counts, also a rename, or a write whose mtime was restored.
  bool covers_ctime = false;
  bool is_append = false;       // the changes overwrite nothing, so the file may have grown
  bool is_acknowledged = true;  // false: the writer still waits, and gets any error itself
  // Set if the stored state that the changes build on is lost. May be null.
  const std::atomic<bool>* is_void = nullptr;
  // Of transactions with unknown outcomes. One can still commit after a later one was sent.
  std::vector<ContentStamp> in_doubt = {};

  void NoteInDoubt(const ContentStamp& stamp) {
    constexpr size_t kInDoubtMax = 64;
    if (in_doubt.size() == kInDoubtMax) in_doubt.erase(in_doubt.begin());
    in_doubt.push_back(stamp);
  }

  void NoteStored(const ContentStamp& stamp) {
    stored = stamp;
    in_doubt.clear();
  }

  // Whether a transaction may change the file, which it has loaded as `inode`.
  bool Admits(const Inode& inode) {
    const ContentStamp found = ContentStamp::Of(inode);
    const auto is_found = [&](const ContentStamp& stamp) { return Matches(found, stamp); };
    const bool is_own =
        (sent && is_found(*sent)) || (!is_append && std::ranges::any_of(in_doubt, is_found));
    if (is_own || (!is_leased && !is_required)) stored = found;
    was_rejected = (is_required && !Matches(found, stored)) || (is_void != nullptr && *is_void);
    return !was_rejected;
  }

  bool Matches(const ContentStamp& a, const ContentStamp& b) const {
    if (is_append) return a.generation == b.generation && a.size >= b.size;
    return a.mtime == b.mtime && a.size == b.size && a.generation == b.generation &&
           (!covers_permissions || a.permissions == b.permissions) &&
           (!covers_ctime || a.ctime == b.ctime);
  }
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_OPS_WRITE_BASIS_H_
