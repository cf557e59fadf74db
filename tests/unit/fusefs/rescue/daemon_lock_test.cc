// SPDX-License-Identifier: Apache-2.0
#include "fusefs/rescue/daemon_lock.h"

#include <gtest/gtest.h>

#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/store/model.h"

namespace metaring::fusefs::rescue {
namespace {

class DaemonLockTest : public testing::Test {
 protected:
  using Ids = std::set<uint64_t>;

  void Crash(uint64_t daemon, std::string_view volume, std::string_view host) const {
    DaemonLock lock(directory_, volume, host);
    ASSERT_OK(lock.Acquire(daemon));
    lock.Abandon();
  }
  Ids Dead(const Result<Ids>& needed = Ids{}) const {
    Ids found;
    const auto done = DaemonLock(directory_, "volume", "host").ReleaseDead([&](const Ids& dead) {
      found = dead;
      return needed;
    });
    EXPECT_EQ(done.has_value(), needed.has_value());
    return found;
  }

  const store::TemporaryDirectory temporary_;
  const std::filesystem::path directory_ = std::filesystem::path(temporary_.path()) / "rescue";
};

TEST_F(DaemonLockTest, OnlyADeadDaemonOfThisVolumeAndHostIsReleased) {
  EXPECT_EQ(Dead(), Ids{});
  DaemonLock alive(directory_, "volume", "host");
  ASSERT_OK(alive.Acquire(1));
  Crash(UINT64_MAX, "volume", "host");
  Crash(3, "other", "host");
  Crash(4, "volume", "other");
  EXPECT_EQ(Dead(), Ids{UINT64_MAX});
  EXPECT_EQ(Dead(), Ids{});
}

TEST_F(DaemonLockTest, AFailedReleaseIsRepeated) {
  Crash(2, "volume", "host");
  EXPECT_EQ(Dead(Fail(ErrorCode::kIo, "no node")), Ids{2});
  EXPECT_EQ(Dead(Ids{2}), Ids{2});
  EXPECT_EQ(Dead(), Ids{2});
}

TEST_F(DaemonLockTest, ACopyOfTheDirectoryProvesNothing) {
  const std::filesystem::path original = directory_.string() + "-original";
  DaemonLock alive(original, "volume", "host");
  ASSERT_OK(alive.Acquire(1));
  std::filesystem::copy(original, directory_);
  EXPECT_EQ(Dead(), Ids{});
}

TEST_F(DaemonLockTest, ACleanExitLeavesNoFile) {
  ASSERT_OK(DaemonLock(directory_, "volume", "host").Acquire(1));
  EXPECT_TRUE(std::filesystem::is_empty(directory_));
}

}  // namespace
}  // namespace metaring::fusefs::rescue
