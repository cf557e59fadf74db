// SPDX-License-Identifier: Apache-2.0
//
// Lookups by a rename that meets a directory which another client has moved to another parent.
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <latch>
#include <thread>

#include "fusefs/mount/kernel/thread_scheduler.h"
#include "fusefs/ops/stored.h"
#include "fusefs/vfs/filesystem.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"
#include "tests/unit/fusefs/vfs/test_kernel.h"

namespace metaring::fusefs::vfs {
namespace {

class MovedDirectory : public testing::Test, private Rescue {
 protected:
  static constexpr Request kRenamer{.thread = 7};

  void SetUp() override {
    kernel_.is_renaming = true;
    // As in the kernel, the drop waits for the old parent's lock, and its thread then wakes late.
    kernel_.entry_dropped = [this](const Place&) {
      parent_unlocked_.wait();
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
      is_dropped_ = true;
    };
    ASSERT_OK(core_.Open());
    core_.Start();
    ASSERT_OK(core_.names().Lookup({}, kRootIno, "old"));
    ASSERT_OK(core_.names().Lookup({}, kRootIno, "new"));
    ASSERT_OK(core_.names().Lookup({}, old_, "d"));
    ASSERT_OK(Rename(volume_.ctx(), MoveOf({old_, "d"}, {new_, "d"})));
  }
  void TearDown() override {
    core_.StopNotifying();
    EXPECT_OK(core_.Store(std::chrono::minutes(1)));
    core_.Leave();
  }

  TestVolume volume_;
  const Ino old_ = volume_.MakeDirectory("old").inode.ino;
  const Ino new_ = volume_.MakeDirectory("new").inode.ino;
  const Ino moved_ = volume_.MakeDirectory("d", old_).inode.ino;
  std::latch parent_unlocked_{1};
  std::atomic<bool> is_dropped_{false};
  TestKernel kernel_;
  mount::ThreadScheduler scheduler_;
  Filesystem core_{{volume_.kv(), volume_.volume(), volume_.clock()},
                   {.atime = false, .shared = true},
                   {kernel_, scheduler_, *this}};

 private:
  Result<std::string> Save(std::span<const RescuedFile> /*files*/,
                           const std::string& reason) override {
    ADD_FAILURE() << "changes are lost: " << reason;
    return "nowhere";
  }
};

TEST_F(MovedDirectory, TheRetryOfARenameWaitsUntilTheOldEntryIsDropped) {
  const Result<EntryReply> found = core_.names().Lookup(kRenamer, new_, "d");
  parent_unlocked_.count_down();
  ASSERT_OK(found);
  EXPECT_EQ(found->attributes.inode.ino, moved_);
  EXPECT_OK(core_.names().Lookup(kRenamer, kRootIno, "new"));
  EXPECT_TRUE(is_dropped_);
}

// A lookup that waited would use up the one wait, and hold the lock that the drop needs meanwhile.
TEST_F(MovedDirectory, LookupsInTheDirectoriesThatARenameLocksDoNotWait) {
  EXPECT_OK(core_.names().Lookup(kRenamer, new_, "d"));
  EXPECT_CODE(core_.names().Lookup(kRenamer, old_, "target"), ErrorCode::kNotFound);
  EXPECT_OK(core_.names().Lookup(kRenamer, new_, "d"));
  parent_unlocked_.count_down();
  EXPECT_OK(core_.names().Lookup(kRenamer, kRootIno, "new"));
  EXPECT_TRUE(is_dropped_);
}

// The lookup reads the entry, and then the record of a directory that has meanwhile moved on.
TEST_F(MovedDirectory, TheLockedDirectoriesAreThoseThatTheRenameLooksIn) {
  const Ino third = volume_.MakeDirectory("third").inode.ino;
  const Bytes key = EntryKey(volume_.ctx(), new_, "d");
  const Bytes entry = volume_.kv().Get(key).value().value().value;
  ASSERT_OK(Rename(volume_.ctx(), MoveOf({new_, "d"}, {third, "d"})));
  ASSERT_OK(volume_.kv().Put(key, entry));
  EXPECT_OK(core_.names().Lookup(kRenamer, new_, "d"));
  EXPECT_OK(volume_.kv().Delete(key));
  EXPECT_CODE(core_.names().Lookup(kRenamer, new_, "target"), ErrorCode::kNotFound);
  parent_unlocked_.count_down();
  EXPECT_OK(core_.names().Lookup(kRenamer, kRootIno, "new"));
  EXPECT_TRUE(is_dropped_);
}

TEST_F(MovedDirectory, TheOldEntryIsDroppedIfItsParentIsGone) {
  ASSERT_OK(Rename(volume_.ctx(), MoveOf({kRootIno, "new"}, {kRootIno, "old"})));
  parent_unlocked_.count_down();
  EXPECT_OK(core_.names().Lookup(kRenamer, new_, "d"));
  EXPECT_OK(core_.names().Lookup(kRenamer, kRootIno, "old"));
  EXPECT_TRUE(is_dropped_);
}

TEST_F(MovedDirectory, TheOldEntryIsDroppedIfItsSuccessorIsKnownUnderAnotherName) {
  volume_.MakeDirectory("next");
  ASSERT_OK(core_.names().Lookup({}, kRootIno, "next"));
  ASSERT_OK(Rename(volume_.ctx(), MoveOf({kRootIno, "next"}, {old_, "d"})));
  parent_unlocked_.count_down();
  EXPECT_OK(core_.names().Lookup(kRenamer, new_, "d"));
  EXPECT_OK(core_.names().Lookup(kRenamer, kRootIno, "new"));
  EXPECT_TRUE(is_dropped_);
}

}  // namespace
}  // namespace metaring::fusefs::vfs
