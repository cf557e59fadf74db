// SPDX-License-Identifier: Apache-2.0
//
// MountProgram: a process that uses a simulated mount. It reads any file, and changes its own and
// the shared ones as their kinds say. A job ends at its first error.
#ifndef METARING_TESTS_SIM_MOUNT_PROGRAM_H_
#define METARING_TESTS_SIM_MOUNT_PROGRAM_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "tests/sim/mount_process.h"

namespace metaring::sim {

// One caller, on a fiber.
class MountProgram {
 public:
  struct Parts {
    const WritebackWorld& world;
    MountLedger& ledger;
    std::deque<LedgerFile>& files;
    MountProcess& mount;
    std::vector<LedgerFile*> writable = {};
    // Called after each acknowledged write: a good moment for a fault, the more so by `weight`.
    std::function<void(uint64_t weight)> wrote = {};
    uint32_t pid = 0;
  };
  MountProgram(Parts parts, uint64_t seed) : parts_(std::move(parts)), random_(seed) {}

  void RunJob();
  // Returns when each of its files is synced without an error, or the mount is killed.
  void SyncAll();
  // The last call that has returned.
  const std::string& last_call() const { return last_call_; }

 private:
  // An open file, and what was written through it.
  struct Opened {
    LedgerFile& file;
    SimKernel::Descriptor descriptor;
    std::vector<Written*> writes = {};
  };

  int64_t Now() const { return parts_.world.keyspace.parts().cluster.time.now_ns(); }
  SimKernel& kernel() const { return parts_.mount.kernel(); }
  MountFacts& facts() const { return parts_.mount.facts(); }
  void Rest();
  // Logs the call, and fails the run for an error in a calm job.
  template <typename T>
  Result<T> Checked(const std::string& call, const LedgerFile& file, Result<T> result);
  // Opens the file, runs `work`, and closes it.
  Status WithFile(LedgerFile& file, int flags, const std::function<Status(Opened&)>& work);
  Status Write(Opened& opened, Written& write);
  Status Fsync(Opened& opened);
  Result<const Written*> Read(Opened& opened, int64_t began_ns);

  Status ReadAgainAndAgain(LedgerFile& file);
  Status Append(LedgerFile& file);
  Status Overwrite(LedgerFile& file);
  Status Increment(Opened& opened);
  Status Replace(LedgerFile& file);
  Status WriteTemporary(LedgerFile& file, const SimPath& path, Written& write);

  const Parts parts_;
  Random random_;
  bool is_calm_ = false;     // the job began so
  bool is_hurried_ = false;  // the job does not rest
  std::string last_call_;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_MOUNT_PROGRAM_H_
