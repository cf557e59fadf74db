// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/open_file.h"

#include <gtest/gtest.h>

#include <future>
#include <thread>
#include <vector>

#include "kvnode/base/random.h"
#include "tests/unit/fusefs/cache/memory_file_store.h"

namespace metaring::fusefs {
namespace {

class OpenFileTest : public ::testing::Test {
 protected:
  ManualClock clock_;
  MemoryFileStore store_;
  OpenFileContext context_{store_, clock_, MemoryFileStore::kBlockBytes};
  OpenFile file_{context_, store_.node};

  std::string ReadAll() { return file_.Read(0, 1 << 20).value(); }
};

TEST_F(OpenFileTest, AWriteIsReadBeforeItIsStored) {
  ASSERT_TRUE(file_.Write(0, "hello, world", false));
  EXPECT_EQ(ReadAll(), "hello, world");
  EXPECT_EQ(file_.Attributes().size, 12);
  EXPECT_EQ(store_.stores, 0);
}

TEST_F(OpenFileTest, WithNothingPendingNothingIsStored) {
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.stores, 0);
  ASSERT_TRUE(file_.Write(0, "x", false));
  ASSERT_TRUE(file_.WriteBack());
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.stores, 1);
  EXPECT_FALSE(file_.HasPending());
}

TEST_F(OpenFileTest, APartialWriteKeepsTheRestOfAStoredBlock) {
  ASSERT_TRUE(file_.Write(0, "aaaaaaaabbbbbbbb", false));
  ASSERT_TRUE(file_.WriteBack());
  ASSERT_TRUE(file_.Write(3, "XX", false));
  EXPECT_EQ(ReadAll(), "aaaXXaaabbbbbbbb");
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[0], "aaaXXaaa");
}

TEST_F(OpenFileTest, HolesReadAsZeros) {
  ASSERT_TRUE(file_.Write(20, "z", false));
  EXPECT_EQ(ReadAll(), std::string(20, '\0') + "z");
}

TEST_F(OpenFileTest, ABarrierFindsAcceptedChangesThatAreOnTheirWay) {
  std::vector<bool> seen;
  store_.during_store = [&] { seen.push_back(file_.HasAcceptedChanges()); };
  ASSERT_TRUE(file_.Write(0, "accepted", false));
  ASSERT_TRUE(file_.WriteBack());
  ASSERT_TRUE(file_.WriteThrough(0, "not yet", false));
  EXPECT_EQ(seen, (std::vector<bool>{true, false}));
  EXPECT_FALSE(file_.HasAcceptedChanges());
}

TEST_F(OpenFileTest, ReadersSeeBlocksThatAreOnTheirWay) {
  ASSERT_TRUE(file_.Write(0, "leaving", false));
  std::string seen;
  store_.during_store = [&] {
    seen = ReadAll();
    ASSERT_TRUE(file_.Write(0, "NEWER", false));
  };
  ASSERT_TRUE(file_.WriteBack());
  store_.during_store = nullptr;
  EXPECT_EQ(seen, "leaving");
  EXPECT_EQ(ReadAll(), "NEWERng");
  EXPECT_EQ(store_.blocks[0], "leaving");
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[0], "NEWERng");
}

// The store's block that a reader has loaded is older than what another writer has on its way.
TEST_F(OpenFileTest, ABlockOnItsWayIsNewerThanTheOneThatWasRead) {
  ASSERT_TRUE(file_.Write(0, "aaaaaaaa", false));
  ASSERT_TRUE(file_.WriteBack());
  std::thread storer;
  std::promise<void> store_began;
  std::promise<void> write_done;
  store_.after_read = [&] {
    ASSERT_TRUE(file_.Write(6, "Y", false));
    store_.during_store = [&] {
      store_began.set_value();
      write_done.get_future().wait();
    };
    storer = std::thread([&] { EXPECT_TRUE(file_.WriteBack()); });
    store_began.get_future().wait();
  };
  EXPECT_EQ(ReadAll(), "aaaaaaYa");
  ASSERT_TRUE(file_.Write(1, "X", false));
  EXPECT_EQ(ReadAll(), "aXaaaaYa");
  write_done.set_value();
  storer.join();
  store_.during_store = nullptr;
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[0], "aXaaaaYa");
}

