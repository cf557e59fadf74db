// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/agreement.h"

#include <gtest/gtest.h>

namespace metaring::cluster {
namespace {

using std::chrono::milliseconds;

TEST(Agreement, NamesClocksAndOptionsThatDiffer) {
  const Settings own = {{"node.read_mode", "\"lease\""}};
  const std::map<NodeId, Statement> others = {
      {NodeId(1), {milliseconds(900), own}},
      {NodeId(2), {milliseconds(-3'600'000), {}}},
      {NodeId(3), {milliseconds(5'000), {{"node.read_mode", "\"read_index\""}, {"new.one", "1"}}}},
      {NodeId(4), {}},
      {NodeId(5), {milliseconds(0), {{"node.read_mode", "\"read_index\""}}}}};
  const auto all =
      Disagreements(others, own, [](NodeId node) { return "n" + std::to_string(node.value()); });
  EXPECT_EQ(all, (std::map<std::string, std::string>{
                     {"2 clock", "the wall clock of n2 is 3600 s behind this node's"},
                     {"3 clock", "the wall clock of n3 is 5 s ahead of this node's"},
                     {"node.read_mode",
                      "node.read_mode is \"read_index\" on n3 and 1 more but \"lease\" on this "
                      "node; it should be the same on all nodes"}}));
}

TEST(Agreement, AClockIsAsFarAwayAsItSurelyIs) {
  ManualClock clock(int64_t{100'000} * 1'000'000);
  const int64_t asked_ns = clock.MonotonicNanos();
  const auto offset = [&](int64_t clock_ms) {
    return StatementOf(clock_ms, {}, clock, asked_ns).clock_offset;
  };
  EXPECT_EQ(offset(100'000), milliseconds(0));
  EXPECT_EQ(offset(103'000), milliseconds(3'000));
  EXPECT_EQ(offset(0), std::nullopt);
  // There and back in 800 ms: it was read at 100'400, or 400 ms before or after that.
  clock.Advance(int64_t{800} * 1'000'000);
  EXPECT_EQ(offset(100'700), milliseconds(0));
  EXPECT_EQ(offset(102'400), milliseconds(1'600));
  EXPECT_EQ(offset(98'400), milliseconds(-1'600));
  // In 10 s: that tells an hour, but not a second.
  clock.Advance(int64_t{9'200} * 1'000'000);
  EXPECT_EQ(offset(107'000), std::nullopt);
  EXPECT_EQ(offset(3'705'000), milliseconds(3'595'000));
}

TEST(Agreement, MoreSettingsThanThereCanBeAreNone) {
  const ManualClock clock;
  Settings many;
  for (size_t i = 0; i <= kSettingsMax; ++i) many["option" + std::to_string(i)] = "1";
  EXPECT_TRUE(StatementOf(0, many, clock, 0).settings.empty());
}

}  // namespace
}  // namespace metaring::cluster
