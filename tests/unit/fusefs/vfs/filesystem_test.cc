// SPDX-License-Identifier: Apache-2.0
//
// The core of a mount of an embedded volume, driven as the kernel drives it.
#include "fusefs/vfs/filesystem.h"

#include <fcntl.h>
#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "fusefs/mount/kernel/thread_scheduler.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"
#include "tests/unit/fusefs/vfs/test_kernel.h"

namespace metaring::fusefs::vfs {
namespace {

class HookedKv : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  Result<std::optional<client::Record>> Get(ByteView key) override {
    auto record = PassingKv::Get(key);
    if (after_get) std::exchange(after_get, nullptr)();
    return record;
  }
  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    if (is_broken) return Fail(failure, "the disk is broken");
    for (const client::Op& op : transaction.then_ops) {
      if (refuses_bad_content && op.value == "bad") return Fail(failure, "bad content");
    }
    return PassingKv::Transact(transaction);
  }

  std::function<void()> after_get;  // runs once, when a read has its answer
  std::atomic<bool> is_broken{false};
  std::atomic<bool> refuses_bad_content{false};
  std::atomic<ErrorCode> failure{ErrorCode::kIo};
};

class CoreTest : public testing::Test, private Rescue {
 protected:
  explicit CoreTest(Options options = {})
      : core_({kv_, volume_.volume(), volume_.clock()}, std::move(options),
              {kernel_, scheduler_, *this}) {}

  // Creates the file, writes to it and leaves it open.
  Access Written(const Place& name, ByteView data) {
    const CreateReply made = core_.handles().Create({}, name, 0644, O_WRONLY).value();
    const Access access{made.entry.attributes.inode.ino, made.file.handle};
    EXPECT_OK(core_.content().Write({}, access, 0, data));
    return access;
  }
  Status Fsync(const Access& file) { return core_.handles().Fsync({}, file.ino, file.handle); }

  TestVolume volume_;
  HookedKv kv_{volume_.kv()};
  TestKernel kernel_;
  mount::ThreadScheduler scheduler_;
  std::map<std::string, Bytes> rescued_;  // by path
  bool is_rescue_full_ = false;
  Filesystem core_;

 private:
  Result<std::string> Save(std::span<const RescuedFile> files, const std::string&) override {
    if (is_rescue_full_) return Fail(ErrorCode::kNoSpace, "full");
    for (const RescuedFile& file : files) {
      rescued_[file.path] = file.ranges.empty() ? "" : file.ranges[0].data;
    }
    return "memory";
  }
};

TEST_F(CoreTest, AnUnsavedLossAfterTheLastCloseFailsTheUnmount) {
  const Access file = Written({kRootIno, "f"}, "data");
  kv_.is_broken = true;
  core_.handles().Release(file.ino, file.handle);
  kv_.failure = ErrorCode::kStale;
  is_rescue_full_ = true;
  ASSERT_OK(core_.Sync({}));
  ASSERT_EQ(core_.statistics().rescued.unsaved, 1U);
  kv_.is_broken = false;
  EXPECT_CODE(core_.Store({}), ErrorCode::kIo);
}

TEST_F(CoreTest, AnUnnamedFileThatHasLostChangesGetsNoName) {
  const CreateReply made = core_.handles().CreateUnnamed({}, kRootIno, 0644, O_WRONLY).value();
  const Access file{made.entry.attributes.inode.ino, made.file.handle};
  ASSERT_OK(core_.content().Write({}, file, 0, "data"));
  kv_.failure = ErrorCode::kStale;
  kv_.is_broken = true;
  ASSERT_FALSE(core_.names().Link({}, file.ino, {kRootIno, "f"}));
  kv_.is_broken = false;
  EXPECT_CODE(core_.names().Link({}, file.ino, {kRootIno, "f"}), ErrorCode::kIo);
}

// A flush ends between the read of a record and the overlay of pending changes. The parameter: the
// writer also closes the file, so that nothing of it stays in memory.
class OvertakenRead : public CoreTest, public testing::WithParamInterface<bool> {
 protected:
  void SetUp() override {
    kv_.after_get = [this] {
      ASSERT_EQ(Lookup(volume_.ctx(), kRootIno, "f")->inode.size, 0);
      ASSERT_OK(core_.handles().Flush(file_.ino, file_.handle, 0));
      if (GetParam()) core_.handles().Release(file_.ino, file_.handle);
    };
  }
  void TearDown() override { EXPECT_FALSE(kv_.after_get); }

