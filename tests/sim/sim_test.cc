// SPDX-License-Identifier: Apache-2.0
//
// The simulator's own parts. That the product passes it is the test `simulate`.
#include <gtest/gtest.h>

#include "tests/sim/sim_store.h"
#include "tests/sim/simulation.h"
#include "tests/sim/virtual_time.h"

namespace metaring::sim {
namespace {

TEST(Simulation, TheSameSeedIsTheSameRun) {
  const Report first = Simulate(1);
  const Report again = Simulate(1);
  EXPECT_EQ(first.trace, again.trace);
  EXPECT_EQ(first.steps, again.steps);
  EXPECT_NE(first.trace, Simulate(2).trace);
  EXPECT_GT(first.operations, 0U);
}

TEST(Simulation, TheSameSeedIsTheSameRunOfMounts) {
  const Report first = Simulate(2, LoadKind::kMounts);
  EXPECT_EQ(first.trace, Simulate(2, LoadKind::kMounts).trace);
  EXPECT_GT(first.operations, 0U);
}

TEST(Simulation, ChurnRemovesHealsAndTakesBackNodes) {
  Report sum;
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    const Report report = Simulate(seed, LoadKind::kKeys, Nodes::kChanging);
    EXPECT_EQ(report.failure, "") << "seed " << seed;
    sum.nodes_removed += report.nodes_removed;
    sum.nodes_marked_out += report.nodes_marked_out;
    sum.nodes_taken_back += report.nodes_taken_back;
  }
  EXPECT_GT(sum.nodes_removed, 0U);
  EXPECT_GT(sum.nodes_marked_out, 0U);
  EXPECT_GT(sum.nodes_taken_back, 0U);
}

TEST(Simulation, IncidentsSplitTheKeyspaceAndForceRecoveries) {
  Report sum;
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    const Report report = Simulate(seed, LoadKind::kTransactions, Nodes::kIncidents);
    EXPECT_EQ(report.failure, "") << "seed " << seed;
    sum.splits += report.splits;
    sum.recoveries += report.recoveries;
  }
  EXPECT_GT(sum.splits, 0U);
  EXPECT_GT(sum.recoveries, 0U);
}

// With this seed, a replica is removed while its log ends in an uncommitted configuration.
TEST(Simulation, ARemovedReplicaWithAnOverwrittenConfigurationIsErased) {
  EXPECT_EQ(Simulate(5601453, LoadKind::kWatches, Nodes::kChanging).failure, "");
}

// With this seed, the keyspace would get one replica just after a node has died.
TEST(Simulation, ChurnKeepsThreeReplicasUntilADeathIsNoticed) {
  EXPECT_EQ(Simulate(434735319, LoadKind::kTransactions, Nodes::kIncidents).failure, "");
}

// With this seed, a node would die just after a founder has returned without replicas.
TEST(Simulation, ChurnKillsNoNodeBeforeAnAbsentFounderIsFilled) {
  EXPECT_EQ(Simulate(701300226, LoadKind::kFiles, Nodes::kChanging).failure, "");
}

// With this seed, the only mount finds the disks full before it has committed a batch.
TEST(Simulation, AWriteBackMountBuffersAgainAfterAFullDisk) {
  EXPECT_EQ(Simulate(802400064, LoadKind::kWriteback).failure, "");
}

// With this seed, one survivor of a recovery has a map that lacks the only other one.
TEST(Simulation, ANodeFetchesTheMapFromAnUnknownPeer) {
  EXPECT_EQ(Simulate(206637931, LoadKind::kTransactions, Nodes::kIncidents).failure, "");
}

TEST(Simulation, NodesStartFromOldCopies) {
  uint64_t old_copies = 0;
  for (uint64_t seed = 501; seed <= 508; ++seed) old_copies += Simulate(seed).old_copies;
  EXPECT_GT(old_copies, 0U);
}

TEST(SimClock, GoesAtItsOwnRateAndNeverBack) {
  VirtualTime time;
  const SimClock slow(time, -20'000, 0);
  const int64_t begin_ns = slow.MonotonicNanos();
  int64_t last_ns = begin_ns;
  for (int i = 0; i < 1000; ++i) {
    time.Run(1'001);
    EXPECT_GE(slow.MonotonicNanos(), last_ns);
    last_ns = slow.MonotonicNanos();
  }
  EXPECT_NEAR(static_cast<double>(last_ns - begin_ns), 1'001'000 * 0.98, 10);
  const int64_t at_ns = slow.WhenItShows(last_ns + 1'000'000);
  time.Run(at_ns - time.now_ns());
  EXPECT_GE(slow.MonotonicNanos(), last_ns + 1'000'000);
  EXPECT_LE(slow.MonotonicNanos(), last_ns + 1'000'010);
}

void Put(SimStore& store, const Bytes& key, uint64_t applied) {
  const auto txn = store.Begin();
  ASSERT_TRUE(txn);
  (*txn)->Put(key, "value");
  (*txn)->Commit(applied);
}

bool Has(const SimStore& store, const Bytes& key) {
  return (*store.NewView())->Get(key)->has_value();
}

TEST(SimStore, ACrashComesBackToTheFlushThatHadEnded) {
  SimStore store;
  Put(store, "one", 1);
  store.BeginFlush();
  Put(store, "two", 2);
  store.EndFlush();
  const uint64_t digest = store.DigestOf(SlotId('o' << 8 | 'n'));
  Put(store, "one more", 3);
  store.BeginFlush();
  store.Crash();
  EXPECT_TRUE(Has(store, "one"));
  EXPECT_FALSE(Has(store, "two"));
  EXPECT_FALSE(Has(store, "one more"));
  EXPECT_EQ(store.applied(), 1U);
  EXPECT_EQ(store.DigestOf(SlotId('o' << 8 | 'n')), digest);
}

}  // namespace
}  // namespace metaring::sim
