// SPDX-License-Identifier: Apache-2.0
#include "kvnode/watch/cursor.h"

#include <gtest/gtest.h>

#include "kvnode/base/random.h"

namespace metaring::watch {
namespace {

Cursor AfterWrites(size_t slots, size_t writes) {
  Random random(1);
  Cursor cursor{{0xfeedbeef, 0}, std::vector<uint64_t>(slots), {}};
  for (size_t i = 0; i < writes; ++i) ++cursor.positions[random.Below(slots)];
  return cursor;
}

TEST(WatchCursor, AnyCursorSurvivesItsText) {
  Random random(2);
  for (int round = 0; round < 500; ++round) {
    Cursor cursor{{static_cast<uint32_t>(random.Next()), random.Next() >> 4}, {}, {}};
    const uint64_t shift = 4 + random.Below(60);
    for (uint64_t slot = 0, slots = 1 + random.Below(40); slot < slots; ++slot) {
      const bool repeats = slot > 0 && random.OneIn(3);
      const uint64_t fresh = random.OneIn(20) ? kPositionMax : random.Next() >> shift;
      cursor.positions.push_back(repeats ? cursor.positions.back() : fresh);
      if (random.OneIn(20)) cursor.partial[SlotId(static_cast<uint16_t>(slot))] = UINT32_MAX;
      if (random.OneIn(20)) cursor.pins[{SlotId(static_cast<uint16_t>(slot)), fresh}] = UINT32_MAX;
    }
    if (random.OneIn(2)) cursor.expected = static_cast<ChainHash>(random.Next() | 1);
    const Result<Cursor> parsed = ParseCursor(FormatCursor(cursor));
    ASSERT_TRUE(parsed) << round;
    EXPECT_TRUE(*parsed == cursor) << round;
  }
}

TEST(WatchCursor, TheTextOfAStoredCursorKeepsItsMeaning) {
  const Cursor cursor{{7, 1000}, {0, 0, 9, 12, 12, 3}, {{SlotId(2), 4}}};
  EXPECT_EQ(FormatCursor(cursor), "wAAAABwB9JkyBwmuiyTJkkc");
}

TEST(WatchCursor, ItIsCompactWithThousandsOfSlots) {
  EXPECT_LE(FormatCursor(AfterWrites(65'536, 0)).size(), 32U);
  EXPECT_LE(FormatCursor(AfterWrites(4096, 10)).size(), 80U);
  EXPECT_LE(FormatCursor(AfterWrites(1024, 10'000)).size(), 900U);
  EXPECT_LE(FormatCursor(AfterWrites(1024, 1'000'000)).size(), 1500U);
  EXPECT_TRUE(*ParseCursor(FormatCursor(AfterWrites(65'536, 99))) == AfterWrites(65'536, 99));
}

TEST(WatchCursor, CutOrMistypedTextIsRefused) {
  const std::string text = FormatCursor(AfterWrites(64, 500));
  for (size_t at = 0; at < text.size(); ++at) {
    EXPECT_FALSE(ParseCursor(text.substr(0, at))) << at;
    std::string mistyped = text;
    mistyped[at] = text[at] == 'A' ? 'B' : 'A';
    EXPECT_EQ(ParseCursor(mistyped).error().code, ErrorCode::kInvalidArgument) << at;
  }
  EXPECT_FALSE(ParseCursor(text + "A"));
  EXPECT_FALSE(ParseCursor(std::string(kCursorTextBytesMax + 1, 'w')));
}

}  // namespace
}  // namespace metaring::watch
