// SPDX-License-Identifier: Apache-2.0
#include "kvnode/lease/space_grants.h"

#include <gtest/gtest.h>

#include <optional>
#include <vector>

#include "kvnode/lease/holder.h"

namespace metaring::lease {
namespace {

class NodeSpaceGrants : public testing::Test {
 protected:
  // Of a reserve of 1200 bytes, to a session with a term of 20 s.
  int64_t Grant(uint64_t session, int64_t now_ms) {
    return grants_.Grant({{session, 7}, 20'000, true, true}, 1200, now_ms * kNanosPerMs);
  }

  SpaceGrants grants_;
};

TEST_F(NodeSpaceGrants, SessionsShareHalfOfTheReserve) {
  EXPECT_EQ(Grant(1, 0), 600);
  EXPECT_EQ(Grant(1, 1), 600);
  EXPECT_EQ(Grant(2, 2), 300);
  EXPECT_EQ(Grant(3, 3), 200);
  EXPECT_EQ(Grant(1, 4), 200);
}

TEST_F(NodeSpaceGrants, ASessionCountsForOneTermAfterItsLastRenewal) {
  Grant(1, 0);
  EXPECT_EQ(Grant(2, 19'000), 300);
  EXPECT_EQ(Grant(2, 21'000), 600);
}

class HolderSpaceGrant : public testing::Test, private Routes {
 protected:
  // Renews the session in one slot for each grant.
  void Renew(const std::vector<std::optional<int64_t>>& grants) {
    now_ns_ += 5'000 * kNanosPerMs;
    std::vector<Answer> answers;
    for (const auto& grant : grants) {
      holder_.Join(SlotId(static_cast<uint32_t>(answers.size())), now_ns_);
      answers.push_back(
          {.outcome = Answer::Outcome::kRenewed, .valid_ms = 20'000, .granted_bytes = grant});
    }
    holder_.Renewed(holder_.Take(now_ns_).renewals.at(0), answers, now_ns_);
  }

  Holder holder_{{}, *this};

 private:
  Peer Choose(SlotId /*slot*/, std::span<const Peer> /*tried*/) override { return 0; }
  std::optional<Peer> Find(const std::string& /*address*/) override { return std::nullopt; }

  int64_t now_ns_ = 0;
};

TEST_F(HolderSpaceGrant, IsTheSmallestOfTheLastRenewals) {
  EXPECT_EQ(holder_.granted_bytes(), 0U);
  Renew({500, 300});
  EXPECT_EQ(holder_.granted_bytes(), 300U);
  Renew({0, 900});
  EXPECT_EQ(holder_.granted_bytes(), 0U);
  Renew({700, 900});
  EXPECT_EQ(holder_.granted_bytes(), 700U);
}

TEST_F(HolderSpaceGrant, IsAFixedAmountIfTheNodeNamesNone) {
  Renew({std::nullopt});
  EXPECT_EQ(holder_.granted_bytes(), 8U << 20);
}

}  // namespace
}  // namespace metaring::lease