TEST_F(OpenFileTest, AFailedStoreKeepsEverythingAndHeals) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  store_.fail_with = ErrorCode::kNoSpace;
  EXPECT_EQ(file_.WriteBack().error().code, ErrorCode::kNoSpace);
  EXPECT_EQ(ReadAll(), "data");
  EXPECT_TRUE(file_.HasPending());
  store_.fail_with.reset();
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[0], "data");
  EXPECT_EQ(store_.node.inode.size, 4);
}

TEST_F(OpenFileTest, AfterAStoreFoundNoSpaceWritesSaySoUntilOneSucceeds) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  store_.fail_with = ErrorCode::kNoSpace;
  ASSERT_FALSE(file_.WriteBack());
  EXPECT_EQ(file_.Write(4, "more", false).error().code, ErrorCode::kNoSpace);
  EXPECT_EQ(ReadAll(), "data");
  store_.fail_with.reset();
  ASSERT_TRUE(file_.Write(4, "more", false));
  EXPECT_EQ(ReadAll(), "datamore");
}

TEST_F(OpenFileTest, AFailedFlushLeavesNoErrorOnceTheChangesAreStored) {
  ASSERT_TRUE(file_.Write(0, "data", false, HandleId{1}));
  store_.fail_with = ErrorCode::kIo;
  ASSERT_FALSE(file_.WriteBack());
  store_.fail_with.reset();
  EXPECT_TRUE(file_.WriteBack());
  EXPECT_TRUE(file_.Write(4, "more", false, HandleId{1}));
  EXPECT_TRUE(store_.rescued.empty());
}

TEST_F(OpenFileTest, AWriteThroughThatFailsIsNeverStored) {
  store_.fail_with = ErrorCode::kNoSpace;
  ASSERT_FALSE(file_.WriteThrough(0, "refused", false));
  EXPECT_FALSE(file_.HasPending());
  EXPECT_EQ(ReadAll(), "");
  EXPECT_TRUE(store_.rescued.empty());
}

TEST_F(OpenFileTest, ChangesOfAFileThatIsGoneAreRescued) {
  ASSERT_TRUE(file_.Write(9, "data", false));
  ASSERT_TRUE(file_.Append("tail", false, AppendMode::kBuffered));
  store_.fail_with = ErrorCode::kStale;
  EXPECT_EQ(file_.WriteBack().error().code, ErrorCode::kStale);
  EXPECT_FALSE(file_.HasPending());
  EXPECT_EQ(context_.dirty_bytes, 0u);
  ASSERT_EQ(store_.rescued.size(), 1U);
  const LostChanges& lost = store_.rescued[0];
  ASSERT_EQ(lost.ranges.size(), 1U);
  EXPECT_EQ(lost.ranges[0].index * MemoryFileStore::kBlockBytes + lost.ranges[0].begin, 9U);
  EXPECT_EQ(lost.ranges[0].data, "data");
  EXPECT_EQ(lost.appended, "tail");
  EXPECT_EQ(lost.node.inode.size, 13);
}

TEST_F(OpenFileTest, ALateFlushIsStoredOnlyIfTheFileIsUnchanged) {
  store_.requires_basis = true;
  ASSERT_TRUE(file_.Write(0, "first", false));
  store_.node.inode.atime = Time{7, 0};
  ASSERT_TRUE(file_.WriteBack());
  ASSERT_TRUE(file_.Write(0, "later", false));
  store_.node.inode.mtime = Time{7, 0};
  EXPECT_FALSE(file_.WriteBack());
  EXPECT_EQ(ReadAll(), "first");
  EXPECT_EQ(store_.rescued.size(), 1U);
}

TEST_F(OpenFileTest, AHandleThatHasLostChangesMakesNoMore) {
  const HandleId handle{1};
  ASSERT_TRUE(file_.Write(0, "data", false, handle));
  ASSERT_TRUE(file_.Abandon({ErrorCode::kIo, "evicted"}));
  EXPECT_FALSE(file_.Write(4, "x", false, handle));
  EXPECT_FALSE(file_.WriteThrough(4, "x", false, handle));
  EXPECT_FALSE(file_.Append("x", false, AppendMode::kBuffered, handle));
  EXPECT_EQ(ReadAll(), "");
}

