// SPDX-License-Identifier: Apache-2.0
//
// PageState: whether the pages that the kernel caches of a file on a cluster volume are current.
//
// With FUSE_AUTO_INVAL_DATA the kernel revalidates attributes before a read, and drops the pages
// when mtime or size differ. It misses two cases, which make the pages *suspect*:
//  - another mount changed the content and restored mtime, so that only ctime differs;
//  - the new mtime arrived in the reply to SETATTR, which the kernel does not compare.
#ifndef METARING_FUSEFS_CACHE_PAGE_STATE_H_
#define METARING_FUSEFS_CACHE_PAGE_STATE_H_

#include <algorithm>
#include <cstdint>
#include <optional>

#include "fusefs/meta/coverage.h"
#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

// Attributes on their way to the kernel.
struct Observation {
  Time mtime;
  Time ctime;
  int64_t size = 0;
  int64_t read_ns = 0;  // monotonic; no later than the start of their read
  std::optional<Covered> lease = {};
};

// One caller.
class PageState {
 public:
  // At the first open, when the kernel has no pages.
  explicit PageState(const Observation& first) : last_(first) {}

  // A reply whose mtime and size the kernel compares. True if they are the same as in the last one.
  bool NoteReply(const Observation& now) {
    const bool looks_same = LooksSame(now);
    if (looks_same && now.ctime != last_.ctime && !IsUninterrupted(now)) suspect_ = true;
    last_ = now;
    return looks_same;
  }
  void NoteSetattrReply(const Observation& now) {
    if (!IsUninterrupted(now)) suspect_ = true;
    last_ = now;
  }
  // Whether an open may keep the pages. If not, the caller has the kernel drop them.
  bool KeepAtOpen(const Observation& now) {
    const bool is_unchanged = IsUninterrupted(now) || (LooksSame(now) && now.ctime == last_.ctime);
    const bool keep = is_unchanged && !suspect_;
    suspect_ = false;
    last_ = now;
    return keep;
  }
  bool suspect() const { return suspect_; }
  void NoteDropped() { suspect_ = false; }

  // The kernel has read or kept pages under the current lease, so its recall must drop them.
  void NoteLeasedPages() { has_leased_pages_ = true; }
  bool TakeLeasedPages() {
    const bool had = has_leased_pages_;
    has_leased_pages_ = false;
    return had;
  }

 private:
  bool LooksSame(const Observation& now) const {
    return now.mtime == last_.mtime && now.size == last_.size;
  }
  // One lease spans both reads, so every change between them went through this kernel.
  bool IsUninterrupted(const Observation& now) const {
    return now.lease && now.lease->since_ns <= std::min(last_.read_ns, now.read_ns);
  }

  Observation last_;
  bool suspect_ = false;
  bool has_leased_pages_ = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_PAGE_STATE_H_
