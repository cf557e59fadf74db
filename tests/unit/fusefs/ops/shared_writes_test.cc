// SPDX-License-Identifier: Apache-2.0
//
// Two clients that change one file or name: merged ranges, appends, unknown outcomes, entry checks.
#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "fusefs/ops/append_ids.h"
#include "kvnode/client/passing_kv.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

// Gives the next transaction to a function, which decides what becomes of it.
class ScriptedKv : public client::PassingKv {
 public:
  using PassingKv::PassingKv;

  Result<client::TransactReply> Transact(const client::Transaction& transaction) override {
    if (const auto script = std::exchange(next, nullptr)) {
      if (const Status status = script(transaction); !status) return Fail(status.error());
    }
    return PassingKv::Transact(transaction);
  }

  std::function<Status(const client::Transaction&)> next;
};

// The parameter is the size of the file at the start: small content, or blocks.
class SharedWrites : public ::testing::TestWithParam<size_t> {
 protected:
  Result<Node> AppendBy(const Context& ctx, PendingAppend& append,
                        WriteBasis* basis = nullptr) const {
    WriteBackRequest changes;
    changes.basis = basis;
    changes.ref = file_.ref();
    changes.mtime = changes.ctime = appended_at_;
    return Append(ctx, changes, append);
  }
  void OtherAppends(Bytes data) {
    PendingAppend append{std::move(data)};
    EXPECT_OK(AppendBy(fs_.ctx(), append));
  }
  void Before(const std::function<void()>& other) {
    kv_.next = [other](const client::Transaction&) {
      other();
      return Status{};
    };
  }
  // An append of "mine" whose reply is lost. Its transaction is kept in `sent_`, not applied.
  PendingAppend Unanswered(WriteBasis* basis = nullptr) {
    kv_.next = [this](const client::Transaction& transaction) -> Status {
      sent_ = transaction;
      return Fail(ErrorCode::kUnknownOutcome, "no reply");
    };
    PendingAppend append{"mine"};
    EXPECT_CODE(AppendBy(mine_, append, basis), ErrorCode::kUnknownOutcome);
    return append;
  }
  bool Deliver() { return fs_.kv().Transact(sent_)->succeeded; }
  void TruncateTo(int64_t size) {
    SetAttrRequest truncate;
    truncate.ref = file_.ref();
    truncate.size = size;
    EXPECT_OK(SetAttr(fs_.ctx(), truncate));
  }
  Bytes Content() { return fs_.Read(*GetAttr(fs_.ctx(), file_.ref())); }

  TestVolume fs_;
  ScriptedKv kv_{fs_.kv()};
  Context mine_ = fs_.ctx().Over(kv_);
  const Bytes start_ = Bytes(GetParam(), '.');
  const Node file_ = fs_.Write(fs_.MakeFile("f"), 0, start_);
  client::Transaction sent_;
  std::optional<Time> appended_at_;
};

INSTANTIATE_TEST_SUITE_P(Sizes, SharedWrites, ::testing::Values(100, 4094, 65'534, 200'000));

TEST_P(SharedWrites, RangesOfOneBlockKeepWhatAnotherClientWroteBetweenThem) {
  WriteBackRequest write;
  write.ref = file_.ref();
  write.ranges = {{0, "aa", 2}, {0, "cc", 8}};
  Before([&] { fs_.Write(file_, 5, "bb"); });
  ASSERT_OK(WriteBack(mine_, write));
  EXPECT_EQ(Content(), "..aa.bb.cc" + start_.substr(10));
}

TEST_P(SharedWrites, AWriteDoesNotBringTruncatedBytesBack) {
  WriteBackRequest write;
  write.ref = file_.ref();
  write.ranges = {{0, "aa", 2}};
  write.size = 4;
  Before([&] { TruncateTo(0); });
  ASSERT_OK(WriteBack(mine_, write));
  EXPECT_EQ(Content(), Bytes(2, '\0') + "aa");
}

TEST_P(SharedWrites, AnAppendThatLosesARaceGoesToTheNewEnd) {
  PendingAppend append{"mine"};
  Before([&] { OtherAppends("theirs"); });
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(Content(), start_ + "theirsmine");
  Before([&] { TruncateTo(0); });
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(Content(), "mine");
}

TEST_P(SharedWrites, TheLargestAppendIsOneTransaction) {
  PendingAppend append{Bytes(kAppendBytesMax, 'x')};
  Before([&] { Before([] { ADD_FAILURE() << "a second transaction"; }); });
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_TRUE(Content() == start_ + append.data);
  append.data += 'x';
  EXPECT_CODE(AppendBy(mine_, append), ErrorCode::kInvalidArgument);
}

TEST_P(SharedWrites, AnUnansweredAppendThatWasAppliedIsNotRepeated) {
  PendingAppend append = Unanswered();
  ASSERT_TRUE(Deliver());
  OtherAppends("theirs");
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(Content(), start_ + "minetheirs");
}

TEST_P(SharedWrites, AnUnansweredAppendThatLostIsRepeated) {
  PendingAppend append = Unanswered();
  OtherAppends("theirs");
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_FALSE(Deliver());
  EXPECT_EQ(Content(), start_ + "theirsmine");
}