// Otherwise an fsync or rename would find neither the changes nor their loss, and succeed.
TEST_F(OpenFileTest, LostChangesArePendingUntilTheLossIsRecorded) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  store_.during_rescue = [&] {
    EXPECT_TRUE(file_.HasPending());
    EXPECT_TRUE(file_.HasAcceptedChanges());
    EXPECT_EQ(ReadAll(), "");
  };
  ASSERT_TRUE(file_.Abandon({ErrorCode::kIo, "evicted"}));
  EXPECT_EQ(store_.rescued.size(), 1U);
  EXPECT_FALSE(file_.HasPending());
  EXPECT_EQ(context_.dirty_bytes, 0U);
}

TEST_F(OpenFileTest, AHandleThatIsOpenedDuringALossHearsOfItsLostWrite) {
  ASSERT_TRUE(file_.Write(0, "old", false, HandleId{1}));
  store_.after_fence = [&] {
    store_.fence.reset();  // it does not apply to the new handle
    EXPECT_TRUE(file_.Write(3, "new", false, HandleId{2}));
  };
  ASSERT_TRUE(file_.Abandon({ErrorCode::kIo, "evicted"}));
  EXPECT_EQ(store_.rescued.at(0).ranges.at(0).data, "oldnew");
  EXPECT_FALSE(store_.CheckHandle(file_.ino(), HandleId{2}));
}

TEST_F(OpenFileTest, AFileWithoutChangesLosesNothing) {
  file_.Doom({ErrorCode::kIo, "evicted"});
  ASSERT_TRUE(file_.Abandon({ErrorCode::kIo, "evicted"}));
  EXPECT_TRUE(file_.WriteThrough(0, "x", false, HandleId{1}));
  EXPECT_TRUE(store_.rescued.empty());
}

TEST_F(OpenFileTest, AFlushThatIsDoomedOnItsWayIsRescuedAndNotStored) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  store_.during_store = [this] { file_.Doom({ErrorCode::kIo, "its start is lost"}); };
  EXPECT_EQ(file_.WriteBack().error().message, "its start is lost");
  EXPECT_EQ(ReadAll(), "");
  EXPECT_EQ(store_.rescued.size(), 1U);
}

TEST_F(OpenFileTest, DescriptorChangesTravelWithTheContent) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  PendingAttributes change;
  change.mode = 0600;
  change.mtime = Time{5, 6};
  file_.Change(change);
  EXPECT_EQ(file_.Attributes().mode, S_IFREG | 0600u);
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.stores, 1);
  EXPECT_EQ(store_.node.inode.mode, S_IFREG | 0600u);
  EXPECT_EQ(store_.node.inode.mtime, (Time{5, 6}));
}

TEST_F(OpenFileTest, AChangeByPathOverridesWhatIsPending) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  PendingAttributes stored;
  stored.mtime = Time{1, 0};
  const auto node = file_.Alter(false, stored, [&]() -> Result<Node> {
    store_.node.inode.mtime = Time{1, 0};
    return store_.node;
  });
  ASSERT_TRUE(node);
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.node.inode.mtime, (Time{1, 0}));
  EXPECT_EQ(store_.blocks[0], "data");
}

TEST_F(OpenFileTest, AnAlterationStoresWhatCameBeforeIt) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  int stores_before = 0;
  ASSERT_TRUE(file_.Alter(true, {}, [&]() -> Result<Node> {
    stores_before = store_.stores;
    return store_.node;
  }));
  EXPECT_EQ(stores_before, 1);
}

TEST_F(OpenFileTest, AnAlterationThatCannotStoreFirstIsNotDone) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  store_.fail_with = ErrorCode::kNoSpace;
  bool done = false;
  EXPECT_FALSE(file_.Alter(true, {}, [&]() -> Result<Node> {
    done = true;
    return store_.node;
  }));
  EXPECT_FALSE(done);
  EXPECT_EQ(ReadAll(), "data");
}

