// SPDX-License-Identifier: Apache-2.0
//
// Quota: a mount's view of the volume's limits, and its share of the usage that others cannot see.
//
// Usage is counted beside directories and reaches the volume's counters later (usage.h), so every
// mount checks the quota without the latest changes of the others. Each mount may therefore have
// only an *allowance* of growth that is not published yet. A change beyond it counts in the volume
// directly, under a compare of the counter. All allowances together are 2 % of the quota.
#ifndef METARING_FUSEFS_META_QUOTA_H_
#define METARING_FUSEFS_META_QUOTA_H_

#include <atomic>
#include <cstdint>
#include <functional>

#include "fusefs/meta/usage.h"
#include "kvnode/base/mutex.h"

namespace metaring::fusefs {

// Thread-safe. In a Usage that is a limit, 0 means none.
class Quota {
 public:
  explicit Quota(Usage limits) { SetLimits(limits); }

  Usage limits() const { return {inodes_max_, bytes_max_}; }
  void SetLimits(Usage limits);
  // How many mounts share the allowances.
  void SetMounts(size_t count) { mounts_ = static_cast<int64_t>(count); }
  int64_t mounts() const;

  // `wanted` is called when half of the allowance is used. It must not call back. Set it once,
  // before any change.
  void NotifyBy(std::function<void()> wanted) { wanted_ = std::move(wanted); }

  // Takes `growth` from the allowance. False if it does not fit.
  bool TryTake(Usage growth);
  bool wants_publication() const;
  // Read it before the usage is published, and pass it to NotePublished afterwards.
  Usage unpublished() const;
  void NotePublished(Usage published);

  // A check has found this many bytes in use.
  void NoteBytesUsed(int64_t bytes) { bytes_used_ = bytes; }
  // Whether `bytes` may be acknowledged without a check: they fit into the allowance, and the last
  // check has found a tenth of the quota free.
  bool HasAmpleRoom(int64_t bytes) const;

 private:
  // Whether `usage` is more than 1/`divisor` of the allowance.
  bool Exceeds(Usage usage, int64_t divisor) const;

  std::function<void()> wanted_ = [] {};
  std::atomic<int64_t> inodes_max_{0};
  std::atomic<int64_t> bytes_max_{0};
  std::atomic<int64_t> mounts_{1};
  std::atomic<int64_t> bytes_used_{INT64_MAX};

  mutable Mutex mutex_;
  Usage unpublished_ GUARDED_BY(mutex_);
};

}  // namespace metaring::fusefs

#endif  // METARING_FUSEFS_META_QUOTA_H_
