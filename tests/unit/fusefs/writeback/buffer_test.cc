// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <algorithm>
#include <future>
#include <string>

#include "fusefs/meta/keys.h"
#include "fusefs/ops/leftovers.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/writeback/buffer_fixture.h"

namespace metaring::fusefs::writeback {
namespace {

using WritebackBuffer = BufferFixture;

TEST_F(WritebackBuffer, ChangesAreVisibleAtOnceAndStoredByOneBatchAtTheBarrier) {
  Start();
  const Node file = fs().Write(fs().MakeFile("f", a()), 0, Bytes(100'000, 'x'));
  EXPECT_EQ(fs().Read(file), Bytes(100'000, 'x'));
  EXPECT_FALSE(IsStored(a(), "f"));
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_EQ(*ReadAll(test().stored(), *Lookup(test().stored(), a(), "f")), Bytes(100'000, 'x'));
  EXPECT_EQ(buffer().stats().batches, 1U);
  EXPECT_EQ(buffer().stats().dirty_bytes, 0U);
}

TEST_F(WritebackBuffer, ABatchIsSentAtItsAge) {
  TestBufferOptions options;
  options.buffer.age_max = std::chrono::milliseconds(1);
  Start(options);
  fs().MakeFile("f", a());
  EXPECT_FALSE(IsStored(a(), "f"));
  fs().Tick();
  while (!IsStored(a(), "f")) std::this_thread::yield();
}

TEST_F(WritebackBuffer, ANewTreeNeedsNoLeaseAndNoRead) {
  Start();
  Ino directory = fs().MakeDirectory("top", a()).inode.ino;
  const size_t reads = test().store_reads();
  const std::vector<Bytes> leased = test().leased();
  for (int depth = 0; depth < 20; ++depth) {
    directory = fs().MakeDirectory("d", directory).inode.ino;
    fs().Write(fs().MakeFile("f", directory), 0, "text");
    EXPECT_EQ(ReadDir(fs().ctx(), {.directory = directory})->entries.size(), 1U);
  }
  EXPECT_EQ(test().store_reads(), reads);
  EXPECT_EQ(test().leased(), leased);
  EXPECT_EQ(buffer().stats().written_through, 0U);
}

TEST_F(WritebackBuffer, TheRecallOfAParentGivesUpTheNewDirectories) {
  Start();
  const Ino top = fs().MakeDirectory("top", a()).inode.ino;
  const Ino below = fs().MakeDirectory("below", top).inode.ino;
  fs().MakeFile("f", below);
  EXPECT_TRUE(buffer().Covers(keys::PlaceOf(below)));
  test().Recall(keys::PlaceOf(a()));
  EXPECT_TRUE(IsStored(below, "f"));
  EXPECT_FALSE(buffer().Covers(keys::PlaceOf(below)));
  EXPECT_TRUE(test().uncovered().contains(below));
}

TEST_F(WritebackBuffer, ADirectoryThatPointsIntoANewOneGuardsItToo) {
  Start();
  fs().MakeFile("f", b());
  const Ino fresh = fs().MakeDirectory("new", a()).inode.ino;
  ASSERT_OK(Rename(fs().ctx(), MoveOf({b(), "f"}, {fresh, "f"})));
  test().Recall(keys::PlaceOf(b()));
  EXPECT_TRUE(test().uncovered().contains(fresh));
}

TEST_F(WritebackBuffer, ANewDirectoryIsGivenUpBeforeItMovesIntoAContendedOne) {
  Start();
  test().Refuse(keys::PlaceOf(b()));
  const Ino top = fs().MakeDirectory("top", a()).inode.ino;
  const Ino below = fs().MakeDirectory("below", top).inode.ino;
  ASSERT_OK(Rename(fs().ctx(), MoveOf({a(), "top"}, {b(), "top"})));
  EXPECT_TRUE(IsStored(b(), "top"));
  EXPECT_TRUE(test().uncovered().contains(below));
  EXPECT_FALSE(Has(a(), "top"));
}

TEST_F(WritebackBuffer, AWriteThroughFollowsAllEarlierChanges) {
  Start();
  test().Refuse(keys::PlaceOf(b()));
  fs().MakeFile("earlier", a());
  fs().Write(fs().MakeFile("moved", a()), 0, "content");
  ASSERT_OK(Rename(fs().ctx(), MoveOf({a(), "moved"}, {b(), "moved"})));
  EXPECT_TRUE(IsStored(a(), "earlier"));
  EXPECT_EQ(*ReadAll(test().stored(), *Lookup(test().stored(), b(), "moved")), "content");
  EXPECT_EQ(GetAttr(fs().ctx(), {a(), {}, true})->inode.size,
            GetAttr(test().stored(), {a(), {}, true})->inode.size);
  EXPECT_TRUE(test().StoredOnlyPrefixes());
}

TEST_F(WritebackBuffer, ABatchWhoseReplyIsLostIsAppliedOnce) {
  Start();
  const Node file = fs().Write(fs().MakeFile("f", a()), 0, "x");
  // A file with two names adds to the volume's counters, which a repeat would do twice.
  fs().Write(*Link(fs().ctx(), {file.ref(), a(), "g"}), 1, Bytes(999, 'y'));
  int attempts = 0;
  test().SetFault([&](const Send& send) -> Reply {
    Reply reply = ++attempts == 1 ? Fail(ErrorCode::kUnavailable, "no leader") : send();
    return attempts == 2 ? Fail(ErrorCode::kUnknownOutcome, "timed out") : reply;
  });
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_EQ(attempts, 3);
  EXPECT_EQ(StatVolume(test().stored())->bytes_used, 1000U);
}

TEST_F(WritebackBuffer, ABatchThatCommittedBeforeItsLeaseEndedIsNoLoss) {
  Start();
  fs().MakeFile("f", a());
  test().SetFault([this, is_first = std::make_shared<bool>(true)](const Send& send) -> Reply {
    Reply reply = send();
    if (!std::exchange(*is_first, false)) return reply;
    test().Break(keys::PlaceOf(a()));
    return Fail(ErrorCode::kUnknownOutcome, "timed out");
  });
  EXPECT_OK(buffer().AwaitDurable());
  EXPECT_TRUE(IsStored(a(), "f"));
  EXPECT_EQ(buffer().stats().replayed, 0U);
  EXPECT_TRUE(test().losses().empty());
}

TEST_F(WritebackBuffer, AChangeOfANewDirectoryIsFencedByItsParent) {
  Start();
  const Ino fresh = fs().MakeDirectory("new", a()).inode.ino;
  ASSERT_OK(buffer().AwaitDurable());
  fs().MakeFile("f", fresh);
  test().Break(keys::PlaceOf(a()));
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_EQ(buffer().stats().batches, 1U);
  EXPECT_EQ(buffer().stats().replayed, 1U);
}

TEST_F(WritebackBuffer, ABatchNeverOverwritesAnotherClientsChangeOfANewDirectory) {
  Start();
  const Ino fresh = fs().MakeDirectory("new", a()).inode.ino;
  const Node file = fs().MakeFile("f", fresh);
  ASSERT_OK(buffer().AwaitDurable());
  fs().Write(file, 0, "ours");
  fs().Tick();
  ASSERT_OK(WriteAt(test().stored(), file, 0, "theirs"));
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_EQ(buffer().stats().lost, 1U);
  EXPECT_EQ(fs().Read(*Lookup(fs().ctx(), fresh, "f")), "theirs");
}

TEST_F(WritebackBuffer, ABatchNeverAddsToANewDirectoryThatAnotherClientRemoved) {
  Start();
  const Ino inner = fs().MakeDirectory("inner", a()).inode.ino;
  ASSERT_OK(buffer().AwaitDurable());
  fs().MakeFile("f", inner);
  ASSERT_OK(Rmdir(test().stored(), a(), "inner"));
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_EQ(buffer().stats().lost, 1U);
}

TEST_F(WritebackBuffer, AFullStoreTakesTheBatchIntoItsReserveAndThenChangesAreWrittenThrough) {
  Start();
  fs().MakeFile("granted", a());
  test().SetFull(true);
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_TRUE(IsStored(a(), "granted"));
  EXPECT_FALSE(buffer().HasGrantFor(1));
  test().SetFull(false);
  fs().MakeFile("first", b());
  EXPECT_TRUE(IsStored(b(), "first"));
  fs().clock().Advance(60'000'000'000);
  fs().MakeFile("second", b());
  EXPECT_TRUE(IsStored(b(), "second"));
  fs().MakeFile("third", b());
  EXPECT_FALSE(IsStored(b(), "third"));
}

TEST_F(WritebackBuffer, ABatchIsLostOnlyAfterItHasWaitedForAFullReserve) {
  Start();
  fs().MakeFile("f", a());
  const int64_t began_ns = fs().clock().MonotonicNanos();
  test().SetFault([this](const Send&) -> Reply {
    fs().clock().Advance(4'000'000'000);
    return Fail(ErrorCode::kNoSpace, "disk full");
  });
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_GE(fs().clock().MonotonicNanos() - began_ns, BufferOptions().full_for.count());
  ASSERT_EQ(test().losses().size(), 1U);
  EXPECT_EQ(test().losses()[0].error.code, ErrorCode::kNoSpace);
  EXPECT_FALSE(Has(a(), "f"));
}

TEST_F(WritebackBuffer, TheGrantLimitsWhatIsNotStored) {
  Start();
  test().Grant(350'000);
  for (int i = 0; i < 20; ++i) {
    fs().Write(fs().MakeFile(std::to_string(i), a()), 0, Bytes(100'000, 'x'));
    const auto older = Lookup(test().stored(), a(), std::to_string(i - 3));
    EXPECT_TRUE(i < 3 || (older && older->inode.size == 100'000)) << i;
  }
  EXPECT_EQ(buffer().stats().written_through, 0U);
  EXPECT_TRUE(buffer().HasGrantFor(1));
  EXPECT_FALSE(buffer().HasGrantFor(300'000));
}

TEST_F(WritebackBuffer, WithoutAGrantChangesAreWrittenThrough) {
  Start();
  test().Grant(0);
  fs().MakeFile("f", a());
  EXPECT_TRUE(IsStored(a(), "f"));
  test().Grant(1 << 20);
  fs().MakeFile("g", a());
  EXPECT_FALSE(IsStored(a(), "g"));
}

TEST_F(WritebackBuffer, SmallWritesToTheSameFilesDoNotMultiplyMemory) {
  Start();
  Node stored = fs().MakeFile("stored", a());
  ASSERT_OK(buffer().AwaitDurable());
  Node fresh = fs().MakeFile("new", a());
  for (int64_t offset = 0; offset < 50'000; offset += 50) {
    stored = fs().Write(stored, offset, Bytes(50, 'x'));
    fresh = fs().Write(fresh, offset, Bytes(50, 'y'));
  }
  EXPECT_EQ(buffer().stats().batches, 1U);
  EXPECT_LT(buffer().stats().dirty_bytes, 120'000U);
}

TEST_F(WritebackBuffer, ASweepThatMayBeLostDoesNotDeleteItsNotes) {
  Start();
  fs().MakeFile("f", a());
  ASSERT_OK(Unlink(fs().ctx(), {a(), "f", IfLast::kOrphan, {}}));
  BufferedKv sweeper(buffer(), Role::kBackground);
  const Context background = fs().ctx().Over(sweeper);
  const auto notes = LoadNotes(background);
  ASSERT_EQ(notes->size(), 1U);
  fs().MakeFile("lost", a());
  test().Break(keys::PlaceOf(a()));
  test().SetGate([](int64_t) -> Result<Bytes> { return Fail(ErrorCode::kIo, "evicted"); });
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_CODE(SweepNotes(background, *notes, Claims::kIgnore), ErrorCode::kConflict);
  EXPECT_OK(SweepNotes(background, *notes, Claims::kIgnore));
  EXPECT_TRUE(LoadNotes(background)->empty());
}

TEST_F(WritebackBuffer, WritersWaitAtTheLimit) {
  TestBufferOptions options;
  options.buffer.dirty_bytes_max = 1 << 20;
  Start(options);
  uint64_t most = 0;
  Node file = fs().MakeFile("f", a());
  for (int64_t offset = 0; offset < (8 << 20); offset += 1 << 16) {
    file = fs().Write(file, offset, Bytes(1 << 16, 'x'));
    most = std::max(most, buffer().stats().dirty_bytes);
  }
  EXPECT_GE(most, uint64_t{1} << 20);
  EXPECT_LE(most, uint64_t{1 << 20} + (80 << 10));
  EXPECT_EQ(buffer().stats().written_through, 0U);
}

TEST_F(WritebackBuffer, BatchesStayWithinTheLimitsOfATransaction) {
  Start({.slots = 1024});
  for (int i = 0; i < 300; ++i) {
    fs().Write(fs().MakeFile(std::to_string(i), a()), 0, Bytes(i % 50 == 0 ? 900'000 : 5000, 'x'));
  }
  ASSERT_OK(buffer().AwaitDurable());
  EXPECT_EQ(buffer().stats().written_through, 0U);
  EXPECT_TRUE(test().StoredOnlyPrefixes());
}

TEST_F(WritebackBuffer, ALargeDirectoryCostsFewReadsAndLittleMemory) {
  TestBufferOptions options;
  options.buffer.clean_bytes_max = 64 << 10;
  options.buffer.batch_ops_max = 200;
  Start(options);
  for (int i = 0; i < 3000; ++i) {
    fs().MakeFile(std::to_string(i), a());
    if (i % 300 == 0) {
      ASSERT_OK(buffer().AwaitDurable());
    }
  }
  EXPECT_LT(test().store_reads(), 100U);
  EXPECT_CODE(TryMake(a(), "17"), ErrorCode::kExists);
  EXPECT_CODE(Rmdir(fs().ctx(), kRootIno, "a"), ErrorCode::kNotEmpty);

  // The same with a directory that is large when its lease is taken.
  test().Recall(keys::PlaceOf(a()));
  fs().Tick();
  const size_t reads = test().store_reads();
  for (int i = 3000; i < 4000; ++i) fs().MakeFile(std::to_string(i), a());
  EXPECT_LT(test().store_reads() - reads, 200U);
  EXPECT_CODE(TryMake(a(), "2999"), ErrorCode::kExists);
}

TEST_F(WritebackBuffer, RemovingAnEvictedTreeCostsReadsPerDirectoryNotPerFile) {
  TestBufferOptions options;
  options.buffer.clean_bytes_max = 256 << 10;
  Start(options);
  std::vector<Ino> directories;
  for (const int files : {100, 100, 600, 600}) {
    directories.push_back(fs().MakeDirectory(std::to_string(directories.size()), a()).inode.ino);
    for (int i = 0; i < files; ++i) fs().MakeFile(std::to_string(i), directories.back());
  }
  ASSERT_OK(buffer().AwaitDurable());
  const size_t reads = test().store_reads();
  for (int i = 0; i < 100; ++i) {
    ASSERT_OK(Unlink(fs().ctx(), {directories[0], std::to_string(i), IfLast::kErase, {}}));
  }
  const auto listing = ReadDir(fs().ctx(), {.directory = directories[2], .limit = 1000});
  ASSERT_EQ(listing->entries.size(), 600U);
  for (const DirectoryEntry& entry : listing->entries) {
    ASSERT_OK(Unlink(fs().ctx(), {directories[2], entry.name, IfLast::kErase, {}}));
  }
  EXPECT_GT(test().store_reads(), reads);
  EXPECT_LT(test().store_reads() - reads, 10U);
}

TEST_F(WritebackBuffer, AQuotaFailsTheOperationWithoutAFlush) {
  VolumeOptions volume;
  volume.inodes_max = 13;
  Start({}, volume);
  for (int i = 0; i < 10; ++i) ASSERT_OK(TryMake(a(), std::to_string(i)));
  EXPECT_CODE(TryMake(a(), "one too many"), ErrorCode::kNoSpace);
  EXPECT_EQ(buffer().stats().batches, 0U);
}

TEST_F(WritebackBuffer, ARecallDoesNotWaitForChangesElsewhere) {
  Start();
  fs().MakeFile("f", a());
  ASSERT_OK(buffer().AwaitDurable());
  std::promise<void> go;
  test().SetFault([may_go = go.get_future().share()](const Send& send) {
    may_go.wait();
    return send();
  });
  fs().MakeFile("f", b());
  test().Recall(keys::PlaceOf(a()));
  go.set_value();
}

TEST_F(WritebackBuffer, UnusedLeasesAreReleased) {
  TestBufferOptions options;
  options.buffer.idle_max = std::chrono::milliseconds(16);
  Start(options);
  const Ino fresh = fs().MakeDirectory("new", a()).inode.ino;
  fs().MakeFile("f", fresh);
  fs().Tick();
  while (!test().leased().empty()) std::this_thread::yield();
  EXPECT_TRUE(IsStored(fresh, "f"));
}

TEST_F(WritebackBuffer, ConcurrentChangesSurviveRecallsAndEvictions) {
  TestBufferOptions options;
  options.buffer.clean_bytes_max = 8 << 10;
  options.buffer.batch_ops_max = 30;
  options.buffer.inherited_max = 5;
  Start(options);
  constexpr int kThreads = 4;
  constexpr int kFiles = 60;
  std::atomic<int> running = kThreads;
  std::vector<std::thread> threads;
  threads.reserve(kThreads);
  for (int number = 0; number < kThreads; ++number) {
    threads.emplace_back([&, number] {
      for (int i = 0; i < kFiles; ++i) {
        const std::string name = std::to_string(number * kFiles + i);
        const Ino own = fs().MakeDirectory(name, a()).inode.ino;
        fs().Write(fs().MakeFile("f", own), 0, name);
        EXPECT_OK(Rename(fs().ctx(), MoveOf({own, "f"}, {b(), name})));
        EXPECT_OK(Rmdir(fs().ctx(), a(), name));
      }
      --running;
    });
  }
  for (size_t round = 0; running > 0; ++round) {
    const std::vector<Bytes> leased = test().leased();
    if (!leased.empty() && round % 8 == 0) test().Recall(leased[round / 8 % leased.size()]);
    fs().Tick();
    std::this_thread::yield();
  }
  for (std::thread& thread : threads) thread.join();
  ASSERT_OK(buffer().AwaitDurable());
  for (int i = 0; i < kThreads * kFiles; ++i) {
    const std::string name = std::to_string(i);
    EXPECT_EQ(*ReadAll(test().stored(), *Lookup(test().stored(), b(), name)), name);
  }
}

}  // namespace
}  // namespace metaring::fusefs::writeback
