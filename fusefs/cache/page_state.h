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
// notification lowers the size. The kernel does that itself when a READ comes back short
// (fuse_read_update_size in fs/fuse/file.c), unless a notification overtakes that READ. Each change
// therefore causes only one drop, and all readers wait for it. Where it can, the mount also lowers
// the size by a request of its own (vfs::SizeUpdater).
#ifndef METARING_FUSEFS_CACHE_PAGE_STATE_H_
#define METARING_FUSEFS_CACHE_PAGE_STATE_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "fusefs/cache/saved_caches.h"
#include "fusefs/cache/tail_guards.h"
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
  uint32_t permissions = 0;  // a digest of mode, owner and group
  // Orders the observations. `read_ns` may be too early by any amount, which only leases allow.
  int64_t began_ns = read_ns;
};

// The offsets of the running READs that fill a file's pages.
class RunningReads {
 public:
  void Begin(int64_t offset) { offsets_.push_back(offset); }
  void End(int64_t offset) {
    if (const auto at = std::ranges::find(offsets_, offset); at != offsets_.end())
      offsets_.erase(at);
    ++ended_;
  }
  bool HasBelow(int64_t offset) const {
    return std::ranges::any_of(offsets_, [offset](int64_t each) { return each < offset; });
  }
  uint32_t ended() const { return ended_; }

 private:
  std::vector<int64_t> offsets_;
  uint32_t ended_ = 0;
};

// One caller.
class PageState {
 public:
  // At the first open, when the kernel has no pages.
  PageState(const Observation& first, bool kernel_has_size)
      : last_(first),
        kernel_size_(kernel_has_size ? first.size : 0),
        permissions_(first.permissions) {}
  explicit PageState(const SavedPages& saved)
      : last_{.mtime = saved.mtime, .ctime = saved.ctime, .size = saved.size, .read_ns = INT64_MIN},
        kernel_size_(saved.kernel_size),
        forced_size_(saved.forced_size),
        peak_size_(saved.peak_size),
        permissions_(saved.permissions),
        reader_(0),
        suspicions_(saved.is_suspect ? 1 : 0),
        size_doubts_(saved.doubts_size ? 1 : 0),
        is_read_(saved.is_read),
        failed_direct_write_(saved.failed_direct_write) {
    tails_.Restore(saved.tails);
  }
  SavedPages Save() const {
    return {last_.mtime,  last_.ctime,   last_.size,
            kernel_size_, forced_size_,  peak_size_,
            permissions_, suspect(),     size_doubts().has_value(),
            is_read_,     tails_.Save(), failed_direct_write_};
  }

  // Attributes that were read for any purpose. False if they differ from ones that were read later.
  bool Observe(const Observation& now) {
    const bool is_changed =
        now.mtime != last_.mtime || now.ctime != last_.ctime || now.size != last_.size;
    if (now.began_ns < last_.began_ns) return !is_changed;
    if (is_changed && !IsUninterrupted(now)) ++suspicions_;
    if (now.size < std::max(last_.size, kernel_size_)) {
      has_shrunk_ = true;
      DoubtSize();
      shrunk_ns_ = shrunk_ns_.value_or(now.read_ns);
    }
    peak_size_ = peak_size();
    last_ = now;
    kernel_size_ = std::min(kernel_size_, now.size);
    forced_size_ = std::min(forced_size_, now.size);
    return true;
  }
  // The file's size as last observed.
  int64_t size() const { return last_.size; }
  // The largest that it has had since ResetPeak.
  int64_t peak_size() const { return std::max({peak_size_, last_.size, kernel_size_}); }
  void ResetPeak() { peak_size_ = 0; }
  // This mount has appended up to there.
  void NoteAppended(int64_t end) { last_.size = std::max(last_.size, end); }

  // Call it for each reply with attributes. True if it is the first since the file became shorter,
  // and no reply to another thread is likely to overtake it.
  bool NoteReply(uint32_t thread, int64_t now_ns) {
    constexpr int64_t kAloneForNanos = 500'000'000;
    if (std::exchange(asker_, thread).value_or(thread) != thread) contended_ns_ = now_ns;
    return std::exchange(has_shrunk_, false) && contended_ns_ < now_ns - kAloneForNanos;
  }

  // Call it for each reply too. True if the kernel has other permissions so far.
  bool NotePermissions(const Observation& now) {
    return std::exchange(permissions_, now.permissions) != now.permissions;
  }

