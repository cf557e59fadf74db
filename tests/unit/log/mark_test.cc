// SPDX-License-Identifier: Apache-2.0
#include "kvnode/log/mark.h"

#include <gtest/gtest.h>

#include "kvnode/base/random.h"

namespace metaring::log {
namespace {

void Restart(Mark& mark, Random& random) {
  mark.process = random.Next() | 1;
  mark.opened = mark.durable;
  AddStart(mark.starts, mark.process, mark.opened);
}

void WriteAndRestart(Mark& mark, Random& random, uint64_t restarts_max) {
  for (uint64_t left = random.Below(restarts_max + 1); left > 0; --left) {
    mark.durable += random.Below(3) * random.Below(100);
    Restart(mark, random);
  }
}

HeardMark Reloaded(const HeardMark& heard) {
  Bytes stored;
  heard.AppendTo(stored);
  Reader reader(stored);
  return HeardMark::Parse(reader);
}

TEST(LogMark, AnIntactLogIsAcceptedHoweverManyStartsWereMissed) {
  Random random(1);
  Mark mark;
  Restart(mark, random);
  HeardMark heard;
  for (int round = 0; round < 2'000; ++round) {
    WriteAndRestart(mark, random, random.OneIn(10) ? 200 : 2);
    mark.durable += random.Below(2);
    ASSERT_LE(mark.starts.size(), kStartsBytesMax);
    Mark sent = mark;
    if (random.OneIn(4)) sent.starts.clear();
    ASSERT_LE(heard.Hear(sent), MarkVerdict::kAdvanced) << round;
    heard = Reloaded(heard);
  }
}

TEST(LogMark, AnOldCopyIsNoticedHoweverMuchItHasWrittenSince) {
  for (uint64_t seed = 1; seed <= 500; ++seed) {
    Random random(seed);
    Mark mark;
    Restart(mark, random);
    WriteAndRestart(mark, random, 3);
    Mark copy = mark;
    WriteAndRestart(mark, random, 2);
    ++mark.durable;
    WriteAndRestart(mark, random, 2);
    HeardMark heard;
    ASSERT_EQ(heard.Hear(mark), MarkVerdict::kAdvanced);
    heard = Reloaded(heard);
    Restart(copy, random);
    WriteAndRestart(copy, random, 60);
    ASSERT_EQ(heard.Hear(copy), MarkVerdict::kOldCopy) << seed;
    ++copy.era;
    ASSERT_EQ(heard.Hear(copy), MarkVerdict::kAdvanced) << seed;
    ASSERT_EQ(heard.Hear(mark), MarkVerdict::kOldCopy) << seed;
  }
}

TEST(LogMark, StoredBytesAreFixed) {
  Bytes starts;
  AddStart(starts, 7, 100);
  EXPECT_EQ(starts, ByteView("\7\0\0\0\0\0\0\0d\0\0\0\0\0\0\0", kStartBytes));
  HeardMark heard;
  heard.Hear({1, 8, 300, 300, starts});
  Bytes stored;
  heard.AppendTo(stored);
  EXPECT_EQ(stored, "\x01\x08\xac\x02\xac\x02\x07");
}

}  // namespace
}  // namespace metaring::log
