// SPDX-License-Identifier: Apache-2.0
//
// The core of a mount of a cluster volume, whose buffered writes meet the end of their lease. The
// core is not started, so everything happens on the test's thread.
#include <fcntl.h>
#include <gtest/gtest.h>

#include <memory>
#include <tuple>
#include <utility>

#include "fusefs/mount/kernel/thread_scheduler.h"
#include "fusefs/vfs/filesystem.h"
#include "kvnode/fiber/now.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"
#include "tests/unit/fusefs/vfs/test_kernel.h"
#include "tests/unit/fusefs/vfs/test_lease_kv.h"

namespace metaring::fusefs::vfs {
namespace {

class LeasedMount : public testing::Test, private Rescue {
 protected:
  // Creates the file with "old " stored, and "new" buffered behind it under the write lease.
  Access WithBufferedWrite(int flags) {
    const CreateReply made = core_.handles().Create({}, {kRootIno, "f"}, 0644, flags).value();
    Access file{made.entry.attributes.inode.ino, made.file.handle, flags};
    EXPECT_OK(core_.content().Write({}, file, 0, "old "));
    EXPECT_OK(Fsync(file));
    volume_.clock().Advance(1);
    EXPECT_OK(core_.content().Write({}, file, 4, "new"));
    EXPECT_EQ(volume_.Read(StoredFile()), "old ");
    return file;
  }
  Status Fsync(const Access& file) { return core_.handles().Fsync({}, file.ino, file.handle); }
  Node StoredFile() { return Lookup(volume_.ctx(), kRootIno, "f").value(); }

  TestVolume volume_;
  TestLeaseKv* session_ = nullptr;  // belongs to `core_`
  TestKernel kernel_;
  mount::ThreadScheduler scheduler_;
  Filesystem core_{{volume_.kv(), volume_.volume(), volume_.clock(), OpenSession()},
                   {.atime = false, .shared = true},
                   {kernel_, scheduler_, *this}};

 private:
  std::unique_ptr<LeasedKv> OpenSession() {
    const auto open = [this](const auto& /*options*/) -> Result<std::unique_ptr<client::LeaseKv>> {
      auto session = std::make_unique<TestLeaseKv>(volume_.kv(), volume_.clock());
      session_ = session.get();
      return session;
    };
    return LeasedKv::Open(open, {}, volume_.clock()).value();
  }
  Result<std::string> Save(std::span<const RescuedFile> /*files*/,
                           const std::string& reason) override {
    ADD_FAILURE() << "changes are lost: " << reason;
    return "nowhere";
  }
};

// The first attempt uses a cached record, so the flush makes a second one after any refusal.
TEST_F(LeasedMount, AnAppendIsStoredOnceIfOnlyItsFirstAttemptIsFenced) {
  const Access file = WithBufferedWrite(O_WRONLY | O_APPEND);
  session_->SetFault([](const TestLeaseKv::Send&) { return Fail(ErrorCode::kStale, "fenced"); });
  EXPECT_OK(Fsync(file));
  EXPECT_FALSE(session_->has_fault());
  EXPECT_EQ(volume_.Read(StoredFile()), "old new");
  EXPECT_EQ(core_.statistics().late_flushes, 0U);
}

// The times of the pending write replace the stored ones, and the size stays the same.
TEST_F(LeasedMount, AWriteThatIsPendingWithoutALeaseDoesNotHideAnotherClientsWrite) {
  const Access writer = WithBufferedWrite(O_WRONLY);
  const auto is_full = [](const TestLeaseKv::Send&) { return Fail(ErrorCode::kNoSpace, "full"); };
  session_->SetFault(is_full, /*times=*/kAttemptsMax);
  EXPECT_CODE(Fsync(writer), ErrorCode::kNoSpace);
  core_.handles().Release(writer.ino, writer.handle);
  // Whether the kernel keeps its pages, and what it would read without them.
  const auto reopen = [&] {
    // The core subtracts a request's real age from this clock, so a step must exceed any delay.
    volume_.clock().Advance(TestLeaseKv::kTermNanos / 8);
    const Request request{.began = fiber::Now()};
    const OpenReply opened = core_.handles().Open(request, writer.ino, O_RDONLY).value();
    Bytes content = core_.content().Read(request, {writer.ino, opened.handle}, 0, 4096).value();
    core_.handles().Release(writer.ino, opened.handle);
    return std::pair(opened.keeps_pages, std::move(content));
  };
  reopen();
  EXPECT_EQ(reopen(), std::pair(true, Bytes("old new")));
  volume_.clock().Advance(TestLeaseKv::kTermNanos);
  volume_.Write(StoredFile(), 0, "OLD");
  EXPECT_EQ(reopen(), std::pair(false, Bytes("OLD new")));
}

TEST_F(LeasedMount, PendingWritesOfAFileThatItRemovedAndClosedAreNoLoss) {
  const Access file = WithBufferedWrite(O_WRONLY);
  const auto is_full = [](const TestLeaseKv::Send&) { return Fail(ErrorCode::kNoSpace, "full"); };
  session_->SetFault(is_full, /*times=*/kAttemptsMax);
  EXPECT_CODE(Fsync(file), ErrorCode::kNoSpace);
  ASSERT_OK(core_.removals().Unlink({}, {kRootIno, "f"}));
  session_->RefuseAll(ErrorCode::kNoSpace);
  core_.handles().Release(file.ino, file.handle);
  core_.names().Forget(file.ino, 1);
  session_->RefuseAll(ErrorCode::kIo);
  EXPECT_OK(core_.Store({}));
}

// The parameters: whether the write is an append, and whether its first flush was applied.
class FlushInDoubt : public LeasedMount,
                     public testing::WithParamInterface<std::tuple<bool, bool>> {};
INSTANTIATE_TEST_SUITE_P(All, FlushInDoubt,
                         ::testing::Combine(::testing::Bool(), ::testing::Bool()));

// The client reports an unknown outcome, also if its last attempt was fenced.
TEST_P(FlushInDoubt, IsStoredOnceWithoutAnErrorIfItsLeaseWasLost) {
  const Access file = WithBufferedWrite(std::get<0>(GetParam()) ? O_WRONLY | O_APPEND : O_WRONLY);
  session_->SetFault([this](const TestLeaseKv::Send& send) {
    if (std::get<1>(GetParam())) {
      EXPECT_TRUE(send().value().succeeded);
    }
    session_->LoseLeases();
    return Fail(ErrorCode::kUnknownOutcome, "no reply");
  });
  EXPECT_OK(Fsync(file));
  EXPECT_EQ(volume_.Read(StoredFile()), "old new");
  EXPECT_EQ(core_.statistics().late_flushes, 1U);
}

}  // namespace
}  // namespace metaring::fusefs::vfs
