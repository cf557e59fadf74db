// SPDX-License-Identifier: Apache-2.0
//
// Value files when the process ends, or a call fails, at each write, sync, link, removal and hole.
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <new>

#include "tests/unit/store/faulty_disk.h"
#include "tests/unit/store/logged_store.h"

namespace metaring::store {
namespace {

constexpr uint64_t kWorkloadSeed = 7;
constexpr uint64_t kWrites = 50;
constexpr int kExitGaveUp = 3;

int Work(const std::string& path, uint64_t writes, std::atomic<uint64_t>& acknowledged) {
  LoggedStore subject(kWorkloadSeed);
  if (!subject.Open(path)) return kExitGaveUp;
  while (subject.store().applied() < writes) {
    if (!subject.WriteNext()) return kExitGaveUp;
    acknowledged = subject.store().applied();
    if (acknowledged % 5 != 0) continue;
    if (!subject.store().Flush() && !subject.store().Flush()) return kExitGaveUp;
    if (!subject.Truncate(2)) return kExitGaveUp;
  }
  return 0;
}

void ExpectWrites(const std::string& path, uint64_t acknowledged) {
  LoggedStore subject(kWorkloadSeed);
  const Status opened = subject.Open(path);
  ASSERT_TRUE(opened) << opened.error().message;
  ASSERT_GE(subject.store().applied(), acknowledged);
  const Model model = ModelAfter(kWorkloadSeed, subject.store().applied());
  ASSERT_TRUE(CompareWithModel(*ViewOf(subject.store()), model));
}

void MeetFaultAtEachCall(Fault fault, int error_number) {
  void* const shared = ::mmap(nullptr, sizeof(std::atomic<uint64_t>), PROT_READ | PROT_WRITE,
                              MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  uint64_t nth = 1;
  for (int status = 1; status != 0; ++nth) {
    SCOPED_TRACE("call " + std::to_string(nth));
    // The page cache survives the end of a process, so real syncs would only take time.
    const TemporaryDirectory directory("/dev/shm");
    auto& acknowledged = *new (shared) std::atomic<uint64_t>(0);
    const pid_t child = ::fork();
    if (child == 0) {
      CountFileCalls();
      ArmFault(fault, nth, error_number);
      const int worked = Work(directory.path(), kWrites, acknowledged);
      EndNow(FaultMet() ? kFaultExitStatus : worked);
    }
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    ASSERT_TRUE(WIFEXITED(status));
    ASSERT_NE(WEXITSTATUS(status), kExitGaveUp);
    ASSERT_NO_FATAL_FAILURE(ExpectWrites(directory.path(), acknowledged));
    ASSERT_EQ(Work(directory.path(), acknowledged + 20, acknowledged), 0);
    ASSERT_NO_FATAL_FAILURE(ExpectWrites(directory.path(), acknowledged));
  }
  EXPECT_GT(nth, 2 * kWrites);
  ::munmap(shared, sizeof(std::atomic<uint64_t>));
}

TEST(ValueCrash, AnEndAtAnyCallLosesNothing) {
  MeetFaultAtEachCall(Fault::kExit, 0);
}

TEST(ValueCrash, AFullDiskAtAnyCallLosesNothing) {
  MeetFaultAtEachCall(Fault::kFail, ENOSPC);
}

TEST(ValueCrash, AnIoErrorAtAnyCallLosesNothing) {
  MeetFaultAtEachCall(Fault::kFail, EIO);
}

}  // namespace
}  // namespace metaring::store
