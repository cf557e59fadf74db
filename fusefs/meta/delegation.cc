// SPDX-License-Identifier: Apache-2.0
#include "fusefs/meta/delegation.h"

#include <algorithm>

namespace metaring::fusefs {

std::optional<int64_t> Delegation::Since() const {
  if (!used_.load(std::memory_order_relaxed) && !used_.exchange(true) && notify_) notify_();
  const int64_t now = clock_.MonotonicNanos();
  const MutexLock lock(mutex_);
  const int64_t since = std::max(since_, doubtful_until_);
  if (now >= until_ || now < since) return std::nullopt;
  return since;
}

void Delegation::Doubt(int64_t until) {
  const MutexLock lock(mutex_);
  doubtful_until_ = std::max(doubtful_until_, until);
}

void Delegation::Hold(int64_t since, int64_t until) {
  const MutexLock lock(mutex_);
  since_ = since;
  until_ = until;
}

}  // namespace metaring::fusefs
