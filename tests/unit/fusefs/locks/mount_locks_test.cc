// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/mount_locks.h"

#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <random>
#include <string>
#include <utility>

#include "fusefs/locks/lock_admin.h"
#include "fusefs/locks/lock_rules.h"
#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"
#include "tests/unit/fusefs/locks/locking_mount.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

FileLock Exclusive(uint64_t owner = 1, int64_t first = 0, int64_t last = kLockOffsetMax) {
  return {{{}, owner, LockFamily::kFcntl}, LockMode::kExclusive, first, last, 77, 0};
}

FileLock Shared(uint64_t owner = 1, int64_t first = 0, int64_t last = kLockOffsetMax) {
  FileLock lock = Exclusive(owner, first, last);
  lock.mode = LockMode::kShared;
  return lock;
}

class MountLocksTest : public ::testing::Test {
 protected:
  static constexpr LockOutcome kDone = LockOutcome::kDone;
  static constexpr LockOutcome kBusy = LockOutcome::kBusy;
  using Fault = UnreliableKv::Fault;

  size_t LockKeys() { return fs.CountKeys(keys::LocksPrefix()); }
  Bytes Content() { return fs.Read(*GetAttr(fs.ctx(), file.ref())); }

  TestVolume fs;
  Node file = fs.MakeFile("db", fs.MakeDirectory("data").inode.ino);
  LockingMount a{fs, file, 101};
  LockingMount b{fs, file, 102};
};

TEST_F(MountLocksTest, AnUncontendedLockAndUnlockAreOneWriteEachAndLeaveNothing) {
  EXPECT_EQ(a.Lock(Exclusive()), kDone);
  EXPECT_EQ(a.revalidations, 1);
  EXPECT_EQ(a.Unlock(Exclusive()), kDone);
  EXPECT_EQ(std::pair(a.kv.writes, a.kv.reads), std::pair(2, 1));  // the session is read
  EXPECT_EQ(LockKeys(), 0U);
  EXPECT_FALSE(a.locks.in_use());
}

TEST_F(MountLocksTest, ADowngradeAndAnUnlockFlushFirst) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  a.buffered = "one";
  ASSERT_EQ(a.Lock(Shared()), kDone);
  EXPECT_EQ(Content(), "one");
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  a.buffered = "two";
  ASSERT_EQ(a.Unlock(Exclusive()), kDone);
  EXPECT_EQ(Content(), "two");
}

TEST_F(MountLocksTest, ARequestThatFailsAfterItsGrantLeavesTheEarlierLocks) {
  a.can_revalidate = false;
  EXPECT_FALSE(a.Lock(Exclusive()));
  EXPECT_EQ(LockKeys(), 0U);

  a.can_revalidate = true;
  ASSERT_EQ(a.Lock(Shared()), kDone);
  a.can_revalidate = false;
  EXPECT_FALSE(a.Lock(Exclusive()));
  EXPECT_EQ(b.Lock(Exclusive()), kBusy);
  EXPECT_EQ(b.Lock(Shared()), kDone);
}

TEST_F(MountLocksTest, TheLockIsKeptUntilAFailedFlushSucceeds) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  a.buffered = "late";
  a.flush_error = Error{ErrorCode::kUnavailable, "no leader"};
  EXPECT_TRUE(a.locks.Close(a.ino(), 1, 1));
  EXPECT_FALSE(a.locks.Settle());
  EXPECT_EQ(b.Lock(Exclusive()), kBusy);
  a.flush_error.reset();
  EXPECT_TRUE(a.locks.Settle());
  EXPECT_EQ(b.Lock(Exclusive()), kDone);
  EXPECT_EQ(Content(), "late");
}

