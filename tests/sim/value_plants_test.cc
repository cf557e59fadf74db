// SPDX-License-Identifier: Apache-2.0
//
// The workload of value files finds each bug that is planted in sharing and reclaiming.
#include <gtest/gtest.h>

#include "kvnode/base/plant.h"
#include "tests/sim/planted.h"
#include "tests/unit/store/logged_store.h"

namespace metaring {
namespace {

class ValuePlantTest : public testing::TestWithParam<Plant> {
 protected:
  ValuePlantTest() { planted = GetParam(); }
  ~ValuePlantTest() override { planted = Plant::kNone; }
};

TEST_P(ValuePlantTest, IsFound) {
  constexpr uint64_t kSeedsMax = 20;
  for (uint64_t seed = 1; seed <= kSeedsMax; ++seed) {
    const store::TemporaryDirectory directory;
    if (!store::RunValueWorkload(directory.path(), seed, 400)) return;
  }
  FAIL() << "no seed up to " << kSeedsMax << " finds it";
}

INSTANTIATE_TEST_SUITE_P(All, ValuePlantTest,
                         testing::Values(Plant::kReclaimedUnderReader, Plant::kHoleCutsValue,
                                         Plant::kHoleInLog, Plant::kSharedSegmentRecycled,
                                         Plant::kLiveFileRemoved));

}  // namespace
}  // namespace metaring