  const Access file_ = Written({kRootIno, "f"}, "line");
};
INSTANTIATE_TEST_SUITE_P(Closing, OvertakenRead, ::testing::Bool());

TEST_P(OvertakenRead, AttributesHaveTheFlushedSize) {
  EXPECT_EQ(core_.metadata().Get({}, file_.ino, std::nullopt).value().inode.size, 4);
}

TEST_P(OvertakenRead, AnEntryHasTheFlushedSize) {
  EXPECT_EQ(core_.names().Lookup({}, kRootIno, "f").value().attributes.inode.size, 4);
}

// "d/lost" is stored, and has then lost a write while it is open. "kept" is stored and open.
class WritebackLoss : public CoreTest {
 protected:
  WritebackLoss() : CoreTest({.writeback = writeback::BufferOptions{}}) {}

  void SetUp() override {
    ASSERT_OK(core_.Open());
    core_.Start();
    directory_ = MakeDirectory(kRootIno, "d");
    lost_ = Written({directory_, "lost"}, "old");
    kept_ = Written({kRootIno, "kept"}, "kept");
    ASSERT_OK(core_.Sync(std::chrono::seconds(10)));
    kv_.is_broken = true;
    ASSERT_OK(core_.content().Write({}, lost_, 0, "new"));
    AwaitLossAndRepair();
  }
  Ino MakeDirectory(Ino parent, const std::string& name) {
    const auto made = core_.names().Make({}, {parent, name, S_IFDIR | 0755, 0, "", {}});
    return made.value().attributes.inode.ino;
  }
  void AwaitLossAndRepair() {
    EXPECT_OK(core_.Sync(std::chrono::seconds(10)));
    kv_.is_broken = false;
  }
  void TearDown() override {
    if (!has_ended_) static_cast<void>(End());
  }
  Status End() {
    has_ended_ = true;
    core_.StopNotifying();
    return core_.Store(std::chrono::minutes(1));
  }

  Ino directory_;
  Access lost_;
  Access kept_;
  bool has_ended_ = false;
};

TEST_F(WritebackLoss, IsRescuedUnderItsPath) {
  EXPECT_EQ(rescued_, (std::map<std::string, Bytes>{{"d/lost", "new"}}));
}

TEST_F(WritebackLoss, FencesTheOpenHandlesOfItsFileOnly) {
  EXPECT_OK(core_.content().Write({}, kept_, 0, "more"));
  EXPECT_OK(Fsync(kept_));
  EXPECT_CODE(core_.content().Write({}, lost_, 0, "more"), ErrorCode::kIo);
  for (int i = 0; i < 2; ++i) EXPECT_CODE(Fsync(lost_), ErrorCode::kIo);
  EXPECT_CODE(core_.handles().Open({}, lost_.ino, O_RDWR), ErrorCode::kStale);
  EXPECT_NE(core_.names().Lookup({}, directory_, "lost").value().node_id, lost_.ino.value());
  const Access again{lost_.ino, core_.handles().Open({}, lost_.ino, O_RDWR).value().handle};
  EXPECT_EQ(core_.content().Read({}, again, 0, 10).value(), "old");
  EXPECT_OK(core_.content().Write({}, again, 0, "more"));
  EXPECT_OK(Fsync(again));
}

// The kernel may send a request for the old inode after the reply that replaces it.
TEST_F(WritebackLoss, NeverGivesTheOldInodeAnotherSize) {
  const Request old_inode{.node_id = lost_.ino.value()};
  const Request new_inode{.node_id = core_.names().Lookup({}, directory_, "lost").value().node_id};
  EXPECT_EQ(core_.aliases().InoOf(new_inode.node_id), lost_.ino);
  EXPECT_CODE(core_.metadata().Get(old_inode, lost_.ino, std::nullopt), ErrorCode::kStale);
  EXPECT_CODE(core_.handles().Open(old_inode, lost_.ino, O_RDWR), ErrorCode::kStale);
  EXPECT_OK(core_.metadata().Get(new_inode, lost_.ino, std::nullopt));

  core_.handles().Release(lost_.ino, lost_.handle);
  EXPECT_CODE(core_.handles().Open(old_inode, lost_.ino, O_RDWR), ErrorCode::kStale);
  core_.names().Forget(lost_.ino, UINT64_MAX);
  EXPECT_NE(core_.aliases().InoOf(new_inode.node_id), lost_.ino);
  EXPECT_EQ(core_.names().Lookup({}, directory_, "lost").value().node_id, lost_.ino.value());
}

