// SPDX-License-Identifier: Apache-2.0
//
// The simulator finds what it is made to find: each of these bugs, planted in the engine, in the
// steps of transactions or between mounts, fails one of a few seeds. One that is not found means
// that too little happens in a run.
#include <gtest/gtest.h>

#include <iostream>
#include <ostream>

#include "kvnode/base/plant.h"
#include "tests/sim/planted.h"
#include "tests/sim/simulation.h"

namespace metaring {
namespace {

struct Bug {
  const char* name;
  Plant plant;
  sim::LoadKind load = sim::LoadKind::kKeys;
  sim::Nodes nodes = sim::Nodes::kFixed;
  uint64_t first_seed = 1;
};
void PrintTo(const Bug& bug, std::ostream* out) {
  *out << bug.name;
}

// Few seeds find this bug, so the search starts at one that did. If a change to the simulator makes
// that seed miss, the search goes on through all others. Then note the seed that the test prints.
Bug Rare(uint64_t first_seed, Bug bug) {
  bug.first_seed = first_seed;
  return bug;
}

class PlantTest : public testing::TestWithParam<Bug> {
 protected:
  PlantTest() { planted = GetParam().plant; }
  ~PlantTest() override { planted = Plant::kNone; }
};

TEST_P(PlantTest, IsFound) {
  constexpr uint64_t kSeedsMax = 500;
  const Bug& bug = GetParam();
  for (uint64_t tried = 0; tried < kSeedsMax; ++tried) {
    const uint64_t seed = (bug.first_seed - 1 + tried) % kSeedsMax + 1;
    const sim::Report report = sim::Simulate(seed, bug.load, bug.nodes);
    if (report.failure.empty()) continue;
    std::cout << bug.name << ": seed " << seed << ": " << report.failure << "\n";
    planted = Plant::kNone;
    EXPECT_EQ(sim::Simulate(seed, bug.load, bug.nodes).failure, "") << "without the planted bug";
    return;
  }
  FAIL() << "no seed up to " << kSeedsMax << " finds it";
}

INSTANTIATE_TEST_SUITE_P(
    All, PlantTest,
    testing::Values(Bug{"AckBeforeSync", Plant::kAckBeforeSync},
                    Bug{"VoteNotSaved", Plant::kVoteNotSaved},
                    Rare(19, {"ReadUnproven", Plant::kReadUnproven}),
                    Bug{"ReadBeforeOwnTerm", Plant::kReadBeforeOwnTerm},
                    Rare(115, {"SnapshotInTwoTxns", Plant::kSnapshotInTwoTxns}),
                    Bug{"IndexInOtherTxn", Plant::kIndexInOtherTxn},
                    Bug{"CommittedTruncated", Plant::kCommittedTruncated},
                    Bug{"OutcomesLeftOut", Plant::kOutcomesLeftOut},
                    Rare(59, {"LeaseCheckedTooEarly", Plant::kLeaseCheckedTooEarly}),
                    Rare(251, {"LeaseOfLaterEpoch", Plant::kLeaseOfLaterEpoch}),
                    Bug{"OverlayDropped", Plant::kOverlayDropped},
                    Bug{"LiveFileRemoved", Plant::kLiveFileRemoved},
                    Bug{"ReturnBelieved", Plant::kReturnBelieved}),
    [](const auto& bug) { return std::string(bug.param.name); });

constexpr auto kTransactions = sim::LoadKind::kTransactions;
INSTANTIATE_TEST_SUITE_P(
    Transactions, PlantTest,
    testing::Values(Bug{"LatePrepareAccepted", Plant::kLatePrepareAccepted, kTransactions},
                    Bug{"OrphansKept", Plant::kOrphansKept, kTransactions},
                    Rare(11, {"CompareNotLocked", Plant::kCompareNotLocked, kTransactions}),
                    Bug{"AnswerUndecided", Plant::kAnswerUndecided, kTransactions},
                    Bug{"SettledTwice", Plant::kSettledTwice, kTransactions}),
    [](const auto& bug) { return std::string(bug.param.name); });

INSTANTIATE_TEST_SUITE_P(
    Watches, PlantTest,
    testing::Values(Bug{"SettleNotListed", Plant::kSettleNotListed, sim::LoadKind::kWatches},
                    Bug{"TrimmedGapHidden", Plant::kTrimmedGapHidden, sim::LoadKind::kWatches}),
    [](const auto& bug) { return std::string(bug.param.name); });

INSTANTIATE_TEST_SUITE_P(
    Snapshots, PlantTest,
    testing::Values(Bug{"SnapshotNotStill", Plant::kSnapshotNotStill, sim::LoadKind::kSnapshots},
                    Bug{"KeptNotHandedDown", Plant::kKeptNotHandedDown, sim::LoadKind::kSnapshots}),
    [](const auto& bug) { return std::string(bug.param.name); });

Bug InController(const char* name, Plant plant) {
  return {name, plant, sim::LoadKind::kKeys, sim::Nodes::kChanging};
}

INSTANTIATE_TEST_SUITE_P(
    Controller, PlantTest,
    testing::Values(InController("RemovedUndrained", Plant::kRemovedUndrained),
                    InController("LateFounderBelieved", Plant::kLateFounderBelieved),
                    InController("MemberErased", Plant::kMemberErased),
                    InController("TargetNotRenewed", Plant::kTargetNotRenewed)),
    [](const auto& bug) { return std::string(bug.param.name); });

INSTANTIATE_TEST_SUITE_P(Files, PlantTest,
                         testing::Values(Rare(119, {"TermNotWaitedFor", Plant::kTermNotWaitedFor,
                                                    sim::LoadKind::kFiles})),
                         [](const auto& bug) { return std::string(bug.param.name); });

Bug InLeases(const char* name, Plant plant) {
  return {name, plant, sim::LoadKind::kLeases};
}

INSTANTIATE_TEST_SUITE_P(
    Leases, PlantTest,
    testing::Values(InLeases("RecallNotAwaited", Plant::kRecallNotAwaited),
                    InLeases("ReadPassesWriteLease", Plant::kReadPassesWriteLease),
                    InLeases("ReclaimNotAwaited", Plant::kReclaimNotAwaited),
                    InLeases("FenceIgnored", Plant::kFenceIgnored),
                    InLeases("GrantDuringWrite", Plant::kGrantDuringWrite),
                    InLeases("GrantOnLockedKey", Plant::kGrantOnLockedKey),
                    InLeases("SessionExpiresEarly", Plant::kSessionExpiresEarly),
                    InLeases("OldLeadersGrantKept", Plant::kOldLeadersGrantKept),
                    InLeases("GrantNotLogged", Plant::kGrantNotLogged),
                    InLeases("GraceNotAwaited", Plant::kGraceNotAwaited),
                    InLeases("ProvisionalReclaimed", Plant::kProvisionalReclaimed),
                    InLeases("HeldMarkDropped", Plant::kHeldMarkDropped),
                    InLeases("CountdownNotReset", Plant::kCountdownNotReset),
                    InLeases("CountdownNotLogged", Plant::kCountdownNotLogged),
                    InLeases("WholeSlotAwaited", Plant::kWholeSlotAwaited)),
    [](const auto& bug) { return std::string(bug.param.name); });

Bug InWriteback(const char* name, Plant plant) {
  return {name, plant, sim::LoadKind::kWriteback};
}

INSTANTIATE_TEST_SUITE_P(
    Writeback, PlantTest,
    testing::Values(InWriteback("BarrierNotAwaited", Plant::kBarrierNotAwaited),
                    InWriteback("WriteThroughOvertakes", Plant::kWriteThroughOvertakes),
                    InWriteback("InheritedKept", Plant::kInheritedKept),
                    InWriteback("ReleasedUnflushed", Plant::kReleasedUnflushed),
                    InWriteback("LateBatchDiscarded", Plant::kLateBatchDiscarded)),
    [](const auto& bug) { return std::string(bug.param.name); });

Bug InMounts(const char* name, Plant plant) {
  return {name, plant, sim::LoadKind::kMounts};
}

INSTANTIATE_TEST_SUITE_P(
    Mounts, PlantTest,
    testing::Values(InMounts("BatchUnfenced", Plant::kBatchUnfenced),
                    Rare(24, InMounts("ReplayUnchecked", Plant::kReplayUnchecked)),
                    Rare(14, InMounts("ReleasedUnderFlush", Plant::kReleasedUnderFlush)),
                    Rare(19, InMounts("GrantIgnored", Plant::kGrantIgnored)),
                    InMounts("LateFlushDiscarded", Plant::kLateFlushDiscarded),
                    Rare(151, InMounts("LateFlushUnchecked", Plant::kLateFlushUnchecked)),
                    InMounts("LossNotReported", Plant::kLossNotReported),
                    InMounts("LossNotRescued", Plant::kLossNotRescued),
                    InMounts("LostFileRenamed", Plant::kLostFileRenamed),
                    InMounts("PagesKept", Plant::kPagesKept),
                    InMounts("TermNotWaitedFor", Plant::kTermNotWaitedFor)),
    [](const auto& bug) { return std::string(bug.param.name); });

}  // namespace

bool IsPlanted(Plant plant) {
  return plant == planted.load(std::memory_order_relaxed);
}

}  // namespace metaring
