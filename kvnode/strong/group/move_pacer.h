// SPDX-License-Identifier: Apache-2.0
//
// MovePacer limits the rate at which a node fills new replicas, so that clients keep most of the
// disk and network. It applies to learners only: a voter may be needed for a majority. Entries that
// were written after the learner was added are exempt, so a learner catches up at any write rate.
#ifndef METARING_KVNODE_STRONG_GROUP_MOVE_PACER_H_
#define METARING_KVNODE_STRONG_GROUP_MOVE_PACER_H_

#include <algorithm>
#include <cstdint>

#include "kvnode/raft/core.h"

namespace metaring::strong {

// One caller. Times are monotonic.
class MovePacer {
 public:
  static bool IsLearner(const raft::Core& core, NodeId node) {
    const raft::Member* const member = core.configuration().Find(node);
    return member != nullptr && member->role == raft::MemberRole::kLearner;
  }

  // Zero: no limit.
  void SetRate(uint64_t bytes_per_second) {
    if (bytes_per_second != bytes_per_second_) paid_at_ns_ = INT64_MIN;
    bytes_per_second_ = bytes_per_second;
  }

  bool MaySend(int64_t now_ns) const { return now_ns >= paid_at_ns_; }

  // Records bytes that were sent. Returns the time at which the limit allows more.
  int64_t Charge(uint64_t bytes, int64_t now_ns) {
    if (bytes_per_second_ == 0) return now_ns;
    const auto cost_ns = static_cast<int64_t>(bytes * 1'000'000'000 / bytes_per_second_);
    return paid_at_ns_ = std::max(paid_at_ns_, now_ns - kBurstNanos) + cost_ns;
  }

 private:
  // Senders that wait are woken by the engine's tick, so at least one tick's worth must add up.
  static constexpr int64_t kBurstNanos = 200'000'000;

  uint64_t bytes_per_second_ = 0;
  int64_t paid_at_ns_ = INT64_MIN;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_MOVE_PACER_H_
