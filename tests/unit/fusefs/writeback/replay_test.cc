// SPDX-License-Identifier: Apache-2.0
//
// A buffer loses its leases, another client changes the volume, and the batches are replayed. The
// fixture checks the volume after each test, which includes all counters.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "fusefs/check/quota_admin.h"
#include "fusefs/meta/keys.h"
#include "kvnode/base/random.h"
#include "tests/unit/fusefs/writeback/buffer_fixture.h"

namespace metaring::fusefs::writeback {
namespace {

class WritebackReplay : public BufferFixture {
 protected:
  // The volume has the stored file "a/old".
  void SetUp() override {
    Start();
    old_ = fs().Write(fs().MakeFile("old", a()), 0, "old");
    Restart();
    fs().Tick();
  }

  // Ends the leases, and returns the other client's view.
  const Context& Expire() {
    test().BreakAll();
    fs().Tick();
    return test().stored();
  }
  // Returns the number of transactions that are lost.
  uint64_t Replay() {
    test().BreakAll();
    EXPECT_OK(buffer().AwaitDurable());
    const BufferStats stats = buffer().stats();
    EXPECT_GT(stats.replayed + stats.failures, 0U);
    return stats.lost;
  }

  static Result<Node> Create(const Context& ctx, const Place& place, uint32_t type = S_IFREG) {
    return Make(ctx, {place.parent, place.name, type | 0755, 0, "", {}});
  }
  Bytes Content(Ino parent, const std::string& name) {
    const auto node = Lookup(test().stored(), parent, name);
    return node ? ReadAll(test().stored(), *node).value() : "(missing)";
  }
  Inode StoredDirectory(Ino ino) { return GetAttr(test().stored(), {ino, {}, true})->inode; }
  ListedQuota QuotaOf(Ino ino) { return ListQuotas(test().stored(), ino)->front(); }

