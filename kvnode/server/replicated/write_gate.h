// SPDX-License-Identifier: Apache-2.0
//
// WriteGate: pauses new writes to a keyspace, so that those in progress finish and a checkpoint can
// be created (checkpoints.h). A write that waits here holds no transaction lock. The gate only
// helps a checkpoint to succeed: correctness does not depend on it, and it opens by itself.
#ifndef METARING_KVNODE_SERVER_REPLICATED_WRITE_GATE_H_
#define METARING_KVNODE_SERVER_REPLICATED_WRITE_GATE_H_

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <utility>

#include "kvnode/base/clock.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/mutex.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/server/replicated/checkpoint_pauses.h"

namespace metaring::server {

// Thread-safe. Waits as a fiber or a thread does.
class WriteGate {
 public:
  explicit WriteGate(const Clock& clock) : clock_(clock) {}

  // One write that is under way, while this or a copy of it lives.
  class Pass {
   public:
    Pass(WriteGate& gate, KeyspaceId keyspace) : gate_(&gate), keyspace_(keyspace) {
      gate_->LaneOf(keyspace_).fetch_add(1);
    }
    Pass(const Pass& other) : Pass(*other.gate_, other.keyspace_) {}
    Pass(Pass&& other) noexcept
        : gate_(std::exchange(other.gate_, nullptr)), keyspace_(other.keyspace_) {}
    Pass& operator=(const Pass&) = delete;
    Pass& operator=(Pass&&) = delete;
    ~Pass() {
      if (gate_ != nullptr) gate_->Leave(keyspace_);
    }

   private:
    WriteGate* gate_;
    const KeyspaceId keyspace_;
  };

  // Waits while the keyspace is held.
  Pass Enter(KeyspaceId keyspace);

  // Holds the keyspace for `time`, and waits up to half of it for the writes in progress. A time of
  // zero ends this checkpoint's hold.
  void Hold(KeyspaceId keyspace, state::CheckpointId id, std::chrono::nanoseconds time);

  // Called before a new hold. Waits until the keyspace has been open for as long as it was last
  // held, which leaves about half of the time to writers. Waiting callers then begin together.
  void AwaitTurn(KeyspaceId keyspace);

 private:
  // Keyspaces that share a lane wait for each other's writes when they are held; that is all.
  static constexpr size_t kLanes = 64;
  struct alignas(64) Lane {
    std::atomic<int64_t> under_way{0};
  };

  // Holds that overlap.
  struct Holds {
    CheckpointPauses pauses;
    int64_t from_ns = INT64_MAX;
    int64_t expiry_ns = INT64_MIN;
  };

  std::atomic<int64_t>& LaneOf(KeyspaceId keyspace) {
    return lanes_[keyspace.value() % kLanes].under_way;
  }
  void Leave(KeyspaceId keyspace);
  void AwaitOpen(KeyspaceId keyspace) REQUIRES(mutex_);
  void ForgetEndedHolds() REQUIRES(mutex_);

  const Clock& clock_;
  std::array<Lane, kLanes> lanes_;
  std::atomic<size_t> held_{0};  // holds_.size()

  Mutex mutex_;
  fiber::CondVar changed_;
  std::map<KeyspaceId, Holds> holds_ GUARDED_BY(mutex_);
  std::map<KeyspaceId, int64_t> next_turn_ns_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_WRITE_GATE_H_
