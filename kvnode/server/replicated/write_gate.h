// SPDX-License-Identifier: Apache-2.0
//
// WriteGate: lets clients' new writes of a keyspace wait for a moment, so that those which have
// begun come to an end and the keyspace stands still (checkpoints.h). Who waits here has begun
// nothing and holds no lock, so nobody waits for him. Nothing depends on it but how soon a
// checkpoint is made: it opens by itself.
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

  // Holds it from now on, for no longer than that, and waits until those that have entered are out,
  // but half of the time at most. Zero: lets go.
  void Hold(KeyspaceId keyspace, std::chrono::nanoseconds time);

 private:
  // Keyspaces that share a lane wait for each other's writes when they are held; that is all.
  static constexpr size_t kLanes = 64;
  struct alignas(64) Lane {
    std::atomic<int64_t> under_way{0};
  };

  std::atomic<int64_t>& LaneOf(KeyspaceId keyspace) {
    return lanes_[keyspace.value() % kLanes].under_way;
  }
  void Leave(KeyspaceId keyspace);
  bool IsHeld(KeyspaceId keyspace);
  void AwaitOpen(KeyspaceId keyspace);

  const Clock& clock_;
  std::array<Lane, kLanes> lanes_;
  std::atomic<size_t> held_{0};  // held_until_ns_.size()

  Mutex mutex_;
  fiber::CondVar changed_;
  std::map<KeyspaceId, int64_t> held_until_ns_ GUARDED_BY(mutex_);
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_REPLICATED_WRITE_GATE_H_
