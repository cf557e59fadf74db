// SPDX-License-Identifier: Apache-2.0
//
// PageState: whether the pages that the kernel caches of a file on a cluster volume are current.
//
// With FUSE_AUTO_INVAL_DATA the kernel revalidates attributes before a read, and drops the pages
// when mtime or size differ. It misses three cases, which make the pages *suspect*:
//  - another mount changed the content and restored mtime, so that only ctime differs;
//  - the new mtime arrived in the reply to SETATTR, which the kernel does not compare;
//  - the new mtime arrived while another thread used the file. The kernel discards a reply that is
//    overtaken by a write or by another reply, and that thread goes on to read the old pages.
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

  // A reply whose mtime and size the kernel compares. True if the kernel has this size already, so
  // that it can do without the reply.
  bool NoteReply(const Observation& now) {
    const bool has_size =
        LooksSame(now) || (now.size == last_.size && replies_with_size_ >= kRepliesToSettleSize);
    const bool is_changed = now.mtime != last_.mtime || now.ctime != last_.ctime;
    if (has_size && is_changed && !IsUninterrupted(now)) ++suspicions_;
    Advance(now);
    if (replies_with_size_ < kRepliesToSettleSize) ++replies_with_size_;
    return has_size;
  }
  void NoteSetattrReply(const Observation& now) {
    if (!IsUninterrupted(now)) ++suspicions_;
    Advance(now);
  }
  // Whether an open may keep the pages. If not, the caller has the kernel drop them.
  bool KeepAtOpen(const Observation& now) {
    const bool is_unchanged = IsUninterrupted(now) || (LooksSame(now) && now.ctime == last_.ctime);
    const bool keep = is_unchanged && !suspect();
    cleared_ = suspicions_;
    Advance(now);
    return keep;
  }
  bool suspect() const { return suspicions_ != cleared_; }
  // Take it before dropping the pages, so that a change during the drop leaves them suspect.
  uint32_t suspicions() const { return suspicions_; }
  void NoteDropped(uint32_t suspicions_before) {
    if (suspicions_before == suspicions_) cleared_ = suspicions_;
  }

  // The kernel has read or kept pages under the current lease, so its recall must drop them.
  void NoteLeasedPages() { has_leased_pages_ = true; }
  bool TakeLeasedPages() {
    const bool had = has_leased_pages_;
    has_leased_pages_ = false;
    return had;
  }

 private:
  // More than one, because the kernel may have discarded the first.
  static constexpr uint8_t kRepliesToSettleSize = 2;

  void Advance(const Observation& now) {
    if (now.size != last_.size) replies_with_size_ = 0;
    last_ = now;
  }
  bool LooksSame(const Observation& now) const {
    return now.mtime == last_.mtime && now.size == last_.size;
  }
  // One lease spans both reads, so every change between them went through this kernel.
  bool IsUninterrupted(const Observation& now) const {
    return now.lease && now.lease->since_ns <= std::min(last_.read_ns, now.read_ns);
  }

  Observation last_;
  uint32_t suspicions_ = 0;
  uint32_t cleared_ = 0;  // suspicions_ when the pages were last dropped
  uint8_t replies_with_size_ = 0;
  bool has_leased_pages_ = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_PAGE_STATE_H_
