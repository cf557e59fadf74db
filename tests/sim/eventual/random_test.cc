// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <chrono>
#include <cstdlib>
#include <iostream>

#include "kvnode/base/logging.h"
#include "tests/sim/eventual/random_run.h"

namespace metaring::sim::eventual_world {
namespace {

// Each simulated crash makes the log report an error.
class QuietLog : public testing::Environment {
 public:
  void SetUp() override { ASSERT_TRUE(InitLogging("/dev/null", LogLevel::kError)); }
};
[[maybe_unused]] const testing::Environment* const kQuietLog =
    testing::AddGlobalTestEnvironment(new QuietLog);

uint64_t FromEnvironment(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// METARING_SEED is the first seed. After 20 seeds, more follow until METARING_SECONDS are over.
TEST(EventualRandom, GuaranteesHoldUnderFaults) {
  const uint64_t first = FromEnvironment("METARING_SEED", 1);
  const auto end = std::chrono::steady_clock::now() +
                   std::chrono::seconds(FromEnvironment("METARING_SECONDS", 0));
  RunReport totals;
  uint64_t count = 0;
  for (; count < 20 || std::chrono::steady_clock::now() < end; ++count) {
    const uint64_t seed = first + count;
    const RunReport report = RunRandomly(seed);
    EXPECT_EQ(report.failure, "") << "seed " << seed;
    totals.writes_acknowledged += report.writes_acknowledged;
    totals.reads_checked += report.reads_checked;
    totals.tombstones_purged += report.tombstones_purged;
    totals.map_epochs += report.map_epochs;
  }
  std::cout << count << " seeds, " << totals.writes_acknowledged << " writes, "
            << totals.reads_checked << " reads, " << totals.tombstones_purged << " purges, "
            << totals.map_epochs << " maps\n";
  EXPECT_GT(totals.writes_acknowledged, 50 * count);
  EXPECT_GT(totals.reads_checked, 100 * count);
  EXPECT_GT(totals.tombstones_purged, count);
  EXPECT_GT(totals.map_epochs, 3 * count);
}

TEST(EventualRandom, TheSameSeedGivesTheSameRun) {
  EXPECT_EQ(RunRandomly(2).trace, RunRandomly(2).trace);
}

}  // namespace
}  // namespace metaring::sim::eventual_world