TEST_F(MountLocksTest, WhatCanNeverBeFlushedIsDroppedAndReported) {
  for (const ErrorCode code :
       {ErrorCode::kNoSpace, ErrorCode::kCorrupt, ErrorCode::kPermissionDenied}) {
    ASSERT_EQ(a.Lock(Exclusive()), kDone);
    a.buffered = "changes";
    a.flush_error = Error{code, "refused"};
    const auto unlocked = a.Unlock(Exclusive());
    ASSERT_FALSE(unlocked);
    EXPECT_EQ(unlocked.error().code, code);
    EXPECT_EQ(a.buffered, "");
  }
  EXPECT_EQ(b.Lock(Exclusive()), kDone);
}

TEST_F(MountLocksTest, AFailedRequestLeavesTheLockThatAnotherThreadOfItsOwnerGot) {
  ASSERT_EQ(b.Lock(Exclusive()), kDone);
  EXPECT_FALSE(a.Lock(Exclusive(), [&] {
    if (!a.can_revalidate) return true;
    EXPECT_EQ(b.Unlock(Exclusive()), kDone);
    EXPECT_EQ(a.Lock(Exclusive()), kDone);
    a.can_revalidate = false;
    return true;
  }));
  EXPECT_EQ(b.Lock(Exclusive()), kBusy);
}

TEST_F(MountLocksTest, AFailedRequestReleasesWhatNoOtherThreadOfItsOwnerHolds) {
  ASSERT_EQ(b.Lock(Exclusive()), kDone);
  EXPECT_FALSE(a.Lock(Exclusive(1, 0, 29), [&] {
    if (!a.can_revalidate) return true;
    EXPECT_EQ(b.Unlock(Exclusive()), kDone);
    EXPECT_EQ(a.Lock(Exclusive(1, 10, 39)), kDone);
    EXPECT_EQ(a.Unlock(Exclusive(1, 10, 19)), kDone);
    a.can_revalidate = false;
    return true;
  }));
  EXPECT_EQ(b.Lock(Exclusive(1, 0, 19)), kDone);
  EXPECT_EQ(b.Lock(Shared(1, 20, 20)), kBusy);
  EXPECT_EQ(b.Lock(Shared(1, 39, 39)), kBusy);
}

TEST_F(MountLocksTest, TwoOverlappingRequestsThatFailLeaveNoLock) {
  a.can_revalidate = false;
  a.at_next_revalidation = [&] {
    EXPECT_FALSE(a.Lock(Exclusive()));
    EXPECT_EQ(b.Lock(Exclusive()), kBusy);
    EXPECT_EQ(b.Lock(Shared()), kDone);
  };
  EXPECT_FALSE(a.Lock(Shared()));
  EXPECT_EQ(b.Lock(Exclusive()), kDone);
}

TEST_F(MountLocksTest, AFailedUpgradeDuringADowngradeLeavesASharedLock) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  a.at_next_revalidation = [&] { a.FailToLock(Exclusive()); };
  ASSERT_EQ(a.Lock(Shared()), kDone);
  EXPECT_EQ(b.Lock(Exclusive()), kBusy);
  EXPECT_EQ(b.Lock(Shared()), kDone);
}

TEST_F(MountLocksTest, AFailedRequestDoesNotKeepARangeThatWasUnlockedDuringAnEarlierOne) {
  a.at_next_revalidation = [&] {
    a.at_next_revalidation = [&] { EXPECT_EQ(a.Unlock(Exclusive(1, 0, 9)), kDone); };
    EXPECT_EQ(a.Lock(Exclusive(1, 0, 9)), kDone);
    a.FailToLock(Exclusive(1, 0, 9));
  };
  ASSERT_EQ(a.Lock(Exclusive(2, 100, 100)), kDone);
  EXPECT_EQ(b.Lock(Exclusive(1, 0, 9)), kDone);
}

TEST_F(MountLocksTest, AFailedRequestKeepsAnUpgradeThatOvertookItsSharedLock) {
  a.at_next_revalidation = [&] {
    a.at_next_revalidation = [&] { EXPECT_EQ(a.Lock(Exclusive(1, 0, 9)), kDone); };
    EXPECT_EQ(a.Lock(Shared(1, 0, 9)), kDone);
    a.FailToLock(Exclusive(1, 0, 9));
  };
  ASSERT_EQ(a.Lock(Exclusive(2, 100, 100)), kDone);
  EXPECT_EQ(b.Lock(Shared(1, 0, 9)), kBusy);
}

