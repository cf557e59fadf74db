// SPDX-License-Identifier: Apache-2.0
//
// StagingGate lets staged values yield to other writes.
//
// A node has one log and one connection to each peer, so a small write waits behind all the staged
// bytes in flight. While the node applies other entries, as a leader or as a follower, it therefore
// proposes one request of staged values at a time.
#ifndef METARING_KVNODE_SERVER_REPLICATED_STAGING_GATE_H_
#define METARING_KVNODE_SERVER_REPLICATED_STAGING_GATE_H_

#include <cstdint>

#include "kvnode/base/clock.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"

namespace metaring::server {

// Thread-safe. Waits as a fiber or a thread does.
class StagingGate {
 public:
  // A request waits no longer for the one before it. Otherwise a long round trip or a slot without
  // a majority would hold up all staging.
  static constexpr int64_t kTurnNanosMax = 10'000'000;
  // Other writes are counted over this period.
  static constexpr int64_t kPeriodNanos = 100'000'000;

  explicit StagingGate(const Clock& clock) : clock_(clock) {}

  // Around each proposal of staged values.
  void Enter();
  void Leave();
  // The node's count of applied entries, staged or not. Call it with each such proposal.
  void NoteApplied(uint64_t entries);
  // How long Enter would wait now, unless a request leaves.
  int64_t DelayNanos() const;

 private:
  int64_t DelayNanosLocked() const REQUIRES(mutex_);

  const Clock& clock_;
  mutable Mutex mutex_;
  fiber::CondVar left_;
  uint64_t in_flight_ GUARDED_BY(mutex_) = 0;
  int64_t entered_at_ns_ GUARDED_BY(mutex_) = 0;
  int64_t yields_until_ns_ GUARDED_BY(mutex_) = 0;
  int64_t period_began_ns_ GUARDED_BY(mutex_) = 0;
  // The count at the start of the period, plus the requests that have left since.
  uint64_t expected_entries_ GUARDED_BY(mutex_) = 0;
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_STAGING_GATE_H_
