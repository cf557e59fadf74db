// SPDX-License-Identifier: Apache-2.0
#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "tests/sim/eventual/world.h"

namespace metaring::sim::eventual_world {
namespace {

class EventualClocks : public testing::Test {
 protected:
  static constexpr NodeId kLoner{1};
  static constexpr NodeId kWitness{2};
  static constexpr NodeId kWriter{3};
  static constexpr int64_t kDayMillis = 86'400'000;

  void SetClocks(int64_t offset_ms) {
    for (const NodeId id : world_.Members()) world_.node(id).clock_offset_ms = offset_ms;
    world_.Run(1'100);
  }
  void Stop(NodeId id) {
    world_.node(id).Crash();
    world_.Run(200);
  }
  // Leaves writes on kLoner alone, and stops it.
  void StrandWrites() {
    world_.route = [](NodeId, NodeId) { return std::optional<int64_t>(); };
    for (int i = 0; i < 3; ++i) EXPECT_FALSE(world_.Put(kLoner, "k", "stranded", Level::kQuorum));
    Stop(kLoner);
    world_.route = nullptr;
  }
  void ExpectRefusal(NodeId via) {
    const auto put = world_.Put(via, "k", "later", Level::kQuorum);
    ASSERT_FALSE(put);
    EXPECT_NE(put.error().message.find("clock"), std::string::npos) << put.error().message;
  }
  void ExpectThatAWriteStays() {
    world_.Run(5'000);
    ASSERT_TRUE(world_.Put(kWriter, "k", "last", Level::kQuorum));
    world_.Run(2'000);
    EXPECT_EQ(world_.Get(kLoner, "k", Level::kAll).value().value, "last");
  }

  World world_{Settings()};
};

TEST_F(EventualClocks, ANodeThatStartsWithAWrongClockStoresNoWrite) {
  for (const Level level : {Level::kOne, Level::kQuorum}) {
    World world({.version = placement::kClusterVersion2});
    world.node(kLoner).clock_offset_ms = kDayMillis;
    EXPECT_FALSE(world.Put(kLoner, "k", "future", level));
    EXPECT_EQ(world.Totals().records, 0U);
  }
}

TEST_F(EventualClocks, OneContradictionStopsAWriteWhileTheThirdNodeIsDown) {
  Stop(kWriter);
  world_.node(kLoner).clock_offset_ms = kDayMillis;
  world_.Run(1'100);
  EXPECT_FALSE(world_.Put(kLoner, "k", "future", Level::kQuorum));
  EXPECT_FALSE(world_.Put(kLoner, "k", "future", Level::kOne));
  EXPECT_EQ(world_.Totals().records, 0U);
}

TEST_F(EventualClocks, ANodeThatIsCutOffNoticesAStepOfItsClock) {
  world_.Run(1'100);
  world_.Isolate(kLoner);
  world_.Run(3'000);
  EXPECT_TRUE(world_.Put(kLoner, "k", "now", Level::kOne));
  world_.node(kLoner).clock_offset_ms = kDayMillis;
  EXPECT_FALSE(world_.Put(kLoner, "k", "future", Level::kOne));
}

TEST_F(EventualClocks, AWitnessOfAWrongClockStopsWritesThatAStrandedOneWouldReplace) {
  Stop(kWriter);  // it never learns that the clocks were wrong
  SetClocks(kDayMillis);
  StrandWrites();
  Stop(kWitness);
  SetClocks(0);
  world_.node(kWitness).Start();
  world_.node(kWriter).Start();
  world_.Run(3'000);
  ExpectRefusal(kWitness);
  ExpectRefusal(kWriter);

  world_.node(kLoner).Start();
  ExpectThatAWriteStays();
  Stop(kLoner);
  EXPECT_TRUE(world_.Put(kWitness, "other", "v", Level::kQuorum));
}

TEST_F(EventualClocks, AReplicaWhoseClockIsStillWrongConfirmsNoWriteThatLoses) {
  SetClocks(kDayMillis);
  StrandWrites();
  SetClocks(0);
  world_.node(kLoner).clock_offset_ms = kDayMillis;
  world_.node(kLoner).Start();
  world_.Run(5'000);
  ExpectRefusal(kWriter);
  EXPECT_TRUE(world_.Put(kWriter, "other", "v", Level::kQuorum));
}

TEST_F(EventualClocks, AKeyWithAFutureStampNeedsAllReplicas) {
  SetClocks(kDayMillis);
  ASSERT_TRUE(world_.Put(kLoner, "k", "future", Level::kAll));
  SetClocks(0);
  world_.Run(5'000);
  StrandWrites();
  ExpectRefusal(kWriter);
  EXPECT_EQ(world_.Get(kWriter, "k", Level::kQuorum).value().value, "future");
  world_.node(kLoner).Start();
  ExpectThatAWriteStays();
}

TEST_F(EventualClocks, ANodeThatWasDownWhileTheClocksWereWrongIsNotNeeded) {
  world_.Run(1'100);
  Stop(kLoner);
  SetClocks(kDayMillis);
  SetClocks(0);
  world_.Run(5'000);
  EXPECT_TRUE(world_.Put(kWriter, "k", "v", Level::kQuorum));
}

TEST_F(EventualClocks, FencingTheMissingNodeEndsTheRefusals) {
  SetClocks(kDayMillis);
  StrandWrites();
  SetClocks(0);
  ExpectRefusal(kWriter);
  world_.Fence(kLoner);
  world_.Run(5'000);
  EXPECT_TRUE(world_.Put(kWriter, "k", "v", Level::kQuorum));
}

}  // namespace
}  // namespace metaring::sim::eventual_world
