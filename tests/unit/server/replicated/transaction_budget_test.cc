// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/transaction_budget.h"

#include <gtest/gtest.h>

#include <vector>

namespace metaring::server {
namespace {

std::vector<GroupId> GroupRange(uint32_t first, uint32_t count) {
  std::vector<GroupId> groups;
  groups.reserve(count);
  for (uint32_t i = 0; i < count; ++i) groups.emplace_back(first + i);
  return groups;
}

std::vector<TransactionBudget::Share> AdmitUntilBusy(TransactionBudget& budget,
                                                     const std::vector<GroupId>& groups) {
  std::vector<TransactionBudget::Share> shares;
  while (auto share = budget.Admit(groups)) shares.push_back(*std::move(share));
  return shares;
}

TEST(TransactionBudget, TransactionsThatWaitForOneGroupLeaveRoomForOthers) {
  TransactionBudget budget;
  auto stuck = AdmitUntilBusy(budget, GroupRange(0, 64));
  ASSERT_EQ(stuck.size(), 32U);
  EXPECT_EQ(budget.Admit(GroupRange(1, 2)).error().code, ErrorCode::kBusy);
  for (auto& share : stuck) budget.NoteStalled(share, GroupId(0));
  const auto refused = budget.Admit(GroupRange(0, 2));
  ASSERT_FALSE(refused);
  EXPECT_NE(refused.error().message.find("slot 0"), std::string::npos);
  const auto healthy = AdmitUntilBusy(budget, GroupRange(1, 64));
  EXPECT_EQ(healthy.size(), 32U);
  for (const auto& share : stuck) budget.Return(share);
  for (const auto& share : healthy) budget.Return(share);
  EXPECT_EQ(AdmitUntilBusy(budget, GroupRange(0, 64)).size(), 32U);
}

TEST(TransactionBudget, WaitingTransactionsAreLimitedToo) {
  TransactionBudget budget;
  size_t parts = 0;
  for (uint32_t first = 0; parts < 100'000; first += 128) {
    auto share = budget.Admit(GroupRange(first, 128));
    if (!share) break;
    parts += 128;
    budget.NoteStalled(*share, GroupId(first));
    budget.NoteStalled(*share, GroupId(first));
    budget.NoteStalled(*share, GroupId(first + 1));
  }
  EXPECT_EQ(parts, TransactionBudget::kActivePartsMax + TransactionBudget::kStalledPartsMax);
}

}  // namespace
}  // namespace metaring::server
