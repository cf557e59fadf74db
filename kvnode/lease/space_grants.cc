// SPDX-License-Identifier: Apache-2.0
#include "kvnode/lease/space_grants.h"

namespace metaring::lease {

int64_t SpaceGrants::Grant(const Applicant& applicant, uint64_t reserve_bytes, int64_t now_ns) {
  constexpr int64_t kPruneEveryNs = 1'000 * kNanosPerMs;
  const MutexLock lock(mutex_);
  if (now_ns >= prune_at_ns_) {
    prune_at_ns_ = now_ns + kPruneEveryNs;
    std::erase_if(counted_until_ns_, [now_ns](const auto& each) { return each.second < now_ns; });
  }
  const uint64_t session = applicant.caller.session;
  if (counted_until_ns_.size() >= kSessionsMax && !counted_until_ns_.contains(session)) return 0;
  // A holder renews at least four times in this period, whatever its term.
  counted_until_ns_[session] = now_ns + TermMsWithinLimits(applicant.term_ms, false) * kNanosPerMs;
  return static_cast<int64_t>(reserve_bytes / 2 / counted_until_ns_.size());
}

}  // namespace metaring::lease
