// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "kvnode/base/random.h"
#include "kvnode/quorum/record.h"

namespace metaring::quorum {
namespace {

Record HistoryWrite(Stamp stamp, uint32_t keep_versions = 3, uint32_t epoch = 1, Actor actor = 1) {
  return {.versions = {{stamp, actor, false, 0, std::to_string(stamp)}},
          .history = {epoch, keep_versions, 0, {}}};
}

Record Joined(Record into, const Record& other) {
  const Record before = into;
  const bool changed = Merge(into, other);
  EXPECT_EQ(changed, into != before);
  return into;
}

std::vector<Stamp> StampsOf(const Record& record) {
  std::vector<Stamp> stamps{record.stamp()};
  for (const Version& each : record.history.older) stamps.push_back(each.stamp);
  return stamps;
}

TEST(LwwHistory, MergeKeepsTheHighestStampsInAnyOrder) {
  Random random(1);
  for (int round = 0; round < 300; ++round) {
    std::set<Stamp> written;
    std::vector<Record> replicas(3);
    for (Record& replica : replicas) {
      for (uint64_t left = 1 + random.Below(5); left > 0; --left) {
        const Stamp stamp = *written.insert(1 + random.Below(12)).first;
        replica = Joined(replica, HistoryWrite(stamp, 3, 1, 1 + random.Below(2)));
      }
    }
    const Record all = Joined(Joined(replicas[0], replicas[1]), replicas[2]);
    EXPECT_EQ(all, Joined(replicas[2], Joined(replicas[1], replicas[0])));
    EXPECT_EQ(all, Joined(replicas[0], Joined(replicas[1], replicas[2])));
    EXPECT_EQ(all, Joined(all, all));
    std::vector<Stamp> highest(written.rbegin(), written.rend());
    highest.resize(std::min<size_t>(highest.size(), 3));
    EXPECT_EQ(StampsOf(all), highest);
  }
}

TEST(LwwHistory, TheNewerPolicyWinsAndNothingTrimmedComesBack) {
  Record record = HistoryWrite(1, 0, 0);
  for (const Stamp stamp : {2, 3}) record = Joined(record, HistoryWrite(stamp));
  EXPECT_EQ(StampsOf(record), (std::vector<Stamp>{3, 2, 1}));
  const Record off = Joined(record, HistoryWrite(4, 0, 2));
  EXPECT_EQ(StampsOf(off), (std::vector<Stamp>{4}));
  EXPECT_EQ(Joined(record, off), off);
  EXPECT_EQ(StampsOf(Joined(Joined(off, HistoryWrite(5, 9, 3)), record)),
            (std::vector<Stamp>{5, 4}));
}

TEST(LwwHistory, TheByteLimitLeavesNoGap) {
  Record large = HistoryWrite(2, 9);
  large.versions.front().value.resize(kOlderBytesMax + 1);
  const Record record = Joined(Joined(HistoryWrite(3, 9), large), HistoryWrite(1, 9));
  EXPECT_EQ(StampsOf(record), (std::vector<Stamp>{3}));
}

TEST(LwwHistory, HasItsDocumentedBytes) {
  const Record record = Joined(HistoryWrite(5), HistoryWrite(7));
  Bytes raw;
  AppendRecord(raw, record);
  EXPECT_EQ(raw, Bytes("\0\x80\x80\x40\1\3\0\2\7\1\0\1"
                       "7\5\1\0\1"
                       "5",
                       18));
  Reader whole(raw);
  EXPECT_EQ(ParseRecord(whole), record);
  raw[8] = 5;
  Reader unordered(raw);
  EXPECT_FALSE(ParseRecord(unordered));
}

}  // namespace
}  // namespace metaring::quorum