  Node old_;
};

TEST_F(WritebackReplay, WithoutAConflictAllBatchesAreStored) {
  TestBufferOptions options;
  options.buffer.batch_ops_max = 12;
  Restart(options);
  fs().MakeFile("first", a());
  test().BreakAll();
  const Ino fresh = fs().MakeDirectory("new", a()).inode.ino;
  fs().Write(fs().MakeFile("f", fresh), 0, Bytes(100'000, 'x'));
  ASSERT_OK(Unlink(fs().ctx(), {a(), "old", IfLast::kErase, {}}));
  fs().MakeFile("elsewhere", b());
  EXPECT_EQ(Replay(), 0U);
  EXPECT_TRUE(test().losses().empty());
  EXPECT_EQ(Content(fresh, "f"), Bytes(100'000, 'x'));
  EXPECT_EQ(StoredDirectory(a()).size, 2);
  EXPECT_EQ(StoredDirectory(a()).nlink, 3U);
  EXPECT_TRUE(test().StoredOnlyPrefixes());
}

TEST_F(WritebackReplay, AWriteSurvivesAConflictOnAFileThatWasOnlyRead) {
  fs().Write(fs().MakeFile("read", a()), 0, "read");
  ASSERT_OK(buffer().AwaitDurable());
  const Node other = Lookup(fs().ctx(), a(), "read").value();
  BufferedKv background(buffer(), Role::kBackground);
  const std::vector<Accessed> reads{{old_.ref(), fs().Tick(), /*strict=*/true},
                                    {other.ref(), fs().Tick(), /*strict=*/true}};
  ASSERT_OK(StoreAtimes(fs().ctx().Over(background), reads));
  fs().Write(old_, 0, "new");
  ASSERT_OK(Unlink(Expire(), {a(), "read", IfLast::kErase, {}}));
  Replay();
  EXPECT_EQ(Content(a(), "old"), "new");
}

TEST_F(WritebackReplay, ALinkAcrossNewQuotasCountsInBoth) {
  ASSERT_OK(Link(fs().ctx(), {old_.ref(), b(), "link"}));
  for (const Ino each : {a(), b()}) ASSERT_OK(SetQuota(Expire(), each, {}, {}));
  EXPECT_EQ(Replay(), 0U);
  for (const Ino each : {a(), b()}) {
    EXPECT_EQ(QuotaOf(each).used, (Usage{2, 3}));
    EXPECT_FALSE(QuotaOf(each).record.is_incomplete);
  }
}

TEST_F(WritebackReplay, AFileThatOnceHadLinksLeavesItsQuota) {
  ASSERT_OK(Link(fs().ctx(), {old_.ref(), a(), "link"}));
  ASSERT_OK(Unlink(fs().ctx(), {a(), old_.place.name, IfLast::kErase, {}}));
  Restart();
  ASSERT_OK(Rename(fs().ctx(), MoveOf({a(), "link"}, {b(), "out"})));
  ASSERT_OK(SetQuota(Expire(), a(), {}, {}));
  EXPECT_EQ(Replay(), 0U);
  EXPECT_EQ(QuotaOf(a()).used, (Usage{1, 0}));
}

TEST_F(WritebackReplay, ADirectoryMoveIsStoredBeforeAQuotaCanComeBetween) {
  const Ino moved = fs().MakeDirectory("moved", a()).inode.ino;
  fs().Write(fs().MakeFile("f", moved), 0, "12345");
  Restart();
  ASSERT_OK(Rename(fs().ctx(), MoveOf({a(), "moved"}, {kRootIno, "out"})));
  ASSERT_OK(SetQuota(Expire(), a(), {}, {}));
  EXPECT_TRUE(IsStored(kRootIno, "out"));
  EXPECT_EQ(QuotaOf(a()).used, (Usage{2, 3}));
}

TEST_F(WritebackReplay, AFullBatchIsCountedInManyNewQuotas) {
  std::vector<Ino> directories(100);
  for (size_t i = 0; i < directories.size(); ++i) {
    directories[i] = fs().MakeDirectory(std::to_string(i), a()).inode.ino;
  }
  TestBufferOptions options;
  options.buffer.batch_ops_max = SIZE_MAX;
  Restart(options);
  for (const Ino each : directories) fs().Write(fs().MakeFile("first", each), 0, "x");
  for (const Ino each : directories) ASSERT_OK(SetQuota(Expire(), each, {}, {}));
  for (size_t i = 0; i < state::kTransactionItemsMax; ++i) fs().MakeFile(std::to_string(i), b());
  EXPECT_EQ(Replay(), 0U);
  for (const Ino each : directories) EXPECT_EQ(QuotaOf(each).used, (Usage{2, 1}));
}

TEST_F(WritebackReplay, OtherNamesInTheDirectoryAreNoConflictAndAreCounted) {
  fs().MakeDirectory("ours", a());
  fs().Write(old_, 0, "new");
  ASSERT_OK(Create(Expire(), {a(), "their file"}));
  ASSERT_OK(Create(Expire(), {a(), "their directory"}, S_IFDIR));
  const Time their_time = StoredDirectory(a()).mtime;
  EXPECT_EQ(Replay(), 0U);
  EXPECT_EQ(StoredDirectory(a()).size, 4);
  EXPECT_EQ(StoredDirectory(a()).nlink, 4U);
  EXPECT_EQ(StoredDirectory(a()).mtime, their_time);
  EXPECT_TRUE(Has(a(), "their file"));
}

TEST_F(WritebackReplay, AChmodOrARenameOfTheDirectoryIsNoConflict) {
  fs().MakeFile("f", a());
  SetAttrRequest chmod;
  chmod.ref = {a(), {}, true};
  chmod.mode = 0700;
  ASSERT_OK(SetAttr(Expire(), chmod));
  ASSERT_OK(Rename(Expire(), MoveOf({kRootIno, "a"}, {b(), "moved"})));
  EXPECT_EQ(Replay(), 0U);
  EXPECT_TRUE(IsStored(a(), "f"));
  EXPECT_EQ(StoredDirectory(a()).mode, S_IFDIR | 0700U);
}

TEST_F(WritebackReplay, ANewAccessTimeIsNoConflict) {
  fs().Write(old_, 0, "new");
  const Accessed read{old_.ref(), fs().Tick(), /*strict=*/true};
  ASSERT_OK(StoreAtimes(Expire(), {&read, 1}));
  ASSERT_EQ(Lookup(test().stored(), a(), "old")->inode.atime, read.when);
  EXPECT_EQ(Replay(), 0U);
  EXPECT_EQ(Content(a(), "old"), "new");
}

TEST_F(WritebackReplay, MovingUsageCountersBetweenTwoWritesIsNoConflict) {
  const Ino fresh = fs().MakeDirectory("new", a()).inode.ino;
  const Node file = fs().Write(fs().MakeFile("f", fresh), 0, "one");
  ASSERT_OK(fs().ctx().usage.Settle(fs().ctx().kv));
  fs().Write(file, 3, "two");
  ASSERT_OK(Unlink(fs().ctx(), {fresh, "f", IfLast::kErase, {}}));
  ASSERT_OK(Rmdir(fs().ctx(), a(), "new"));
  EXPECT_EQ(Replay(), 0U);
  EXPECT_FALSE(IsStored(a(), "new"));
}

TEST_F(WritebackReplay, AnotherClientsUsageInOneDirectoryDoesNotUndoTheRmdirOfAnother) {
  fs().MakeFile("f", b());
  ASSERT_OK(fs().ctx().usage.Settle(fs().ctx().kv));
  ASSERT_OK(Unlink(fs().ctx(), {b(), "f", IfLast::kErase, {}}));
  ASSERT_OK(Rmdir(fs().ctx(), kRootIno, "b"));
  const Ino again = fs().MakeDirectory("b").inode.ino;
  fs().Write(fs().MakeFile("result", again), 0, "kept");
  ASSERT_OK(Create(Expire(), {a(), "theirs"}));
  EXPECT_EQ(Replay(), 0U);
  EXPECT_EQ(Content(again, "result"), "kept");
}

TEST_F(WritebackReplay, AConflictLosesTheFileAndWhatBuildsOnItAndNothingElse) {
  fs().MakeFile("before", a());
  fs().Write(old_, 0, "ours");
  ASSERT_OK(Rename(fs().ctx(), MoveOf({a(), "old"}, {b(), "moved"})));
  fs().MakeFile("old", a());
  fs().Write(fs().MakeFile("after", a()), 0, "kept");
  ASSERT_OK(WriteAt(Expire(), old_, 0, "theirs"));
  EXPECT_EQ(Replay(), 3U);
  EXPECT_EQ(fs().Read(*Lookup(fs().ctx(), a(), "old")), "theirs");
  EXPECT_FALSE(Has(b(), "moved"));
  EXPECT_TRUE(IsStored(a(), "before"));
  EXPECT_EQ(Content(a(), "after"), "kept");
  ASSERT_EQ(test().losses().size(), 1U);
  EXPECT_EQ(test().losses()[0].error.code, ErrorCode::kIo);
}

TEST_F(WritebackReplay, ALockFileWhoseRenameIsRejectedIsNotLeftBehind) {
  fs().Write(fs().MakeFile("old.lock", a()), 0, "ours");
  ASSERT_OK(Rename(fs().ctx(), MoveOf({a(), "old.lock"}, {a(), "old"})));
  fs().MakeFile("other", a());
  ASSERT_OK(WriteAt(Expire(), old_, 0, "theirs"));
  EXPECT_EQ(Replay(), 3U);
  EXPECT_FALSE(IsStored(a(), "old.lock"));
  EXPECT_TRUE(IsStored(a(), "other"));
}

TEST_F(WritebackReplay, ANameThatIsTakenLosesTheTreeBelowIt) {
  const Ino top = fs().MakeDirectory("name", a()).inode.ino;
  fs().MakeFile("f", fs().MakeDirectory("below", top).inode.ino);
  ASSERT_OK(Rename(fs().ctx(), MoveOf({a(), "old"}, {top, "old"})));
  ASSERT_OK(Create(Expire(), {a(), "name"}));
  EXPECT_EQ(Replay(), 4U);
  EXPECT_EQ(Content(a(), "old"), "old");
  EXPECT_EQ(fs().CountKeys(keys::PlaceOf(top)), 0U);
}

TEST_F(WritebackReplay, AnUnlinkSparesAFileThatAnotherClientHasWritten) {
  ASSERT_OK(Unlink(fs().ctx(), {a(), "old", IfLast::kErase, {}}));
  ASSERT_OK(WriteAt(Expire(), old_, 0, "theirs"));
  EXPECT_EQ(Replay(), 1U);
  EXPECT_EQ(Content(a(), "old"), "theirs");
}

TEST_F(WritebackReplay, AnRmdirSparesADirectoryWithAnotherClientsEntry) {
  ASSERT_OK(Unlink(fs().ctx(), {a(), "old", IfLast::kErase, {}}));
  ASSERT_OK(Rmdir(fs().ctx(), kRootIno, "a"));
  // A rename changes no usage counter, so only the entry itself can conflict.
  const Node theirs = Create(Expire(), {b(), "theirs"}).value();
  ASSERT_OK(Rename(Expire(), MoveOf(theirs.place, {a(), "theirs"})));
  EXPECT_EQ(Replay(), 1U);
  EXPECT_TRUE(IsStored(kRootIno, "a"));
  EXPECT_TRUE(IsStored(a(), "theirs"));
  EXPECT_FALSE(IsStored(a(), "old"));
}

TEST_F(WritebackReplay, AChangeBetweenThePlanAndItsCommitIsFound) {
  fs().Write(old_, 0, "ours");
  ASSERT_OK(Rmdir(fs().ctx(), kRootIno, "b"));
  fs().MakeFile("kept", a());
  int attempts = 0;
  test().SetFault([&](const Send& send) {
    if (++attempts == 1) Create(Expire(), {b(), "theirs"}).value();
    if (attempts == 2) WriteAt(Expire(), old_, 0, "theirs").value();
    return send();
  });
  EXPECT_EQ(Replay(), 2U);
  EXPECT_EQ(Content(a(), "old"), "theirs");
  EXPECT_TRUE(IsStored(kRootIno, "b"));
  EXPECT_TRUE(IsStored(a(), "kept"));
}

TEST_F(WritebackReplay, ABatchInDoubtIsReplayedOnlyAfterItsOutcomeIsKnown) {
  fs().MakeFile("f", a());
  int attempts = 0;
  test().SetFault([&](const Send& send) -> Reply {
    if (++attempts > 1) return send();
    test().BreakAll();
    return Fail(ErrorCode::kUnknownOutcome, "timed out");
  });
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_EQ(attempts, 3);  // the batch, the query for its outcome, and the replay
  EXPECT_EQ(Replay(), 0U);
  EXPECT_EQ(StoredDirectory(a()).size, 2);
}

TEST_F(WritebackReplay, AReplayWhoseReplyIsLostIsAppliedOnce) {
  fs().MakeFile("f", a());
  int attempts = 0;
  test().SetFault([&](const Send& send) -> Reply {
    Reply reply = send();
    return ++attempts == 1 ? Fail(ErrorCode::kUnknownOutcome, "timed out") : reply;
  });
  EXPECT_EQ(Replay(), 0U);
  EXPECT_EQ(StoredDirectory(a()).size, 2);
}

TEST_F(WritebackReplay, AGateThatRefusesLosesEverythingOnceAndStopsNothing) {
  const int64_t first_change_ns = fs().clock().MonotonicNanos();
  fs().MakeFile("f", fs().MakeDirectory("new", a()).inode.ino);
  fs().Tick();
  ASSERT_OK(Unlink(fs().ctx(), {a(), "old", IfLast::kErase, {}}));
  test().SetGate([&](int64_t since_ns) -> Result<Bytes> {
    EXPECT_EQ(since_ns, first_change_ns);
    return Fail(ErrorCode::kIo, "evicted");
  });
  EXPECT_EQ(Replay(), 3U);
  EXPECT_TRUE(Has(a(), "old"));
  EXPECT_FALSE(Has(a(), "new"));
  fs().MakeFile("later", a());
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_TRUE(IsStored(a(), "later"));
  ASSERT_EQ(test().losses().size(), 1U);
  EXPECT_EQ(test().losses()[0].error.message, "evicted");
}

TEST_F(WritebackReplay, AReplayCommitsOnlyWhileTheGatesKeyExists) {
  fs().MakeFile("f", a());
  int asked = 0;
  test().SetGate([&](int64_t) -> Result<Bytes> {
    if (++asked == 1) return keys::Session(SessionId{7});
    return Fail(ErrorCode::kIo, "the lock is lost");
  });
  EXPECT_EQ(Replay(), 1U);
  EXPECT_FALSE(IsStored(a(), "f"));
}

// One operation on few names, so that two clients meet often. Its result does not matter.
void ChangeAtRandom(const Context& ctx, Random& random, std::vector<Ino>& directories) {
  const auto any_place = [&] {
    return Place{directories[random.Below(directories.size())], std::to_string(random.Below(3))};
  };
  if (random.OneIn(8)) static_cast<void>(ctx.usage.Settle(ctx.kv));
  const Place place = any_place();
  const Place other = any_place();
  const Result<Node> node = Lookup(ctx, place.parent, place.name);
  const uint64_t choice = random.Below(8);
  if (!node) {
    const uint32_t type = choice < 3 ? S_IFDIR : S_IFREG;
    const auto made = Make(ctx, {place.parent, place.name, type | 0755, 0, "", {}});
    if (made && type == S_IFDIR) directories[2 + random.Below(3)] = made->inode.ino;
  } else if (choice < 2) {
    static_cast<void>(Rename(ctx, MoveOf(place, other)));
  } else if (choice == 2) {
    static_cast<void>(SetXattr(ctx, {node->ref(), "user.x", Bytes(random.Below(2000), 'x')}));
  } else if (node->inode.IsDirectory()) {
    static_cast<void>(Rmdir(ctx, place.parent, place.name));
  } else if (choice == 3) {
    static_cast<void>(Link(ctx, {node->ref(), other.parent, other.name}));
  } else if (choice == 4) {
    static_cast<void>(Unlink(ctx, {place.parent, place.name, IfLast::kErase, {}}));
  } else if (choice == 5) {
    SetAttrRequest truncate;
    truncate.ref = node->ref();
    truncate.size = random.OneIn(2) ? 0 : random.Below(9000);
    static_cast<void>(SetAttr(ctx, truncate));
  } else {
    const auto offset = static_cast<int64_t>(random.Below(random.OneIn(2) ? 100 : 140'000));
    static_cast<void>(WriteAt(ctx, *node, offset, "data"));
  }
}

TEST_F(WritebackReplay, RandomConflictsLeaveAConsistentVolume) {
  Random random(GTEST_FLAG_GET(random_seed));  // 0 without --gtest_random_seed
  std::vector<Ino> directories{a(), b(), a(), b(), a()};
  uint64_t buffered = 0;
  uint64_t lost = 0;
  for (int round = 0; round < 150 && !HasFailure(); ++round) {
    SCOPED_TRACE(round);
    for (int i = 0; i < 20; ++i) {
      fs().Tick();
      ChangeAtRandom(fs().ctx(), random, directories);
    }
    for (int i = 0; i < 4; ++i) ChangeAtRandom(Expire(), random, directories);
    ASSERT_OK(buffer().AwaitDurable());
    buffered += buffer().stats().buffered;
    lost += buffer().stats().lost;
    Restart();
    ExpectConsistent();
  }
  EXPECT_GT(lost, 50U);
  EXPECT_GT(buffered, 2 * lost);
}

}  // namespace
}  // namespace metaring::fusefs::writeback
