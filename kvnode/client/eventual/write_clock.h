// SPDX-License-Identifier: Apache-2.0
//
// WriteClock chooses the bounds of the stamp of each eventual write (state::WriteOrder).
//
// The lower bound is the cluster's time when the attempt begins. A retry after a lost reply is
// stamped with exactly that bound, so it loses against every write that came after the first
// attempt. The upper bound makes a coordinator refuse a request that it gets to much later, for
// example after a pause. The time comes from a node's clock and the client's monotonic clock. The
// client's wall clock is not used.
#ifndef METARING_KVNODE_CLIENT_EVENTUAL_WRITE_CLOCK_H_
#define METARING_KVNODE_CLIENT_EVENTUAL_WRITE_CLOCK_H_

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>

#include "kvnode/base/mutex.h"

namespace metaring::client {

// The distance between the bounds of a first attempt. It is shorter than the time for which a
// client waits for a silent coordinator.
inline constexpr uint64_t kStampWindowUs = 1'000'000;

// Thread-safe.
class WriteClock {
 public:
  using TimePoint = std::chrono::steady_clock::time_point;

  enum class Reading : uint8_t {
    kFresh,
    kAging,    // still usable, and this caller should fetch a new one in the background
    kMissing,  // fetch one before writing
  };
  Reading Check(TimePoint now);
  // A node's clock showed `stamp` at some time before `received`.
  void Set(uint64_t stamp, TimePoint received);
  // A node refused a bound, so the reading or an observed stamp came from a wrong clock.
  void Reset();

  // The client has read or written a version with this stamp.
  void Observe(uint64_t stamp);
  // An abandoned attempt to write the key with this hash may still get a stamp up to `stamp_max`.
  void NoteAbandoned(uint64_t key_hash, uint64_t stamp_max, TimePoint now);

  // Above all observed stamps, all earlier results, and the abandoned attempts on this key.
  uint64_t NextLowerBound(uint64_t key_hash, TimePoint now);

 private:
  uint64_t TimeAt(TimePoint now) const REQUIRES(mutex_);

  std::atomic<uint64_t> highest_{0};

  Mutex mutex_;
  uint64_t reading_ GUARDED_BY(mutex_) = 0;  // 0: none
  TimePoint read_at_ GUARDED_BY(mutex_);
  TimePoint refreshed_at_ GUARDED_BY(mutex_);  // when Check last returned kAging
  // By key hash. An entry goes once the time has passed it, so within kStampWindowUs.
  std::map<uint64_t, uint64_t> abandoned_ GUARDED_BY(mutex_);
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_EVENTUAL_WRITE_CLOCK_H_
