// SPDX-License-Identifier: Apache-2.0
//
// MountProcess: one fusefs daemon on the simulated cluster. It is the production vfs::Filesystem
// below a SimKernel. All its threads are fibers, which are held up at random before they take a
// mutex. It can be cut off, frozen together with its programs, or killed.
#ifndef METARING_TESTS_SIM_MOUNT_PROCESS_H_
#define METARING_TESTS_SIM_MOUNT_PROCESS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "kvnode/fiber/preemption.h"
#include "tests/sim/mount_ledger.h"
#include "tests/sim/sim_kernel.h"
#include "tests/sim/writeback_mount.h"

namespace metaring::sim {

// The time of one machine's fibers. One caller.
class MachineTime final : public fiber::PoolTime, public fiber::Preemption {
 public:
  MachineTime(VirtualTime& time, uint64_t seed) : time_(time), random_(seed) {}
  void Attach(fiber::Pool& pool) { pool_ = &pool; }
  void FreezeUntil(int64_t at_ns) { frozen_until_ns_ = at_ns; }

  TimePoint Now() const override { return TimePoint(std::chrono::nanoseconds(time_.now_ns())); }
  void WakeAt(TimePoint at) override;
  std::chrono::nanoseconds DrawDelay() override;

 private:
  void RunDue();

  VirtualTime& time_;
  Random random_;
  const uint64_t preempted_one_in_ = uint64_t{8} << random_.Below(4);
  fiber::Pool* pool_ = nullptr;
  int64_t frozen_until_ns_ = 0;
};

// One thread. It outlives its fibers.
class MountProcess final : private fusefs::vfs::Scheduler, private fusefs::vfs::Rescue {
 public:
  // It uses `address` and the next one.
  MountProcess(const WritebackWorld& world, MountLedger& ledger, NodeId address, bool is_writeback,
               Random& random);

  // Both on one of its fibers. Call Unmount also after an error or Kill.
  Status Mount();
  Status Unmount();

  void Heal();
  void CutOffUntil(int64_t at_ns);
  void FreezeUntil(int64_t at_ns);
  void Kill();

  fiber::Pool& fibers() override { return fibers_; }
  SimKernel& kernel() { return kernel_; }
  MountFacts& facts() { return facts_; }
  // Of files and of batches.
  uint64_t late_flushes();

 private:
  void StartThread(const std::string& /*name*/, std::function<void()> body) override {
    fibers_.Spawn(std::move(body));
  }
  Result<std::string> Save(std::span<const fusefs::vfs::RescuedFile> files,
                           const std::string& reason) override;
  fusefs::vfs::Options AnyOptions(Random& random) const;

  const WritebackWorld& world_;
  MountLedger& ledger_;
  MountFacts facts_;
  MachineTime time_;
  fiber::Pool fibers_;
  SimLeaseKv raw_kv_;  // it asks for no leases
  SimLeasedKv leased_;
  SimKernel kernel_;
  fusefs::vfs::Filesystem filesystem_;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_MOUNT_PROCESS_H_
