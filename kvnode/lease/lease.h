// SPDX-License-Identifier: Apache-2.0
//
// Lease: a client's handle of one lease on a key prefix (Gray and Cheriton, 1989).
//
// While a read lease is valid, no other client changes a key under its prefix, so the holder may
// cache those keys, including their absence. While a write lease is valid, no other client reads
// them either, so the holder may also buffer changes.
//
// A cache stores the handle next to each item and calls ValidAt before each use. The handle becomes
// invalid before the recall callback runs, so a recall cannot race with filling the cache.
#ifndef METARING_KVNODE_LEASE_LEASE_H_
#define METARING_KVNODE_LEASE_LEASE_H_

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"

namespace metaring::lease {

inline constexpr size_t kPrefixBytesMax = 512;
inline constexpr size_t kWantsMax = 4;  // per request

enum class Mode : uint8_t { kRead = 1, kWrite = 2 };

// A lease to ask for. With placement parent it covers the keys that start with `prefix` and have no
// further '/'.
struct Want {
  Bytes prefix = {};
  Mode mode = Mode::kRead;
};

// Thread-safe and lock-free. Only its Holder changes it.
class Lease {
 public:
  enum class State : uint8_t {
    kPending,   // asked for; users never see this state
    kHeld,      // the only state in which it can be valid
    kRecalled,  // another client waits for its release; it still works as a fence
    kReleased,
    kLost,  // the session expired in its slot, or was evicted; writes fenced by it fail
  };
  // All leases of a session in one slot share one deadline.
  using Deadline = std::shared_ptr<std::atomic<int64_t>>;

  Lease(uint64_t id, SlotId slot, Want want, Deadline deadline)
      : id_(id), slot_(slot), want_(std::move(want)), deadline_(std::move(deadline)) {}

  // The fencing token. A session never uses one twice.
  uint64_t id() const { return id_; }
  SlotId slot() const { return slot_; }
  const Bytes& prefix() const { return want_.prefix; }
  Mode mode() const { return want_.mode; }
  State state() const { return state_.load(); }

  // A read lease that came with a read is valid for less than a second, until the holder learns
  // that the leader has logged it. It is recalled if the leader changes before that.
  bool is_provisional() const { return provisional_until_ns_ != kConfirmed; }

  // On Clock::MonotonicNanos; 0 unless it is held. Heartbeats move it forward. A held lease whose
  // deadline has passed becomes valid again if the leader confirms that it was never broken.
  int64_t valid_until_ns() const {
    const int64_t until_ns = std::min(deadline_->load(), provisional_until_ns_.load());
    if (!used_.load(std::memory_order_relaxed)) used_.store(true, std::memory_order_relaxed);
    return state() == State::kHeld ? until_ns : 0;
  }
  bool ValidAt(int64_t now_ns) const { return now_ns < valid_until_ns(); }

 private:
  friend class Holder;

  static constexpr int64_t kConfirmed = INT64_MAX;

  const uint64_t id_;
  const SlotId slot_;
  const Want want_;
  const Deadline deadline_;
  std::atomic<int64_t> provisional_until_ns_{kConfirmed};
  std::atomic<State> state_{State::kPending};
  mutable std::atomic<bool> used_{true};  // since the holder last looked for idle leases
};

using LeasePtr = std::shared_ptr<const Lease>;

}  // namespace metaring::lease

#endif  // METARING_KVNODE_LEASE_LEASE_H_
