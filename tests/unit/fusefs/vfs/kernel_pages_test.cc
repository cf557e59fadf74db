// SPDX-License-Identifier: Apache-2.0
//
// Replies that report another client's append while a reader has the file open. The kernel's old
// last page has zeros where the file has grown.
#include "fusefs/vfs/coherence/kernel_pages.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <atomic>
#include <utility>

#include "fusefs/mount/kernel/thread_scheduler.h"
#include "kvnode/fiber/fiber.h"
#include "kvnode/fiber/now.h"
#include "tests/unit/fusefs/cache/memory_file_store.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/vfs/test_kernel.h"

namespace metaring::fusefs::vfs {
namespace {

class GrowingFile : public testing::Test {
 protected:
  void SetUp() override {
    inode_.ino = Ino{7};
    inode_.mode = S_IFREG | 0644;
    inode_.size = 4;
    inodes_.Remember({inode_.ino, {kRootIno, "f"}});
    inodes_.ExchangeDigest(inode_.ino, DigestOf(inode_));
    ASSERT_TRUE(opens_.Open(inode_.ino));
    ASSERT_TRUE(pages_.NoteOpen({.began = fiber::Now()}, inode_, /*reads=*/true));
    kernel_.told = [this](Ino, Stale) { ++drops_; };
    invalidator_.Start();
  }
  void TearDown() override { invalidator_.Stop(); }
  void Stat(int64_t size) {
    inode_.size = size;
    clock_.Advance(std::chrono::nanoseconds(std::chrono::hours(1)).count());
    EXPECT_TRUE(pages_.PrepareReply({.began = fiber::Now()}, inode_, KernelPages::Use::kStat));
  }

  const Options options_{.shared = true, .wait_max = std::chrono::milliseconds(50)};
  ManualClock clock_;
  InodeTable inodes_;
  OpenCounts opens_{options_.wait_max};
  MemoryFileStore store_;
  OpenFiles files_{store_, clock_, MemoryFileStore::kBlockBytes, options_.wait_max};
  std::atomic<int> drops_{0};
  TestKernel kernel_;
  mount::ThreadScheduler scheduler_;
  Invalidator invalidator_{kernel_, scheduler_};
  KernelPages pages_{{options_, clock_, nullptr, inodes_, opens_, files_, invalidator_, kernel_,
                      [](Ino) { return false; }}};
  Inode inode_;
};

TEST_F(GrowingFile, AStatDropsThePagesOnceBeforeItReportsALargerSize) {
  for (int i = 0; i < 2; ++i) Stat(7);
  EXPECT_EQ(drops_, 1);
}

// The kernel would discard the reply after a notification.
TEST_F(GrowingFile, NewPermissionsGoFirstAndRunningReadsMustCoverTheNewSize) {
  inode_.mode = S_IFREG | 0600;
  Stat(7);
  EXPECT_EQ(drops_, 0);
  EXPECT_EQ(pages_.ForcedSizeOf(inode_.ino), 7);
  Stat(2);
  EXPECT_EQ(pages_.ForcedSizeOf(inode_.ino), 2);
}

TEST_F(GrowingFile, RunningReadsMustCoverTheNewSizeIfTheDropWaitsTooLong) {
  fiber::Baton read_ends;
  kernel_.told = [&read_ends](Ino, Stale) { read_ends.Wait(); };
  Stat(7);
  EXPECT_EQ(pages_.ForcedSizeOf(inode_.ino), 7);
  read_ends.Post();
  invalidator_.Stop();
}

// A thread that is preempted between reading two clocks takes its request for an older one.
TEST_F(GrowingFile, RequestsAreOrderedByOneClock) {
  Stat(4);
  clock_.Advance(-1'000'000'000);
  inode_.size = 7;
  EXPECT_TRUE(pages_.PrepareReply({.began = fiber::Now()}, inode_, KernelPages::Use::kStat));
  EXPECT_EQ(drops_, 1);
}

TEST_F(GrowingFile, AReadAndAnOpenFailRatherThanUseTheOldSize) {
  fiber::Baton write_ends;
  kernel_.told = [&write_ends, is_first = true](Ino, Stale) mutable {
    if (std::exchange(is_first, false)) write_ends.Wait();
  };
  inode_.size = 7;
  EXPECT_CODE(pages_.PrepareReply({.began = fiber::Now()}, inode_, KernelPages::Use::kBeforeRead),
              ErrorCode::kDeadlineExceeded);
  EXPECT_CODE(pages_.NoteOpen({.began = fiber::Now()}, inode_, /*reads=*/true),
              ErrorCode::kDeadlineExceeded);
  write_ends.Post();
  invalidator_.Stop();
}

// Without leases, the kernel reads a cached page without any request.
TEST_F(GrowingFile, AFailedOverwriteWaitsForASlowDropOfItsLastPage) {
  kernel_.told = [this](Ino, Stale) {
    fiber::SleepFor(std::chrono::milliseconds(50));
    ++drops_;
  };
  pages_.DropFailedWrite(inode_.ino, {1, 3});
  EXPECT_EQ(drops_, 1);
}

}  // namespace
}  // namespace metaring::fusefs::vfs
