// SPDX-License-Identifier: Apache-2.0
#include "fusefs/cache/tail_guards.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

namespace metaring::fusefs {
namespace {

// Pages have four bytes.
class TailGuardsTest : public testing::Test {
 protected:
  void Raise(int64_t old_size) {
    guards_.BeginRaise(old_size, old_size + 1, 4);
    guards_.EndRaise(old_size + 1);
  }
  // Writes the pages, in which '.' is a zero byte. The result has '-' for each byte left out.
  std::string Stored(int64_t offset, std::string pages) const {
    std::ranges::replace(pages, '.', '\0');
    std::string stored(pages.size(), '-');
    for (const TailGuards::Part& part : guards_.Filter({offset, pages})) {
      stored.replace(static_cast<size_t>(part.offset - offset), part.data.size(), part.data);
    }
    std::ranges::replace(stored, '\0', '.');
    return stored;
  }

  TailGuards guards_;
};

TEST_F(TailGuardsTest, OnlyTrailingZerosBeyondTheOldEndAreLeftOut) {
  Raise(5);
  EXPECT_EQ(Stored(0, "a...b...c..."), "a...b---c...");
  EXPECT_EQ(Stored(4, "...."), ".---");
  EXPECT_EQ(Stored(4, "b.x."), "b.x-");
  EXPECT_EQ(Stored(4, "b."), "b-");
  EXPECT_EQ(Stored(8, "...."), "....");
}

TEST_F(TailGuardsTest, AFullLastPageNeedsNoGuard) {
  Raise(4);
  EXPECT_EQ(Stored(0, "a......."), "a.......");
}

TEST_F(TailGuardsTest, EachPageKeepsItsLowestEnd) {
  for (const int64_t old_size : {6, 1, 2}) Raise(old_size);
  EXPECT_EQ(Stored(0, "a...b..."), "a---b.--");
}

TEST_F(TailGuardsTest, AGuardEndsWhenItsPageIsFilledAfterTheGrowth) {
  guards_.BeginRaise(5, 7, 4);
  guards_.NoteFilled(4, 8);
  guards_.EndRaise(7);
  guards_.NoteFilled(0, 4);
  EXPECT_EQ(Stored(4, "b..."), "b---");
  guards_.NoteFilled(4, 8);
  EXPECT_EQ(Stored(4, "b..."), "b...");
}

TEST_F(TailGuardsTest, ASlowRaiseDoesNotKeepAGuardThatAnotherHasSatisfied) {
  guards_.BeginRaise(5, 7, 4);
  guards_.BeginRaise(5, 7, 4);
  guards_.EndRaise(6);
  guards_.NoteFilled(4, 8);
  EXPECT_EQ(Stored(4, "b..."), "b---");
  guards_.EndRaise(7);
  guards_.NoteFilled(4, 8);
  EXPECT_EQ(Stored(4, "b..."), "b...");
}

TEST_F(TailGuardsTest, OnlyTheLatestGuardsAreKept) {
  for (int64_t old_size = 1; old_size <= 401; old_size += 4) Raise(old_size);
  EXPECT_EQ(Stored(0, "a..."), "a...");
  EXPECT_EQ(Stored(400, "z..."), "z---");
}

}  // namespace
}  // namespace metaring::fusefs
