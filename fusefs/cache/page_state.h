// SPDX-License-Identifier: Apache-2.0
//
// PageState: whether the pages and the size that the kernel caches of a file on a cluster volume
// are current.
//
// With FUSE_AUTO_INVAL_DATA the kernel sends GETATTR before a read, and drops the pages when mtime
// or size differ. The mount cannot rely on that. The kernel discards the reply if anything else has
// updated the inode since it sent the request: a write, another reply or a notification
// (fuse_change_attributes in fs/fuse/inode.c). The read then uses the old size and pages. The
// kernel also ignores a new ctime, and an mtime in the reply to SETATTR.
//
// So any change that another client may have made leaves the pages *suspect*. Before the next read
// the mount drops them and raises the size by notifications, which the kernel never discards. No
// notification lowers the size, so replies with a smaller size are left undisturbed at first.
#ifndef METARING_FUSEFS_CACHE_PAGE_STATE_H_
#define METARING_FUSEFS_CACHE_PAGE_STATE_H_

#include <algorithm>
#include <cstdint>
#include <optional>

#include "fusefs/meta/coverage.h"
#include "fusefs/meta/inode.h"

namespace metaring::fusefs {

// Attributes on their way to the kernel. Times in nanoseconds are monotonic.
struct Observation {
  Time mtime;
  Time ctime;
  int64_t size = 0;
  int64_t read_ns = 0;  // no later than the start of their read
  std::optional<Covered> lease = {};
  int64_t replied_ns = 0;
  uint32_t thread = 0;  // of the caller; 0: unknown
};

// One caller.
class PageState {
 public:
  // Time for the caller's thread to apply a reply.
  static constexpr int64_t kAppliedWithinNanos = 20'000'000;

  // At the first open, when the kernel has no pages.
  PageState(const Observation& first, bool kernel_has_size)
      : last_(first), size_max_(kernel_has_size ? first.size : INT64_MAX) {}

  // A reply whose mtime and size the kernel compares. False if the kernel needs it to learn a
  // smaller size, so that no notification may precede it.
  bool NoteReply(const Observation& now) {
    if (Advance(now)) shrink_.replies_left = 0;
    if (now.size > size_max_) raised_ns_ = now.replied_ns;
    // A smaller size is merely out of date if a larger one has overtaken it.
    if (now.size < size_max_ && now.read_ns > raised_ns_) {
      size_max_ = now.size;
      shrink_.replies_left = kShrinkRepliesMax;
    }
    size_max_ = std::max(size_max_, now.size);
    if (shrink_.replies_left == 0) return true;
    const bool may_be_discarded = disturbed_ns_ + kAppliedWithinNanos > now.read_ns;
    shrink_ = {now.replied_ns, now.thread, may_be_discarded ? shrink_.replies_left - 1 : 0};
    return false;
  }
  // The kernel never discards this reply.
  void NoteSetattrReply(const Observation& now) {
    Advance(now);
    size_max_ = now.size;
    shrink_ = {};
  }
  // When the last reply with a smaller size was sent, unless `thread` has applied it itself.
  std::optional<int64_t> ShrunkForOther(uint32_t thread) const {
    if (shrink_.replied_ns == 0 || (thread != 0 && thread == shrink_.thread)) return std::nullopt;
    return shrink_.replied_ns;
  }
  // The kernel's size is at most this.
  int64_t size_max() const { return size_max_; }

  // Call it before a READ loads its data.
  void NoteRead(uint32_t thread) {
    reader_ = thread != 0 && reader_.value_or(thread) == thread ? thread : 0;
  }
  // Call it when reads see the change, which ends at `end`. The kernel copies a write into the
  // pages and unlocks them before it sends WRITE. If they are dropped in between, another thread's
  // READ fills them with the old bytes.
  void NoteWrite(int64_t end, uint32_t thread, int64_t now_ns) {
    if (reader_ && (*reader_ == 0 || *reader_ != thread)) ++suspicions_;
    reader_.reset();
    if (end > size_max_) raised_ns_ = now_ns;
    size_max_ = std::max(size_max_, end);
    disturbed_ns_ = now_ns;
  }
  // Call it before a notification.
  void NoteNotifying(int64_t now_ns) { disturbed_ns_ = now_ns; }

  // Whether an open may keep the pages. If not, the caller has the kernel drop them. Other handles
  // can read before it has done so.
  bool KeepAtOpen(const Observation& now, bool is_only_handle) {
    Advance(now);
    const bool keep = !suspect();
    if (is_only_handle && now.size == size_max_) cleared_ = suspicions_;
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
  struct Shrink {
    int64_t replied_ns = 0;
    uint32_t thread = 0;
    int replies_left = 0;  // that are left undisturbed
  };
  static constexpr int kShrinkRepliesMax = 3;

  // True if the file has changed.
  bool Advance(const Observation& now) {
    const bool is_changed =
        now.mtime != last_.mtime || now.ctime != last_.ctime || now.size != last_.size;
    if (is_changed && !IsUninterrupted(now)) ++suspicions_;
    last_ = now;
    return is_changed;
  }
  // One lease spans both reads, so every change between them went through this kernel.
  bool IsUninterrupted(const Observation& now) const {
    return now.lease && now.lease->since_ns <= std::min(last_.read_ns, now.read_ns);
  }

  Observation last_;
  int64_t size_max_;
  int64_t raised_ns_ = 0;             // when size_max_ last grew
  int64_t disturbed_ns_ = INT64_MIN;  // of the last write or notification
  Shrink shrink_;
  std::optional<uint32_t> reader_;  // of the READs since the last write; 0: several or unknown
  uint32_t suspicions_ = 0;
  uint32_t cleared_ = 0;  // suspicions_ when the pages were last dropped
  bool has_leased_pages_ = false;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_PAGE_STATE_H_
