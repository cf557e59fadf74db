// SPDX-License-Identifier: Apache-2.0
#include "fusefs/locks/lock_rules.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <optional>
#include <random>
#include <string>

#include "fusefs/meta/codec.h"
#include "fusefs/meta/keys.h"

namespace metaring::fusefs {
namespace {

constexpr LockMode kRead = LockMode::kShared;
constexpr LockMode kWrite = LockMode::kExclusive;

FileLock Range(uint64_t owner, LockMode mode, int64_t first, int64_t last, uint64_t ticket = 0) {
  return {{SessionId{1}, owner, LockFamily::kFcntl}, mode, first, last, 0, ticket};
}

// One file in the kernel, with an open file description for each owner.
class KernelLocks {
 public:
  static constexpr uint64_t kOwners = 4;

  KernelLocks() {
    const int file = ::memfd_create("locks", 0);
    const std::string path = "/proc/self/fd/" + std::to_string(file);
    for (int& descriptor : descriptors_) descriptor = ::open(path.c_str(), O_RDWR);
    ::close(file);
  }
  ~KernelLocks() {
    for (const int descriptor : descriptors_) ::close(descriptor);
  }
  KernelLocks(const KernelLocks&) = delete;
  KernelLocks& operator=(const KernelLocks&) = delete;

  bool Set(const FileLock& lock, bool unlock) const {
    struct flock range = ToFlock(lock);
    if (unlock) range.l_type = F_UNLCK;
    return ::fcntl(descriptors_.at(lock.owner.id), F_OFD_SETLK, &range) == 0;
  }
  // The conflicting lock, without an owner.
  std::optional<FileLock> Test(const FileLock& lock) const {
    struct flock range = ToFlock(lock);
    EXPECT_EQ(::fcntl(descriptors_.at(lock.owner.id), F_OFD_GETLK, &range), 0);
    if (range.l_type == F_UNLCK) return std::nullopt;
    return Range(0, range.l_type == F_WRLCK ? kWrite : kRead, range.l_start,
                 range.l_len == 0 ? kLockOffsetMax : range.l_start + range.l_len - 1);
  }

 private:
  static struct flock ToFlock(const FileLock& lock) {
    struct flock range {};
    range.l_type = lock.mode == kWrite ? F_WRLCK : F_RDLCK;
    range.l_start = lock.first;
    range.l_len = lock.last == kLockOffsetMax ? 0 : lock.last - lock.first + 1;
    return range;
  }

