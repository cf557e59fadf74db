// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/replicated/transaction_budget.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/strong/group/ids.h"

namespace metaring::server {

Result<TransactionBudget::Share> TransactionBudget::Admit(std::span<const GroupId> groups) {
  const MutexLock lock(mutex_);
  for (const GroupId group : groups) {
    const auto waiting = stalled_on_.find(group);
    if (waiting == stalled_on_.end() || waiting->second < kStalledPartsOfGroupMax) continue;
    return Fail(
        ErrorCode::kBusy,
        fmt::format("too many transactions are waiting for a leader of slot {}; retry later",
                    strong::SlotOf(group).value()));
  }
  if (active_ + groups.size() > kActivePartsMax) {
    return Fail(ErrorCode::kBusy, "too many cross-slot transactions are in progress on this node");
  }
  active_ += groups.size();
  return Share{groups.size(), {}};
}

void TransactionBudget::NoteStalled(Share& share, GroupId group) {
  if (std::ranges::count(share.stalled_on, group) > 0) return;
  const MutexLock lock(mutex_);
  if (share.stalled_on.empty()) {
    if (stalled_ + share.parts > kStalledPartsMax) return;
    active_ -= share.parts;
    stalled_ += share.parts;
  }
  share.stalled_on.push_back(group);
  stalled_on_[group] += share.parts;
}

void TransactionBudget::Return(const Share& share) {
  const MutexLock lock(mutex_);
  (share.stalled_on.empty() ? active_ : stalled_) -= share.parts;
  for (const GroupId group : share.stalled_on) {
    const auto waiting = stalled_on_.find(group);
    waiting->second -= share.parts;
    if (waiting->second == 0) stalled_on_.erase(waiting);
  }
}

}  // namespace metaring::server