TEST_P(SharedWrites, AnUnansweredAppendThatOvertakesItsRetryCountsOnce) {
  PendingAppend append = Unanswered();
  Before([&] { EXPECT_TRUE(Deliver()); });
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(Content(), start_ + "mine");
}

TEST_P(SharedWrites, AnUnansweredAppendCannotArriveAfterItsRetry) {
  PendingAppend append = Unanswered();
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_FALSE(Deliver());
  EXPECT_EQ(Content(), start_ + "mine");
}

TEST_P(SharedWrites, AnUnansweredAppendThatWasTruncatedAwayDoesNotReturn) {
  PendingAppend append = Unanswered();
  ASSERT_TRUE(Deliver());
  TruncateTo(0);
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(Content(), "");
}

TEST_P(SharedWrites, EqualBytesOfAnotherMountAreNotTakenForAnUnansweredAppend) {
  AppendIds ids(1);
  mine_.append_ids = &ids;
  PendingAppend append = Unanswered();
  OtherAppends("mine");
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_FALSE(Deliver());
  EXPECT_EQ(Content(), start_ + "minemine");
}

TEST_P(SharedWrites, AConfirmedAppendLeavesTheTimesOfALaterWrite) {
  AppendIds ids(1);
  mine_.append_ids = &ids;
  appended_at_ = fs_.Tick();
  PendingAppend append = Unanswered();
  ASSERT_TRUE(Deliver());
  const Time later = fs_.Tick();
  fs_.Write(file_, 0, "theirs");
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(GetAttr(fs_.ctx(), file_.ref())->inode.mtime, later);
}

TEST_P(SharedWrites, AnUnansweredAppendThatWasReplacedIsNotRepeated) {
  AppendIds ids(1);
  mine_.append_ids = &ids;
  PendingAppend append = Unanswered();
  ASSERT_TRUE(Deliver());
  TruncateTo(std::ssize(start_));
  for (int i = 0; i < 300; ++i) {  // more than a node keeps outcomes for one client id
    PendingAppend later{"x"};
    ASSERT_OK(AppendBy(mine_, later));
  }
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(Content(), start_ + Bytes(300, 'x'));
}

TEST_P(SharedWrites, AnAppendWhoseOutcomeWasForgottenIsFoundByItsBytes) {
  AppendIds ids(1);
  mine_.append_ids = &ids;
  PendingAppend append = Unanswered();
  sent_.request_id.reset();
  ASSERT_TRUE(Deliver());
  fs_.clock().Advance(2 * kAppendOutcomeKeptNanos);
  ASSERT_OK(AppendBy(mine_, append));
  EXPECT_EQ(Content(), start_ + "mine");
}

TEST_P(SharedWrites, AFlushThatCommitsDuringItsRetryIsNotAnotherClientsChange) {
  WriteBasis basis{.stored = ContentStamp::Of(file_.inode), .is_required = true};
  WriteBackRequest request;
  request.ref = file_.ref();
  request.basis = &basis;
  request.ranges.push_back({0, "m", 0});
  kv_.next = [this](const client::Transaction& transaction) -> Status {
    sent_ = transaction;
    return Fail(ErrorCode::kUnknownOutcome, "no reply");
  };
  fs_.Tick();
  EXPECT_CODE(WriteBack(mine_, request), ErrorCode::kUnknownOutcome);
  fs_.Tick();
  Before([this] { EXPECT_TRUE(Deliver()); });
  EXPECT_OK(WriteBack(mine_, request));
}

TEST_P(SharedWrites, AForgottenFlushIsRecognisedOnlyWhileTheFileIsAsItLeftIt) {
  AppendIds ids(1);
  mine_.append_ids = &ids;
  WriteBasis basis{.is_append = true};
  PendingAppend stored = Unanswered(&basis);
  sent_.request_id.reset();
  ASSERT_TRUE(Deliver());
  fs_.clock().Advance(2 * kAppendOutcomeKeptNanos);
  ASSERT_OK(AppendBy(mine_, stored, &basis));
  EXPECT_EQ(Content(), start_ + "mine");

  PendingAppend missing = Unanswered(&basis);
  fs_.clock().Advance(2 * kAppendOutcomeKeptNanos);
  OtherAppends("mine");
  EXPECT_CODE(AppendBy(mine_, missing, &basis), ErrorCode::kIo);
  EXPECT_TRUE(basis.was_rejected);
  EXPECT_EQ(missing.data, "mine");
}

TEST_P(SharedWrites, AnEntryCheckSeesTheObjectThatWouldBeRemoved) {
  Ino replacement;
  UnlinkRequest unlink{kRootIno, "f", IfLast::kErase, std::nullopt};
  unlink.check = [&](Ino, const Node& object, bool) -> Status {
    if (object.inode.ino == replacement) return Fail(ErrorCode::kNotPermitted, "not yours");
    return {};
  };
  Before([&] {
    replacement = fs_.MakeFile("g").inode.ino;
    EXPECT_OK(Rename(fs_.ctx(), MoveOf({kRootIno, "g"}, {kRootIno, "f"})));
  });
  EXPECT_CODE(Unlink(mine_, unlink), ErrorCode::kNotPermitted);
  EXPECT_OK(Lookup(fs_.ctx(), kRootIno, "f"));
}

}  // namespace
}  // namespace metaring::fusefs
