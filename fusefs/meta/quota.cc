// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/quota.h"

#include <algorithm>

namespace metaring::fusefs {

void Quota::SetLimits(Usage limits) {
  inodes_max_ = limits.inodes;
  bytes_max_ = limits.bytes;
}

// A few mounts can start before the others have noticed them.
int64_t Quota::mounts() const {
  constexpr int64_t kMountsMin = 4;
  return std::max(mounts_.load(), kMountsMin);
}

bool Quota::Exceeds(Usage usage, int64_t divisor) const {
  constexpr int64_t kQuotaPerAllowances = 50;
  const auto exceeds = [&](int64_t used, int64_t limit) {
    return limit != 0 && used > limit / kQuotaPerAllowances / mounts() / divisor;
  };
  return exceeds(usage.bytes, bytes_max_) || exceeds(usage.inodes, inodes_max_);
}

bool Quota::TryTake(Usage growth) {
  bool fits = false;
  {
    const MutexLock lock(mutex_);
    Usage after = unpublished_;
    after += growth;
    fits = !Exceeds(after, 1);
    if (fits) unpublished_ = after;
  }
  if (wants_publication()) wanted_();
  return fits;
}

bool Quota::wants_publication() const {
  return Exceeds(unpublished(), 2);
}

Usage Quota::unpublished() const {
  const MutexLock lock(mutex_);
  return unpublished_;
}

void Quota::NotePublished(Usage published) {
  const MutexLock lock(mutex_);
  unpublished_ += {-published.inodes, -published.bytes};
}

bool Quota::HasAmpleRoom(int64_t bytes) const {
  const int64_t limit = bytes_max_;
  return limit == 0 || (bytes_used_ < limit - limit / 10 && !Exceeds({.bytes = bytes}, 1));
}

}  // namespace metaring::fusefs