TEST_F(OpenFileTest, ACutNeedsNoSpaceForWhatItCutsOff) {
  const auto cut_to = [&](int64_t size) {
    PendingAttributes cut;
    cut.size = size;
    return file_.Alter(true, cut, [&]() -> Result<Node> {
      store_.node.inode.size = size;
      store_.blocks.erase(store_.blocks.upper_bound(static_cast<uint64_t>(size) / 8),
                          store_.blocks.end());
      store_.blocks[static_cast<uint64_t>(size) / 8].resize(static_cast<size_t>(size) % 8);
      return store_.node;
    });
  };
  ASSERT_TRUE(file_.Write(0, "aaaaaaaabbbb", false));
  ASSERT_TRUE(file_.WriteBack());
  ASSERT_TRUE(file_.Write(6, "AABBBBBBBBCCCC", false));
  store_.fail_with = ErrorCode::kNoSpace;
  ASSERT_TRUE(cut_to(10));
  EXPECT_EQ(ReadAll(), "aaaaaaAABB");
  EXPECT_EQ(file_.Attributes().size, 10);
  EXPECT_EQ(context_.dirty_bytes, 4U);  // only the written bytes
  store_.fail_with.reset();
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[1], "BB");
  EXPECT_EQ(store_.node.inode.size, 10);

  ASSERT_TRUE(file_.Write(10, "more", false));
  store_.fail_with = ErrorCode::kNoSpace;
  ASSERT_FALSE(file_.WriteBack());
  ASSERT_TRUE(cut_to(0));
  EXPECT_TRUE(store_.rescued.empty());
  EXPECT_EQ(ReadAll(), "");
  EXPECT_EQ(context_.dirty_bytes, 0U);
}

TEST_F(OpenFileTest, UnsavedContentIsForgottenWithoutAStore) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  EXPECT_TRUE(file_.ForgetUnsaved({}));
  EXPECT_EQ(ReadAll(), "");
  EXPECT_EQ(file_.Attributes().size, 0);
  ASSERT_TRUE(file_.Write(0, "more", false));
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_FALSE(file_.ForgetUnsaved({}));
}

TEST_F(OpenFileTest, WhatAFailedStoreMayHaveLeftIsNotForgotten) {
  ASSERT_TRUE(file_.Write(0, "data", false));
  store_.during_store = [this] {
    store_.blocks[0] = "da";
    store_.node.inode.size = 2;
  };
  store_.fail_with = ErrorCode::kNoSpace;
  ASSERT_FALSE(file_.WriteBack());
  EXPECT_FALSE(file_.ForgetUnsaved({}));
  store_.during_store = nullptr;
  store_.fail_with.reset();
  PendingAttributes cut;
  cut.size = 0;
  ASSERT_TRUE(file_.Alter(true, cut, [this]() -> Result<Node> {
    store_.blocks.clear();
    store_.node.inode.size = 0;
    return store_.node;
  }));
  ASSERT_TRUE(file_.Write(0, "more", false));
  EXPECT_TRUE(file_.ForgetUnsaved({}));
}

TEST_F(OpenFileTest, AWriteClearsPendingSuidBits) {
  PendingAttributes change;
  change.mode = 06755;
  file_.Change(change);
  ASSERT_TRUE(file_.Write(0, "x", /*clear_suid_sgid=*/true));
  EXPECT_EQ(file_.Attributes().mode, S_IFREG | 0755u);
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_TRUE(store_.last_cleared);
}

TEST_F(OpenFileTest, BeyondTheLargestFileNothingIsWritten) {
  EXPECT_EQ(file_.Write(kFileBytesMax, "x", false).error().code, ErrorCode::kFileTooBig);
  EXPECT_EQ(file_.Write(INT64_MAX, "x", false).error().code, ErrorCode::kFileTooBig);
  EXPECT_FALSE(file_.HasPending());
}

TEST_F(OpenFileTest, DirtyMemoryIsAccountedAndBounded) {
  OpenFileContext context{store_, clock_, 64 << 10};
  OpenFile file(context, store_.node);
  const std::string big(1 << 20, 'x');
  for (int i = 0; i < 40; ++i) {
    ASSERT_TRUE(file.Write(int64_t{i} << 20, big, false));
    ASSERT_LE(context.dirty_bytes, kDirtyBytesMax);
  }
  EXPECT_GE(store_.stores, 2);
  ASSERT_TRUE(file.WriteBack());
  EXPECT_EQ(context.dirty_bytes, 0u);
}

