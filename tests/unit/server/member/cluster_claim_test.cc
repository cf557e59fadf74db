// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/cluster_claim.h"

#include <gtest/gtest.h>

#include <chrono>
#include <future>

#include "kvnode/server/config/config.h"

namespace metaring::server {
namespace {

constexpr char kOwnCluster[] = "0123456789abcdef0123456789abcdef";
constexpr char kOtherCluster[] = "fedcba9876543210fedcba9876543210";

class ClusterClaimTest : public ::testing::Test {
 protected:
  ClusterClaimTest() { config_.cluster_id = kOwnCluster; }

  // What cluster_init finds out on a node that has just started.
  std::future<Status> BeginInit() {
    claim_.BeginListening();
    return std::async(std::launch::async, [this]() -> Status {
      RETURN_IF_ERROR(claim_.AwaitFirstCall());
      return claim_.CheckMayFound();
    });
  }

  static bool IsWaiting(const std::future<Status>& init) {
    return init.wait_for(std::chrono::milliseconds(50)) == std::future_status::timeout;
  }

  Config config_;
  ManualClock clock_;
  ClusterClaim claim_{config_, clock_};
};

TEST_F(ClusterClaimTest, ALateFirstCallStillPreventsInit) {
  auto init = BeginInit();
  clock_.Advance(6'000'000'000);
  EXPECT_TRUE(IsWaiting(init));
  claim_.Note(nullptr, kOwnCluster);
  const Status may_found = init.get();
  ASSERT_FALSE(may_found);
  EXPECT_EQ(may_found.error().code, ErrorCode::kUnavailable);
}

TEST_F(ClusterClaimTest, ACallFromAnotherClusterNeitherEndsTheWaitNorPreventsInit) {
  auto init = BeginInit();
  claim_.Note(nullptr, kOtherCluster);
  EXPECT_TRUE(IsWaiting(init));
  clock_.Advance(7'000'000'000);
  EXPECT_TRUE(init.get());
}

TEST_F(ClusterClaimTest, InitFailsIfTheNodeStopsBeforePeersHadTimeToCall) {
  auto init = BeginInit();
  EXPECT_TRUE(IsWaiting(init));
  claim_.EndListening();
  EXPECT_FALSE(init.get());
}

}  // namespace
}  // namespace metaring::server
