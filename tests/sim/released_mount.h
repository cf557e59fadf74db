// SPDX-License-Identifier: Apache-2.0
//
// ReleasedMount: a mount of release 0.1.0 with one program, as a guest of the load `mounts`. It
// takes no leases and no locks, and opens and closes a file for each read or change. While it is
// the volume's only writer, it holds the delegation (released_writer.h) and reads from its cache.
//
// Its changes use the current fusefs/ops, which merge a write into its block. Release 0.1.0 flushes
// whole blocks and can overwrite other mounts' writes (docs/upgrading.md). That is not modelled.
#ifndef METARING_TESTS_SIM_RELEASED_MOUNT_H_
#define METARING_TESTS_SIM_RELEASED_MOUNT_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tests/sim/mount_ledger.h"
#include "tests/sim/sim_mount.h"
#include "tests/sim/writeback_mount.h"

namespace metaring::sim {

// One thread. It outlives its fibers.
class ReleasedMount final : private fusefs::OpenInodes {
 public:
  struct Parts {
    const WritebackWorld& world;
    MountLedger& ledger;
    std::vector<LedgerFile*> readable = {};
    std::vector<LedgerFile*> writable = {};
  };
  // `address`: not of a node.
  ReleasedMount(Parts parts, NodeId address, uint64_t seed);

  // On a fiber. Returns when it has unmounted after Stop.
  void Run();
  void Stop() { is_stopped_ = true; }
  // There are no nodes any more.
  void GiveUp() { is_stopped_ = has_given_up_ = true; }
  bool has_delegation() const { return delegation_.Since().has_value(); }

 private:
  // What the kernel caches of a file, and the version of the record that it was read under.
  struct Pages {
    fusefs::Ino ino = {};
    uint64_t version = 0;
    Bytes content = {};
  };

  std::vector<fusefs::InodeRef> List() override { return {}; }
  void Moved(const fusefs::InodeRef& /*from*/, const fusefs::Place& /*to*/) override {}
  void Lost(const fusefs::InodeRef& /*ref*/) override {}

  int64_t Now() const { return parts_.world.keyspace.parts().cluster.time.now_ns(); }
  void Rest(std::chrono::nanoseconds time_max);
  void KeepDelegation();
  void KeepSession();
  void RunJob();
  // Runs `use` on the file, and again if another mount has replaced the file meanwhile.
  Status WithFile(const LedgerFile& file, const std::function<Status(const fusefs::Node&)>& use);
  Status Read(const LedgerFile& file);
  Status Change(LedgerFile& file);
  Status WriteTo(const fusefs::Node& node, const Written& write);
  Status Replace(const LedgerFile& file, Written& write);

  const Parts parts_;
  const MountFacts facts_{.name = "the guest"};
  Random random_;
  const SimClock clock_;
  SimVolumeKv kv_;
  fusefs::Delegation delegation_;
  fusefs::ReleasedWriter writer_;
  fusefs::RecentRecords recent_;
  fusefs::InoAllocator inos_;
  fusefs::UsageLedger usage_;
  fusefs::Epochs epochs_;
  const fusefs::Context ctx_;
  fusefs::VolumeSession session_;
  std::map<std::string, Pages> pages_;  // by path
  bool is_stopped_ = false;
  bool has_given_up_ = false;
  int keepers_ = 0;  // fibers that run beside Run
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_RELEASED_MOUNT_H_
