// SPDX-License-Identifier: Apache-2.0
//
// Quota, and how operations take space under it. A limit of 2000 inodes gives each of four mounts
// an allowance of 10.
#include "fusefs/ops/space.h"

#include <gtest/gtest.h>

#include <deque>
#include <string>

#include "fusefs/meta/quota.h"
#include "tests/unit/fusefs/ops/expect.h"
#include "tests/unit/fusefs/ops/test_volume.h"

namespace metaring::fusefs {
namespace {

TEST(MountQuota, TheAllowanceIsRenewedByWhatIsPublished) {
  Quota quota({.inodes = 2000});
  EXPECT_TRUE(quota.TryTake({.inodes = 6, .bytes = int64_t{1} << 40}));
  const Usage published = quota.unpublished();
  EXPECT_FALSE(quota.TryTake({.inodes = 5}));
  EXPECT_TRUE(quota.TryTake({.inodes = 4}));
  quota.NotePublished(published);
  EXPECT_EQ(quota.unpublished(), Usage{.inodes = 4});
}

TEST(MountQuota, MoreMountsGetSmallerAllowances) {
  Quota quota({.inodes = 2000});
  quota.SetMounts(20);
  EXPECT_FALSE(quota.TryTake({.inodes = 3}));
  EXPECT_TRUE(quota.TryTake({.inodes = 2}));
}

TEST(MountQuota, PublicationIsWantedBeyondHalfOfTheAllowance) {
  Quota quota({.inodes = 2000});
  int wanted = 0;
  quota.NotifyBy([&] { ++wanted; });
  ASSERT_TRUE(quota.TryTake({.inodes = 5}));
  EXPECT_EQ(wanted, 0);
  ASSERT_TRUE(quota.TryTake({.inodes = 1}));
  EXPECT_EQ(wanted, 1);
}

TEST(MountQuota, RoomIsAmpleWithinTheAllowanceWhileATenthIsKnownToBeFree) {
  Quota quota({});
  EXPECT_TRUE(quota.HasAmpleRoom(INT64_MAX));
  quota.SetLimits({.bytes = 2000});
  EXPECT_FALSE(quota.HasAmpleRoom(1));
  quota.NoteBytesUsed(1799);
  EXPECT_TRUE(quota.HasAmpleRoom(10));
  EXPECT_FALSE(quota.HasAmpleRoom(11));
  quota.NoteBytesUsed(1801);
  EXPECT_FALSE(quota.HasAmpleRoom(1));
}

// A mount that never publishes its usage.
struct QuotaMount {
  QuotaMount(const Context& of, Usage limits)
      : quota(limits), ctx{of.kv, of.volume, of.inos, usage, of.clock} {
    ctx.quota = &quota;
  }
  Result<Node> Create(const std::string& name) const {
    return Make(ctx, {kRootIno, name, S_IFREG | 0644, 0, "", {}});
  }

  UsageLedger usage;
  Quota quota;
  Context ctx;
};

TEST(TakingSpace, GrowthBeyondTheAllowanceIsSeenByOtherMountsAtOnce) {
  TestVolume fs;
  const QuotaMount mount(fs.ctx(), {.inodes = 2000});
  for (int i = 0; i < 13; ++i) ASSERT_OK(mount.Create(std::to_string(i)));
  EXPECT_EQ(StatVolume(fs.ctx())->inodes_used, 1U + 3);
  EXPECT_EQ(StatVolume(mount.ctx)->inodes_used, 1U + 13);
}

TEST(TakingSpace, MountsTogetherExceedTheQuotaByAtMostTwoPercent) {
  TestVolume fs;
  std::deque<QuotaMount> mounts;
  for (int i = 0; i < 4; ++i) mounts.emplace_back(fs.ctx(), Usage{.inodes = 400});
  size_t inodes = 1;
  for (size_t i = 0; i < 500; ++i) inodes += mounts[i % 4].Create(std::to_string(i)) ? 1 : 0;
  EXPECT_GE(inodes, 400U);
  EXPECT_LE(inodes, 408U);
}

TEST(TakingSpace, ConcurrentChangesConflictOnlyNearTheLimit) {
  for (const int64_t limit : {1500, 1'000'000}) {
    TestVolume fs;
    QuotaMount mount(fs.ctx(), {.bytes = limit});
    ASSERT_TRUE(mount.quota.TryTake({.bytes = limit / 200}));
    Batch batches[2];
    for (Batch& batch : batches) {
      ASSERT_OK(TakeSpace(mount.ctx, batch, {kRootIno, "f"}, {.bytes = 1000}));
    }
    EXPECT_TRUE(batches[0].Commit(fs.kv())->succeeded);
    EXPECT_EQ(batches[1].Commit(fs.kv())->succeeded, limit > 2000);
  }
}

TEST(TakingSpace, ALoweredLimitStopsGrowthButNeitherRemovalsNorGrantedWrites) {
  TestVolume fs;
  QuotaMount mount(fs.ctx(), {});
  const Node file = WriteAt(mount.ctx, mount.Create("f").value(), 0, "content").value();
  mount.quota.SetLimits({.bytes = 1});
  WriteBackRequest grow;
  grow.ref = file.ref();
  grow.ranges = {{0, "more", 7}};
  grow.size = 11;
  EXPECT_CODE(WriteBack(mount.ctx, grow), ErrorCode::kNoSpace);
  grow.is_granted = true;
  EXPECT_OK(WriteBack(mount.ctx, grow));
  EXPECT_OK(Unlink(mount.ctx, {kRootIno, "f", IfLast::kErase, {}}));
}

}  // namespace
}  // namespace metaring::fusefs