TEST_F(WritebackLoss, FailsOneLinkOfTheFileAndOneFsyncOfEachAncestor) {
  core_.handles().Release(lost_.ino, lost_.handle);
  EXPECT_CODE(core_.names().Link({}, lost_.ino, {kRootIno, "published"}), ErrorCode::kIo);
  EXPECT_OK(core_.names().Link({}, lost_.ino, {kRootIno, "published"}));
  for (const Ino ancestor : {directory_, kRootIno}) {
    EXPECT_CODE(core_.names().SyncDirectory(ancestor), ErrorCode::kIo);
    EXPECT_OK(core_.names().SyncDirectory(ancestor));
  }
  EXPECT_OK(End());
}

// The mount and the kernel repeat a rename that fails with ESTALE.
TEST_F(WritebackLoss, FailsTheRenameEvenIfAnotherFileWasStale) {
  core_.handles().Release(lost_.ino, lost_.handle);
  SavedCore later;
  later.root = kRootIno;
  later.losses = core_.succession().Save().losses;
  later.losses.last_loss.code = ErrorCode::kStale;
  core_.succession().Restore(std::move(later));
  EXPECT_CODE(core_.removals().Rename({}, {directory_, "lost"}, {directory_, "good"}, {}),
              ErrorCode::kIo);
}

TEST_F(WritebackLoss, ReachesAncestorsThroughInodesThatTheKernelHasForgotten) {
  const Ino top = MakeDirectory(kRootIno, "a");
  const Ino below = MakeDirectory(top, "b");
  const Access file = Written({below, "f"}, "old");
  ASSERT_OK(Fsync(file));
  kv_.is_broken = true;
  ASSERT_OK(core_.content().Write({}, file, 0, "new"));
  core_.handles().Release(file.ino, file.handle);
  for (const Ino ino : {file.ino, below}) core_.names().Forget(ino, UINT64_MAX);
  AwaitLossAndRepair();
  EXPECT_CODE(core_.names().SyncDirectory(top), ErrorCode::kIo);
  EXPECT_EQ(rescued_["a/b/f"], "new");
}

TEST_F(WritebackLoss, ReachesTheDirectoryOfEachLink) {
  std::vector<Ino> directories;
  for (const char* const name : {"1", "2", "3", "4", "5", "6"}) {
    directories.push_back(MakeDirectory(kRootIno, name));
    ASSERT_OK(core_.names().Link({}, kept_.ino, {directories.back(), "link"}));
  }
  ASSERT_OK(Fsync(kept_));
  kv_.is_broken = true;
  ASSERT_OK(core_.content().Write({}, kept_, 0, "new"));
  AwaitLossAndRepair();
  for (const Ino each : directories) EXPECT_CODE(core_.names().SyncDirectory(each), ErrorCode::kIo);
}

TEST_F(WritebackLoss, FailsTheDirectoryMoveThatWaitsForIt) {
  const Ino top = volume_.MakeDirectory("a").inode.ino;
  const Ino below = volume_.MakeDirectory("b", top).inode.ino;
  const Ino moved = volume_.MakeDirectory("c", below).inode.ino;
  const Ino inner = volume_.MakeDirectory("d", moved).inode.ino;
  ASSERT_OK(core_.names().Lookup({}, below, "c"));
  ASSERT_OK(core_.names().Lookup({}, moved, "d"));
  const Access file = Written({inner, "f"}, "old");
  ASSERT_OK(Fsync(file));
  kv_.refuses_bad_content = true;
  ASSERT_OK(core_.content().Write({}, file, 0, "bad"));
  EXPECT_CODE(core_.removals().Rename({}, {below, "c"}, {top, "c"}, {}), ErrorCode::kIo);
}

TEST_F(WritebackLoss, FailsTheUnmountUnlessTheRootHasReportedIt) {
  EXPECT_CODE(End(), ErrorCode::kIo);
}

}  // namespace
}  // namespace metaring::fusefs::vfs
