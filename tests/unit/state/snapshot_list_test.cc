// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/snapshot_list.h"

#include <gtest/gtest.h>

namespace metaring::state {
namespace {

void AddReady(SnapshotList& list, int64_t created_ms, bool scheduled) {
  const CheckpointId id = SnapshotIdFrom(static_cast<uint64_t>(created_ms));
  ASSERT_TRUE(list.Add({id, std::to_string(created_ms), created_ms, scheduled}));
  list.EndPinning(id, true);
}

TEST(SnapshotList, HasTheDocumentedBytes) {
  SnapshotList list{1, {1000, 3, 5}};
  EXPECT_EQ(EncodeSnapshotList(list), Bytes("\1\0\xe8\7\3\5\0", 7));
  list.closed_epoch = 6;
  list.snapshots.push_back({CheckpointId(2), "a", 9, true, 4, ListedSnapshot::Phase::kReady, 7});
  const Bytes raw(
      "\1\6\xe8\7\3\5\0"
      "\2\0\0\0\0\0\0\0"
      "\4\0\0\0\0\0\0\0"
      "\2\1\x09\7\1a",
      29);
  EXPECT_EQ(EncodeSnapshotList(list), raw);
  EXPECT_TRUE(DecodeSnapshotList(raw).value() == list);
  EXPECT_FALSE(DecodeSnapshotList(raw.substr(0, 28)));
}

TEST(SnapshotList, AScheduleDeletesOnlyItsOwnAndOnlyAfterASuccess) {
  SnapshotList list;
  ASSERT_TRUE(list.SetSchedule(1000, 1, 500));
  AddReady(list, 600, false);
  AddReady(list, 700, true);
  ASSERT_TRUE(list.Add({SnapshotIdFrom(1100), "failed", 1100, true}));
  list.EndPinning(SnapshotIdFrom(1100), false);
  EXPECT_NE(list.Find("700"), nullptr);
  EXPECT_TRUE(list.schedule.IsDue(1200));
  AddReady(list, 1200, true);
  EXPECT_EQ(list.Find("700"), nullptr);
  EXPECT_NE(list.Find("600"), nullptr);
  EXPECT_FALSE(list.schedule.IsDue(1999));
  EXPECT_TRUE(list.schedule.IsDue(2000));
}

TEST(SnapshotList, AClockThatWasAheadNeitherStopsTheScheduleNorKeepsItsSnapshot) {
  SnapshotList list;
  ASSERT_TRUE(list.SetSchedule(1000, 1, 500));
  AddReady(list, 9'000'000, true);
  EXPECT_TRUE(list.schedule.IsDue(2000));
  AddReady(list, 2000, true);
  EXPECT_NE(list.Find("2000"), nullptr);
  EXPECT_EQ(list.Find("9000000"), nullptr);
  EXPECT_EQ(list.schedule.ProblemAt(4000), "");
  EXPECT_EQ(list.schedule.ProblemAt(303'000), "a snapshot was due 5 minutes ago");
}

TEST(SnapshotList, ADropAndANewSnapshotExcludeEachOther) {
  SnapshotList list;
  const CheckpointId pinning = SnapshotIdFrom(1);
  ASSERT_TRUE(list.Add({pinning, "pinning", 1}));
  EXPECT_FALSE(list.IsOpenAt(0));
  ASSERT_TRUE(list.Close(7));
  list.EndPinning(pinning, true);
  EXPECT_EQ(list.Count(ListedSnapshot::Phase::kReady), 0u);
  ASSERT_TRUE(list.Close(5));  // a delayed earlier drop
  EXPECT_FALSE(list.IsOpenAt(7));
  EXPECT_TRUE(list.IsOpenAt(8));
  AddReady(list, 1000, false);
  EXPECT_EQ(list.Close(9).error().code, ErrorCode::kConflict);
  EXPECT_TRUE(list.IsOpenAt(8));
}

TEST(SnapshotList, EndingTheScheduleDeletesOnlyItsIncompleteSnapshot) {
  SnapshotList list;
  ASSERT_TRUE(list.SetSchedule(1000, 1, 500));
  AddReady(list, 600, true);
  ASSERT_TRUE(list.Add({SnapshotIdFrom(1), "late", 1100, true}));
  ASSERT_TRUE(list.Add({SnapshotIdFrom(2), "manual", 1100, false}));
  ASSERT_TRUE(list.SetSchedule(0, 0, 1200));
  list.EndPinning(SnapshotIdFrom(1), true);
  EXPECT_EQ(list.Find("late"), nullptr);
  EXPECT_NE(list.Find("600"), nullptr);
  EXPECT_NE(list.Find("manual"), nullptr);
}

TEST(SnapshotList, ADeletedSnapshotStaysDeleted) {
  SnapshotList list;
  for (size_t i = 0; i < kSnapshotsMax; ++i) AddReady(list, static_cast<int64_t>(1000 + i), false);
  EXPECT_EQ(list.CheckCanAdd("1000").error().code, ErrorCode::kExists);
  list.Delete(SnapshotIdFrom(1000));
  list.EndPinning(SnapshotIdFrom(1000), true);
  EXPECT_EQ(list.CheckCanAdd("1000").error().code, ErrorCode::kTooBig);
}

}  // namespace
}  // namespace metaring::state