TEST_F(MountLocksTest, OwnersOfLostLocksDoNotWaitForEachOther) {
  ASSERT_EQ(a.Lock(Shared(1)), kDone);
  ASSERT_EQ(a.Lock(Shared(2)), kDone);
  a.Renew(103);
  const auto upgraded = a.Lock(Exclusive(1), [] { return false; });
  ASSERT_FALSE(upgraded);
  EXPECT_EQ(upgraded.error().code, ErrorCode::kIo);
}

TEST_F(MountLocksTest, ALockThatItsCallerRejectsIsReleased) {
  const auto reject = []() -> Status { return Fail(ErrorCode::kIo, "the file lost changes"); };
  EXPECT_FALSE(a.locks.Lock(
      a.ino(), {Exclusive(), 1, false}, [] { return false; }, reject));
  EXPECT_EQ(b.Lock(Exclusive()), kDone);
}

TEST_F(MountLocksTest, AFailedFlushIsReportedEvenIfTheReleaseWaitsForDirtyPages) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  a.buffered = "too much";
  a.flush_error = Error{ErrorCode::kNoSpace, "full"};
  a.has_dirty_pages = true;
  const auto unlocked = a.Unlock(Exclusive());
  ASSERT_FALSE(unlocked);
  EXPECT_EQ(unlocked.error().code, ErrorCode::kNoSpace);
  EXPECT_EQ(b.Lock(Exclusive()), kBusy);
  a.has_dirty_pages = false;
  EXPECT_TRUE(a.locks.Settle());
  EXPECT_EQ(b.Lock(Exclusive()), kDone);
}

TEST_F(MountLocksTest, AWriteThatIsOnItsWayWhenTheLockIsBrokenNeverLands) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  a.kv.fault = Fault::kDelayed;
  ASSERT_FALSE(a.Write("late"));
  EXPECT_EQ(EvictSession(fs.kv(), SessionId{101}), 1U);
  EXPECT_FALSE(a.kv.Deliver());
  // The mount has not heard of its eviction yet.
  EXPECT_EQ(a.Write("later").error().code, ErrorCode::kIo);
  EXPECT_EQ(Content(), "");
  EXPECT_TRUE(a.locks.IsLostHandle(a.ino(), 1));
  EXPECT_EQ(a.locks.LostWriters(), (std::vector<LockHolder>{{a.ino(), 77}}));
}

TEST_F(MountLocksTest, AnEvictedHolderCannotChangeXattrs) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  ASSERT_TRUE(SetXattr(a.Fenced(), {a.ref(), "user.state", "old"}));
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_FALSE(SetXattr(a.Fenced(), {a.ref(), "user.state", "late"}));
  EXPECT_FALSE(RemoveXattr(a.Fenced(), a.ref(), "user.state"));
  EXPECT_EQ(GetXattr(fs.ctx(), a.ref(), "user.state").value_or("?"), "old");
}

TEST_F(MountLocksTest, ALostLockFencesTheFileUntilItIsReleased) {
  ASSERT_EQ(a.Lock(Exclusive(1, 0, 9)), kDone);
  a.buffered = "late";
  ASSERT_TRUE(fs.kv().Delete(keys::Session(SessionId{101})));
  a.Renew(103);
  EXPECT_EQ(a.Lock(Exclusive(2, 0, 0)), kBusy);
  EXPECT_EQ(a.Lock(Exclusive(1, 0, 9)).error().code, ErrorCode::kIo);
  EXPECT_TRUE(a.locks.Settle());
  EXPECT_EQ(a.Write("later").error().code, ErrorCode::kIo);
  EXPECT_EQ(a.Unlock(Exclusive()).error().code, ErrorCode::kIo);
  EXPECT_EQ(Content(), "");
  EXPECT_TRUE(a.locks.LostWriters().empty());
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  EXPECT_TRUE(a.Write("anew"));
}