  std::array<int, kOwners> descriptors_{};
};

// Near both ends of the range of offsets.
FileLock RandomRange(std::mt19937_64& random) {
  const auto offset = [&] {
    const auto small = static_cast<int64_t>(random() % 24);
    return random() % 8 == 0 ? kLockOffsetMax - small % 3 : small;
  };
  const int64_t a = offset();
  const int64_t b =
      random() % 2 == 0 && a < 100 ? a + static_cast<int64_t>(random() % 3) : offset();
  const uint64_t owner = random() % KernelLocks::kOwners;
  return Range(owner, random() % 3 == 0 ? kWrite : kRead, std::min(a, b), std::max(a, b));
}

// The kernel may name any conflicting lock, but it must be one of ours, byte for byte.
void ExpectSameConflict(const KernelLocks& kernel, const std::vector<FileLock>& held,
                        const FileLock& probe) {
  const std::optional<FileLock> theirs = kernel.Test(probe);
  ASSERT_EQ(FindConflict(held, probe) != nullptr, theirs.has_value());
  if (!theirs) return;
  ASSERT_TRUE(std::any_of(held.begin(), held.end(), [&](const FileLock& ours) {
    return ours.owner != probe.owner && ours.mode == theirs->mode && ours.first == theirs->first &&
           ours.last == theirs->last;
  }));
}

TEST(LockRules, RandomRequestsEndAsInTheKernel) {
  size_t refused = 0;
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    std::mt19937_64 random(seed);
    const KernelLocks kernel;
    std::vector<FileLock> held;
    for (int step = 0; step < 500; ++step) {
      const FileLock lock = RandomRange(random);
      const bool unlock = random() % 5 < 2;
      const bool possible = unlock || FindConflict(held, lock) == nullptr;
      ASSERT_EQ(kernel.Set(lock, unlock), possible) << "step " << step;
      const std::vector<FileLock> before = held;
      if (unlock) {
        const bool removed = RemoveLock(held, lock);
        ASSERT_EQ(removed, held != before);
      } else if (possible) {
        AddLock(held, lock);
        ASSERT_EQ(IsHeld(before, lock), held == before);
      } else {
        ++refused;
      }
      for (int i = 0; i < 4; ++i) {
        ASSERT_NO_FATAL_FAILURE(ExpectSameConflict(kernel, held, RandomRange(random)));
      }
    }
  }
  EXPECT_GT(refused, 1000U);
}

TEST(LockRules, FamiliesDoNotConflictButSessionsDo) {
  const std::vector<FileLock> held{Range(1, kWrite, 0, kLockOffsetMax)};
  FileLock other = held[0];
  other.owner.family = LockFamily::kFlock;
  EXPECT_EQ(FindConflict(held, other), nullptr);
  other = held[0];
  other.owner.session = SessionId{2};
  EXPECT_NE(FindConflict(held, other), nullptr);
}

TEST(LockRules, ADowngradeIsWhatWasExclusive) {
  const std::vector<FileLock> held{Range(1, kWrite, 2, 4), Range(1, kRead, 5, 6),
                                   Range(1, kWrite, 7, 20), Range(2, kWrite, 0, 1)};
  EXPECT_EQ(DowngradedParts(held, Range(1, kRead, 3, 9)),
            (std::vector{Range(1, kRead, 3, 4), Range(1, kRead, 7, 9)}));
  EXPECT_TRUE(DowngradedParts(held, Range(1, kWrite, 3, 9)).empty());
}

TEST(LockRules, AWaiterThatCouldBeGrantedIsNotOvertaken) {
  LocksRecord record;
  record.waiting = {Range(1, kWrite, 0, 9, 1), Range(2, kWrite, 0, 9, 2)};
  EXPECT_EQ(FindBlocker(record, record.waiting[0], Yield::kToReady), nullptr);
  EXPECT_EQ(FindBlocker(record, record.waiting[1], Yield::kToReady), record.waiting.data());
  EXPECT_EQ(FindBlocker(record, Range(3, kRead, 9, 9), Yield::kToReady), record.waiting.data());
  EXPECT_EQ(FindBlocker(record, Range(3, kWrite, 10, 10), Yield::kToAll), nullptr);
}

TEST(LockRules, AReaderPassesABlockedWriterUnlessItYields) {
  LocksRecord record;
  record.held = {Range(1, kRead, 0, 9)};
  record.waiting = {Range(2, kWrite, 0, 9, 1)};
  EXPECT_EQ(FindBlocker(record, Range(3, kRead, 0, 9), Yield::kToReady), nullptr);
  EXPECT_EQ(FindBlocker(record, Range(3, kRead, 0, 9), Yield::kToAll), record.waiting.data());
}

TEST(LockRules, OnlyACycleIsADeadlock) {
  LocksRecord record;
  record.held = {Range(1, kWrite, 1, 1), Range(2, kWrite, 2, 2), Range(3, kWrite, 3, 3)};
  record.waiting = {Range(1, kWrite, 2, 2, 1)};
  EXPECT_FALSE(WouldDeadlock(record, Range(3, kWrite, 1, 1)));
  record.waiting.push_back(Range(2, kWrite, 3, 3, 2));
  EXPECT_TRUE(WouldDeadlock(record, Range(3, kWrite, 1, 1)));
  EXPECT_FALSE(WouldDeadlock(record, Range(4, kWrite, 1, 3)));
}

TEST(LockRecord, IsDecodedAsItWasEncoded) {
  LocksRecord record{KeyspaceId{7}, {Ino{5}, "db"}, {Range(~uint64_t{0}, kWrite, 3, 4)}, {}};
  record.waiting.push_back(
      {{SessionId{9}, 2, LockFamily::kFlock}, kRead, 0, kLockOffsetMax, 42, 8});
  EXPECT_EQ(*DecodeLocks(EncodeLocks(record)), record);
  record.held[0].last = 2;
  EXPECT_EQ(DecodeLocks(EncodeLocks(record)).error().code, ErrorCode::kCorrupt);
  EXPECT_FALSE(DecodeLocks("\xff"));
}

// Released versions of `fusefs check` skip what is under the volume's keys.
TEST(LockRecord, ItsKeysAreVolumeKeysInOnePlace) {
  EXPECT_EQ(keys::Locks(Ino{33}), "/~/k0000000000011/l");
  EXPECT_EQ(keys::LockFence(Ino{33}, SessionId{2}), "/~/k0000000000011/s0000000000002");
  EXPECT_TRUE(keys::IsVolumeKey(keys::Locks(Ino{33})));
  EXPECT_EQ(keys::ParseLocks(keys::Locks(Ino{33})), Ino{33});
  EXPECT_FALSE(keys::ParseLocks(keys::LockFence(Ino{33}, SessionId{2})));
}

}  // namespace
}  // namespace metaring::fusefs