  // The kernel's size is at least this.
  int64_t kernel_size() const { return kernel_size_; }
  void NoteKernelSize(int64_t size) { kernel_size_ = size; }
  void NoteKernelSizeRaised(int64_t size) { kernel_size_ = std::max(kernel_size_, size); }
  // The kernel's size may be larger than the file's, until NoteSizeLowered.
  void DoubtSize() { ++size_doubts_; }
  // Nothing if there is no such doubt.
  std::optional<uint32_t> size_doubts() const {
    return size_doubts_ != size_doubts_cleared_ ? std::optional(size_doubts_) : std::nullopt;
  }
  void NoteSizeLowered(std::optional<uint32_t> doubts_before) {
    if (doubts_before == size_doubts_) size_doubts_cleared_ = size_doubts_;
  }
  // Around a notification that raises the size.
  void NoteRaiseBegins(int64_t size) { raises_.push_back(size); }
  void NoteRaiseEnds(int64_t size) {
    if (const auto at = std::ranges::find(raises_, size); at != raises_.end()) raises_.erase(at);
    if (size > last_.size) DoubtSize();
  }
  // Whether the file has become shorter than one of those that are running.
  bool IsRaisedTooFar() const {
    return std::ranges::any_of(raises_, [this](int64_t size) { return size > last_.size; });
  }
  // A reply has given the kernel this size without waiting for the running READs.
  int64_t forced_size() const { return forced_size_; }
  void NoteSizeForced() { forced_size_ = last_.size; }

  // Call it before a READ loads its data.
  void NoteRead(uint32_t thread) {
    reader_ = thread != 0 && reader_.value_or(thread) == thread ? thread : 0;
  }
  // Call it when reads see the change. The kernel copies a write into the pages and unlocks them
  // before it sends WRITE. If they are dropped in between, another thread's READ fills them with
  // the old bytes.
  void NoteWrite(uint32_t thread) {
    if (reader_ && (*reader_ == 0 || *reader_ != thread)) ++suspicions_;
    reader_.reset();
    ++writes_;
  }
  uint32_t writes() const { return writes_; }

  // Whether an open may keep the pages. If not, the caller has the kernel drop them. Other handles
  // can read before it has done so.
  bool KeepAtOpen(bool is_only_handle) {
    const bool keep = !suspect();
    if (is_only_handle) cleared_ = suspicions_;
    is_read_ = true;
    return keep;
  }
  // It has been opened for reading.
  bool is_read() const { return is_read_; }

  void Suspect() { ++suspicions_; }
  bool suspect() const { return suspicions_ != cleared_; }
  // Take it before dropping the pages, so that a change during the drop leaves them suspect.
  uint32_t suspicions() const { return suspicions_; }
  void NoteDropped(uint32_t suspicions_before) {
    if (suspicions_before == suspicions_) cleared_ = suspicions_;
    shrunk_ns_.reset();
  }
  // When the file was first seen to be shorter, since the pages were last dropped.
  std::optional<int64_t> shrunk_ns() const { return shrunk_ns_; }

  // The kernel has read or kept pages under the current lease, so its recall must drop them.
  void NoteLeasedPages() { has_leased_pages_ = true; }
  bool TakeLeasedPages() {
    const bool had = has_leased_pages_;
    has_leased_pages_ = false;
    return had;
  }

  // Around a GETATTR whose reply the kernel is going to act on.
  void NoteAskBegins() { ++asking_; }
  void NoteAskEnds(int64_t now_ns) {
    asking_ -= asking_ > 0 ? 1 : 0;
    asked_ns_ = now_ns;
  }
  bool WasAskedSince(int64_t since_ns) const { return asking_ > 0 || asked_ns_ > since_ns; }

  RunningReads& reads() { return reads_; }
  TailGuards& tails() { return tails_; }
  FailedDirectWrite& failed_direct_write() { return failed_direct_write_; }

 private:
  // One lease spans both reads, so every change between them went through this kernel.
  bool IsUninterrupted(const Observation& now) const {
    return now.lease && now.lease->since_ns <= last_.read_ns;
  }

  Observation last_;
  int64_t kernel_size_;
  int64_t forced_size_ = 0;
  int64_t peak_size_ = 0;
  uint32_t permissions_;            // of the last reply
  std::optional<uint32_t> reader_;  // of the READs since the last write; 0: several or unknown
  uint32_t suspicions_ = 0;
  uint32_t cleared_ = 0;  // suspicions_ when the pages were last dropped
  uint32_t size_doubts_ = 0;
  uint32_t size_doubts_cleared_ = 0;
  uint32_t asking_ = 0;
  uint32_t writes_ = 0;
  int64_t asked_ns_ = INT64_MIN;
  std::optional<uint32_t> asker_;     // the thread of the last reply
  int64_t contended_ns_ = INT64_MIN;  // when that last changed
  std::optional<int64_t> shrunk_ns_;
  bool has_shrunk_ = false;
  bool has_leased_pages_ = false;
  bool is_read_ = false;
  std::vector<int64_t> raises_;
  RunningReads reads_;
  TailGuards tails_;
  FailedDirectWrite failed_direct_write_;
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_CACHE_PAGE_STATE_H_