TEST_F(MountLocksTest, ALostExclusiveLockForbidsTheReplayOfEarlierChanges) {
  const int64_t before_ns = fs.clock().MonotonicNanos();
  EXPECT_EQ(a.locks.FenceKeySince(before_ns), Bytes());
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  EXPECT_EQ(a.locks.FenceKeySince(before_ns), keys::Session(SessionId{101}));
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_FALSE(a.locks.FenceKeySince(before_ns));
  EXPECT_TRUE(a.locks.FenceKeySince(fs.clock().MonotonicNanos() + 1));
}

TEST_F(MountLocksTest, AnUnlockThatFindsItsLockBrokenGivesUpAllChanges) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_FALSE(a.Unlock(Exclusive()));
  EXPECT_TRUE(a.locks.is_abandoning());
  EXPECT_FALSE(a.locks.Confirm());
  a.locks.Settle();
  EXPECT_TRUE(a.locks.Confirm());
}

TEST_F(MountLocksTest, ARepeatedUnlockFindsThatItsLockWasBroken) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  const int64_t locked_ns = fs.clock().MonotonicNanos();
  a.kv.fault = Fault::kDelayed;
  ASSERT_EQ(a.Unlock(Exclusive()), kDone);
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  a.locks.Settle();
  EXPECT_FALSE(a.locks.FenceKeySince(locked_ns));
}

TEST_F(MountLocksTest, AnExclusiveLockThatWasReleasedIsNotLostLater) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  ASSERT_EQ(a.Lock(Shared()), kDone);
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_FALSE(a.Unlock(Exclusive()));
  EXPECT_FALSE(a.locks.is_abandoning());
}

TEST_F(MountLocksTest, AnEvictedMountDoesNotWriteItsLocksBack) {
  ASSERT_EQ(a.Lock(Exclusive(1, 0, 0)), kDone);
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_FALSE(a.Lock(Exclusive(1, 5, 5)));
  EXPECT_TRUE(a.locks.IsLost(a.ino()));
  EXPECT_TRUE(a.locks.needs_renewal());
  EXPECT_EQ(LockKeys(), 0U);
}

TEST_F(MountLocksTest, AnEvictedMountGetsNoLockBeforeItHasANewSession) {
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_FALSE(a.Lock(Exclusive()));
  EXPECT_TRUE(a.locks.needs_renewal());
  a.Renew(103);
  EXPECT_EQ(a.Lock(Exclusive()), kDone);
  EXPECT_EQ(b.Lock(Exclusive()), kBusy);
}

TEST_F(MountLocksTest, AnEvictedHolderChangesNoOtherFile) {
  EXPECT_TRUE(a.locks.Confirm());
  EXPECT_EQ(a.kv.reads, 0);
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  EXPECT_TRUE(a.locks.Confirm());
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_EQ(a.locks.Confirm().error().code, ErrorCode::kIo);
}

TEST_F(MountLocksTest, AnUnlockReportsThatTheLockWasBroken) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  ASSERT_EQ(b.Lock(Exclusive()), kDone);
  const Result<LockOutcome> unlocked = a.Unlock(Exclusive());
  ASSERT_FALSE(unlocked);
  EXPECT_EQ(unlocked.error().code, ErrorCode::kIo);
  a.Renew(103);
  EXPECT_EQ(a.Lock(Exclusive()), kBusy);
}

TEST_F(MountLocksTest, ASignOfEvictionIsVerifiedOnce) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  a.kv.reads = 0;
  EXPECT_TRUE(a.locks.VerifySession(1));
  EXPECT_TRUE(a.locks.VerifySession(1));
  EXPECT_EQ(a.kv.reads, 1);
  ASSERT_TRUE(EvictSession(fs.kv(), SessionId{101}));
  EXPECT_FALSE(a.locks.IsLost(a.ino()));
  EXPECT_TRUE(a.locks.VerifySession(2));
  EXPECT_TRUE(a.locks.IsLost(a.ino()));
}