TEST_F(OpenFileTest, AgeCountsFromTheOldestPendingChange) {
  EXPECT_FALSE(file_.PendingSince().has_value());
  ASSERT_TRUE(file_.Write(0, "x", false));
  const int64_t first = clock_.MonotonicNanos();
  clock_.Advance(1'000);
  ASSERT_TRUE(file_.Write(1, "y", false));
  EXPECT_EQ(file_.PendingSince(), first);
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_FALSE(file_.PendingSince().has_value());
}

TEST_F(OpenFileTest, ATurnIsWaitedForWithADeadline) {
  OpenFileContext impatient{store_, clock_, MemoryFileStore::kBlockBytes,
                            std::chrono::milliseconds(1)};
  OpenFile file(impatient, store_.node);
  ASSERT_TRUE(file.Write(0, "x", false));
  ASSERT_TRUE(file.Alter(false, {}, [&]() -> Result<Node> {
    EXPECT_EQ(file.WriteBack().error().code, ErrorCode::kDeadlineExceeded);
    return store_.node;
  }));
}

TEST_F(OpenFileTest, AFlushKeepsWhatAnotherMountWroteToTheSameBlock) {
  ASSERT_TRUE(file_.Write(0, "a", false));
  ASSERT_TRUE(file_.Write(4, "c", false));
  store_.blocks[0] = "..b...";
  store_.node.inode.size = 6;
  EXPECT_EQ(ReadAll(), "a.b.c.");
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[0], "a.b.c.");
}

TEST_F(OpenFileTest, AWriteInsideTheOldSizeSurvivesATruncationElsewhere) {
  ASSERT_TRUE(file_.Write(0, "old old", false));
  ASSERT_TRUE(file_.WriteBack());
  store_.blocks.clear();
  store_.node.inode.size = 0;
  ASSERT_TRUE(file_.Write(0, "new", false));
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(ReadAll(), "new");
}

TEST_F(OpenFileTest, ContentOfAnotherMountIsNotForgotten) {
  store_.blocks[0] = "theirs";
  store_.node.inode.size = 6;
  EXPECT_FALSE(file_.ForgetUnsaved({}));
}

TEST_F(OpenFileTest, BufferedAppendsGoToTheEndThatTheStoreHasAtTheFlush) {
  ASSERT_TRUE(file_.Append("a", false, AppendMode::kBuffered));
  ASSERT_TRUE(file_.Append("b", false, AppendMode::kBuffered));
  store_.blocks[0] = "xyz";
  store_.node.inode.size = 3;
  EXPECT_EQ(ReadAll(), "xyzab");
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[0], "xyzab");
  EXPECT_EQ(store_.stores, 1);
}

TEST_F(OpenFileTest, AFailedAppendIsDroppedButAcknowledgedOnesStay) {
  store_.fail_with = ErrorCode::kUnknownOutcome;
  ASSERT_FALSE(file_.Append("failed", false, AppendMode::kWriteThrough));
  ASSERT_TRUE(file_.Append("kept", false, AppendMode::kBuffered));
  ASSERT_FALSE(file_.Append("failed", false, AppendMode::kWriteThrough));
  store_.fail_with.reset();
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(ReadAll(), "kept");
  EXPECT_EQ(context_.dirty_bytes, 0U);
}

class SplitAppendTest : public OpenFileTest {
 protected:
  static constexpr uint32_t kThread = 7;

  void AppendFirstPart(std::chrono::nanoseconds wait_max) {
    ASSERT_TRUE(
        file_.Append("ab", false, AppendMode::kBuffered, kNoHandle, SecondPart{kThread, wait_max}));
  }
};

TEST_F(SplitAppendTest, AFlushWaitsForTheSecondPart) {
  AppendFirstPart(std::chrono::hours(1));
  auto flushed = std::async(std::launch::async, [this] { return file_.WriteBack(); });
  EXPECT_EQ(flushed.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout);
  ASSERT_TRUE(file_.Append("cd", false, AppendMode::kBuffered));
  ASSERT_TRUE(flushed.get());
  EXPECT_EQ(store_.blocks[0], "abcd");
  EXPECT_EQ(store_.stores, 1);
}

TEST_F(SplitAppendTest, AFlushGoesOnIfNoSecondPartComes) {
  AppendFirstPart(std::chrono::milliseconds(10));
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(store_.blocks[0], "ab");
}

TEST_F(SplitAppendTest, OnlyTheWritingThreadEndsTheWait) {
  AppendFirstPart(std::chrono::hours(1));
  file_.ExpectNoSecondPart(0);
  file_.ExpectNoSecondPart(kThread + 1);
  EXPECT_TRUE(file_.AwaitsSecondPart());
  file_.ExpectNoSecondPart(kThread);
  EXPECT_FALSE(file_.AwaitsSecondPart());
}

TEST_F(SplitAppendTest, MemoryPressureFlushesBothPartsTogether) {
  context_.dirty_bytes += kDirtyBytesMax;
  AppendFirstPart(std::chrono::hours(1));
  ASSERT_TRUE(file_.Append("cd", false, AppendMode::kBuffered));
  EXPECT_EQ(store_.blocks[0], "abcd");
  EXPECT_EQ(store_.stores, 1);
}

