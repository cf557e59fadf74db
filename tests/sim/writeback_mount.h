// SPDX-License-Identifier: Apache-2.0
//
// WritebackMount: one process of a mount with `-o writeback`, without the kernel's side. It is put
// together as in fusefs/vfs/volume_stack.h, with limits so small that a job reaches them.
#ifndef METARING_TESTS_SIM_WRITEBACK_MOUNT_H_
#define METARING_TESTS_SIM_WRITEBACK_MOUNT_H_

#include <chrono>
#include <cstdint>
#include <memory>
#include <vector>

#include "fusefs/session/volume_session.h"
#include "fusefs/writeback/buffered_kv.h"
#include "fusefs/writeback/leased_store.h"
#include "tests/sim/sim_lease_kv.h"

namespace metaring::sim {

struct WritebackWorld {
  Invariants& invariants;
  SimKeyspace& keyspace;
  fiber::Pool& fibers;
  std::chrono::milliseconds term;
  fusefs::Volume volume = {};
};

// A lease session as a mount has it, and the session's clock.
struct SimLeasedKv final : Clock {
  SimLeasedKv(const WritebackWorld& world, NodeId address, uint64_t seed, bool buffers);

  int64_t MonotonicNanos() const override { return session->clock().MonotonicNanos(); }
  int64_t WallNanos() const override { return session->clock().WallNanos(); }

  SimLeaseKv* session = nullptr;  // belongs to `kv`
  std::unique_ptr<fusefs::LeasedKv> kv;
};

// One thread. It outlives its fibers.
class WritebackMount final : private fusefs::OpenInodes {
 public:
  WritebackMount(const WritebackWorld& world, NodeId address, Random& random);
  ~WritebackMount() override { store_.Detach(); }
  WritebackMount(const WritebackMount&) = delete;
  WritebackMount& operator=(const WritebackMount&) = delete;
  WritebackMount(WritebackMount&&) = delete;
  WritebackMount& operator=(WritebackMount&&) = delete;

  // On a fiber. Returns when it is mounted or killed.
  void Start();
  void Kill();

  // Grows whenever it finds that a lease has ended.
  uint64_t expiries() const { return process().stats().lost + replays_; }
  // Reported by the buffer, while the mount was alive.
  uint64_t losses() const { return losses_; }

  const fusefs::Context& ctx() const { return ctx_; }
  fusefs::writeback::Buffer& buffer() { return buffer_; }
  SimLeaseKv& process() const { return *leased_.session; }

 private:
  std::vector<fusefs::InodeRef> List() override { return {}; }
  void Moved(const fusefs::InodeRef& /*from*/, const fusefs::Place& /*to*/) override {}
  void Lost(const fusefs::InodeRef& /*ref*/) override {}

  void KeepSession();
  void NoteLoss(const fusefs::writeback::Loss& loss);

  const WritebackWorld& world_;
  SimLeasedKv leased_;
  fusefs::writeback::LeasedStore store_;
  fusefs::writeback::Buffer buffer_;
  fusefs::writeback::BufferedKv kv_;
  fusefs::writeback::BufferedKv background_kv_;
  fusefs::InoAllocator inos_;
  fusefs::UsageLedger usage_;
  fusefs::Epochs epochs_;
  const fusefs::Context ctx_;
  const fusefs::Context background_ctx_;
  fusefs::VolumeSession session_;
  uint64_t replays_ = 0;
  uint64_t losses_ = 0;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_WRITEBACK_MOUNT_H_