TEST_F(MountLocksTest, NothingIsChangedWhileTheSessionMayHaveExpired) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  fs.clock().Advance(kTestLeaseNanos);
  EXPECT_EQ(a.locks.FenceKey(Ino{999}).error().code, ErrorCode::kDeadlineExceeded);
  a.Renew(101);
  EXPECT_TRUE(a.Write("still mine"));
}

TEST_F(MountLocksTest, ASilentHolderIsBrokenAfterOneLeaseAndARenewingOneNever) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  const auto try_a_second_later = [&] {
    fs.clock().Advance(kSecondNanos);
    b.Renew(102);
    return b.Lock(Exclusive());
  };
  for (int second = 0; second <= 50; ++second) {
    if (second % 5 == 0) a.Renew(101);
    ASSERT_EQ(try_a_second_later(), kBusy);
  }
  for (int second = 1; second < 20; ++second) ASSERT_EQ(try_a_second_later(), kBusy);
  EXPECT_EQ(try_a_second_later(), kDone);
  EXPECT_FALSE(*fs.kv().Get(keys::Session(SessionId{101})));
}

TEST_F(MountLocksTest, AnOutageOfTheObserverDoesNotCountAgainstTheHolder) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  ASSERT_EQ(b.Lock(Exclusive()), kBusy);
  fs.clock().Advance(3 * kTestLeaseNanos);
  b.Renew(102);
  EXPECT_EQ(b.Lock(Exclusive()), kBusy);
}

TEST_F(MountLocksTest, AHolderThatLocksAgainDoesNotOvertakeAWaiter) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  const auto relock = [&] {
    EXPECT_EQ(a.Unlock(Exclusive()), kDone);
    return a.Lock(Exclusive()) == kBusy;
  };
  EXPECT_EQ(b.Lock(Exclusive(), relock), kDone);
}

TEST_F(MountLocksTest, AnInterruptedWaiterLeavesTheQueue) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  const auto interrupt = [&] {
    const auto listed = ListLocks(fs.kv());
    EXPECT_EQ(listed->size(), 2U);
    EXPECT_EQ(listed->back().path, "/data/db");
    EXPECT_NE(listed->back().lock.ticket, 0U);
    return false;
  };
  EXPECT_EQ(b.Lock(Exclusive(), interrupt), LockOutcome::kInterrupted);
  EXPECT_EQ(ListLocks(fs.kv())->size(), 1U);
}

TEST_F(MountLocksTest, TwoUpgradesAreADeadlock) {
  ASSERT_EQ(a.Lock(Shared()), kDone);
  ASSERT_EQ(b.Lock(Shared()), kDone);
  std::optional<LockOutcome> second;
  const auto upgrade_too = [&] {
    if (!second) second = *b.Lock(Exclusive(), [] { return false; });
    return b.Unlock(Exclusive()).has_value();
  };
  EXPECT_EQ(a.Lock(Exclusive(), upgrade_too), kDone);
  EXPECT_EQ(second, LockOutcome::kDeadlock);
}

TEST_F(MountLocksTest, ALockThatArrivesAfterItsErrorIsRemoved) {
  a.kv.fault = Fault::kDelayed;
  ASSERT_FALSE(a.Lock(Exclusive()));
  a.locks.Settle();
  ASSERT_TRUE(a.kv.Deliver());
  fs.clock().Advance(3 * kSecondNanos);
  a.locks.Settle();
  EXPECT_EQ(LockKeys(), 0U);
}

TEST_F(MountLocksTest, AMountWithoutASessionRespectsLocksButRecordsNone) {
  LockingMount reader(fs, file, 0);
  ASSERT_EQ(a.Lock(Exclusive(1, 0, 0)), kDone);
  EXPECT_EQ(reader.Lock(Shared(1, 0, 0)), kBusy);
  EXPECT_EQ(reader.Lock(Shared(1, 1, 1)), kDone);
  EXPECT_EQ(reader.Lock(Exclusive(1, 2, 2)), LockOutcome::kNotAllowed);
  EXPECT_EQ(reader.Unlock(Shared()), kDone);
  EXPECT_EQ(reader.kv.writes, 0);
}