TEST_F(OpenFileTest, ACutOnAFullVolumeCutsPendingAppends) {
  ASSERT_TRUE(file_.Append("abcdef", false, AppendMode::kBuffered));
  store_.fail_with = ErrorCode::kNoSpace;
  PendingAttributes cut;
  cut.size = 2;
  ASSERT_TRUE(file_.Alter(true, cut, [&]() -> Result<Node> {
    store_.node.inode.size = 2;
    return store_.node;
  }));
  EXPECT_EQ(ReadAll(), "ab");
}

TEST_F(OpenFileTest, AttributesReadBeforeAFlushEndedAreKnownToBeStale) {
  ASSERT_TRUE(file_.Append("line", false, AppendMode::kBuffered));
  FlushMark mark;
  store_.during_store = [&] {
    mark = context_.marks.Now();
    Inode inode = store_.node.inode;
    EXPECT_FALSE(file_.Overlay(inode));
  };
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_TRUE(context_.marks.FlushedSince(file_.ino(), mark));
  EXPECT_FALSE(context_.marks.FlushedSince(file_.ino(), context_.marks.Now()));
}

TEST_F(OpenFileTest, ScatteredWritesAreFlushedByTheirNumber) {
  for (size_t i = 0; i <= kDirtyRangesMax; ++i) {
    ASSERT_TRUE(file_.Write(static_cast<int64_t>(2 * i), "x", false));
  }
  EXPECT_EQ(store_.stores, 1);
}

// Random writes, reads, stores and failures against a plain string.
TEST_F(OpenFileTest, BehavesLikeAString) {
  Random random(20261121);
  std::string model;
  for (int step = 0; step < 5'000; ++step) {
    const uint64_t offset = random.Below(100);
    switch (random.Below(5)) {
      case 4: {
        const std::string data(1 + random.Below(3), static_cast<char>('A' + random.Below(26)));
        const bool through = random.Below(4) == 0;
        ASSERT_TRUE(
            file_.Append(data, false, through ? AppendMode::kWriteThrough : AppendMode::kBuffered));
        model += data;
        ASSERT_EQ(ReadAll(), model);
        break;
      }
      case 0: {
        const std::string data(1 + random.Below(40), static_cast<char>('a' + random.Below(26)));
        ASSERT_TRUE(file_.Write(static_cast<int64_t>(offset), data, false));
        if (model.size() < offset + data.size()) model.resize(offset + data.size());
        model.replace(offset, data.size(), data);
        break;
      }
      case 1: {
        const size_t length = random.Below(60);
        const std::string expected = offset < model.size() ? model.substr(offset, length) : "";
        ASSERT_EQ(file_.Read(static_cast<int64_t>(offset), length).value(), expected);
        break;
      }
      case 2:
        ASSERT_TRUE(file_.WriteBack());
        break;
      default:
        store_.fail_with = ErrorCode::kIo;
        (void)file_.WriteBack();
        store_.fail_with.reset();
    }
    ASSERT_EQ(file_.Attributes().size, static_cast<int64_t>(model.size()));
  }
}

TEST_F(OpenFileTest, WritersReadersAndStoresTogetherLoseNothing) {
  constexpr int kWriters = 3;
  constexpr int kBytesEach = 400;
  std::vector<std::thread> threads;
  for (int w = 0; w < kWriters; ++w) {
    threads.emplace_back([this, w] {
      for (int i = 0; i < kBytesEach; ++i) {
        const char byte = static_cast<char>('a' + w);
        EXPECT_TRUE(file_.Write(i * kWriters + w, {&byte, 1}, false));
        if (i % 7 == 0) {
          EXPECT_TRUE(file_.WriteBack());
        }
        if (i % 5 == 0) {
          EXPECT_EQ(file_.Read(i * kWriters + w, 1).value(), std::string(1, byte));
        }
      }
    });
  }
  for (std::thread& thread : threads) thread.join();
  std::string expected;
  for (int i = 0; i < kBytesEach; ++i) expected += "abc";
  EXPECT_EQ(ReadAll(), expected);
  ASSERT_TRUE(file_.WriteBack());
  EXPECT_EQ(ReadAll(), expected);
}

}  // namespace
}  // namespace metaring::fusefs