TEST_F(MountLocksTest, LocksOfAnotherKeyspaceAreVoid) {
  ASSERT_EQ(a.Lock(Exclusive()), kDone);
  b.kv.keyspace = KeyspaceId{2};
  EXPECT_TRUE(ListLocks(b.kv)->empty());
  EXPECT_EQ(b.Lock(Exclusive()), kDone);
  EXPECT_EQ(b.Unlock(Exclusive()), kDone);
  EXPECT_EQ(LockKeys(), 0U);
}

TEST_F(MountLocksTest, ASweepDeletesOnlyWhatNoSessionOwns) {
  ASSERT_EQ(a.Lock(Shared()), kDone);
  ASSERT_EQ(b.Lock(Shared()), kDone);
  ASSERT_TRUE(fs.kv().Put(keys::Locks(Ino{999}), "\xff"));
  ASSERT_TRUE(fs.kv().Delete(keys::Session(SessionId{101})));
  EXPECT_EQ(*SweepLocks(fs.kv()), (std::map<SessionId, uint64_t>{{SessionId{101}, 1}}));
  EXPECT_EQ(LockKeys(), 2U);
  EXPECT_TRUE(b.Write("still mine"));
}

TEST_F(MountLocksTest, AFileHasALimitedNumberOfLocks) {
  LocksRecord full;
  for (int64_t i = 1; i < static_cast<int64_t>(kLocksPerFileMax); ++i) {
    full.held.emplace_back(Shared(1, 2 * i, 2 * i)).owner.session = SessionId{102};
  }
  ASSERT_TRUE(StoreLocks(fs.kv(), a.ino(), {}, full));
  ASSERT_EQ(a.Lock(Shared(1, 0, 9)), kDone);
  EXPECT_EQ(a.Lock(Shared(1, 20, 29)), LockOutcome::kTooMany);
  EXPECT_EQ(a.Unlock(Shared(1, 4, 5)), LockOutcome::kTooMany);
  EXPECT_EQ(a.Lock(Shared(1, 10, 29)), kDone);
  EXPECT_EQ(a.Unlock(Shared()), kDone);
}

// What a program believes to hold never conflicts, whatever becomes of the requests.
TEST_F(MountLocksTest, LostAndLateRequestsNeverGrantConflictingLocks) {
  std::mt19937_64 random(22);
  std::vector<FileLock> believed;
  int granted = 0;
  for (int step = 0; step < 3000; ++step) {
    const uint64_t which = random() % 2;
    LockingMount& mount = which == 0 ? a : b;
    const auto first = static_cast<int64_t>(random() % 8);
    FileLock lock = Exclusive(random() % 2, first, first + static_cast<int64_t>(random() % 4));
    if (random() % 2 == 0) lock.mode = LockMode::kShared;
    FileLock named = lock;
    named.owner.session = SessionId{101 + which};
    mount.kv.fault = random() % 4 == 0 ? static_cast<Fault>(1 + random() % 3) : Fault::kNone;
    if (random() % 2 == 0) {
      ASSERT_EQ(mount.Unlock(lock), kDone);
      RemoveLock(believed, named);
    } else if (const auto outcome = mount.Lock(lock); outcome == kDone) {
      ASSERT_EQ(FindConflict(believed, named), nullptr) << "step " << step;
      AddLock(believed, named);
      ++granted;
    } else if (!outcome) {
      for (const FileLock& part : DowngradedParts(believed, named)) AddLock(believed, part);
    }
    mount.kv.fault = Fault::kNone;
    if (random() % 8 == 0) mount.kv.Deliver();
    if (random() % 8 == 0) mount.locks.Settle();
  }
  EXPECT_GT(granted, 300);
  fs.clock().Advance(3 * kSecondNanos);
  a.locks.ReleaseAll();
  b.locks.ReleaseAll();
  EXPECT_EQ(LockKeys(), 0U);
}

}  // namespace
}  // namespace metaring::fusefs
