// SPDX-License-Identifier: Apache-2.0
//
// How the requests of ReplicatedKv pass the lease gate.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "kvnode/server/replicated/replicated_kv.h"

namespace metaring::server {
namespace {

// A read of several slots brings no lease.
lease::Claim* ClaimForSlots(size_t slots, lease::Claim* claim) {
  if (claim != nullptr && slots > 1) claim->asks.clear();
  return claim;
}

}  // namespace

Result<ReplicatedKv::LeaseSlots> ReplicatedKv::AwaitLeases(std::span<const SlotId> slots,
                                                           std::span<const Bytes> keys,
                                                           const ReadWay& way) const {
  LeaseSlots passed;
  if (!MeetsLeases(way)) return passed;
  std::map<SlotId, std::vector<lease::Span>> by_slot;
  for (size_t i = 0; i < keys.size(); ++i) by_slot[slots[i]].push_back(lease::Span::Key(keys[i]));
  lease::Claim* const claim = ClaimForSlots(by_slot.size(), way.claim);
  for (auto& [slot, spans] : by_slot) {
    ASSIGN_OR_RETURN(passed.emplace_back(),
                     parts_.leases.AwaitRead(GroupOf(slot), info_.id, std::move(spans), claim));
  }
  return passed;
}

Result<ReplicatedKv::LeaseSlots> ReplicatedKv::AwaitLeases(std::span<const SlotId> slots,
                                                           const state::ScanRequest& request,
                                                           const ReadWay& way) const {
  LeaseSlots passed;
  if (!MeetsLeases(way)) return passed;
  const lease::Span range = lease::Span::Range(request.begin, request.end);
  lease::Claim* const claim = ClaimForSlots(slots.size(), way.claim);
  for (const SlotId slot : slots) {
    ASSIGN_OR_RETURN(passed.emplace_back(),
                     parts_.leases.AwaitRead(GroupOf(slot), info_.id, {range}, claim));
  }
  return passed;
}

Status ReplicatedKv::ConfirmLeases(const LeaseSlots& slots) const {
  for (const SharedLeaseSlot& slot : slots) RETURN_IF_ERROR(parts_.leases.Confirm(*slot));
  return {};
}

Result<LeasePass> ReplicatedKv::PassLeases(SlotId slot, ByteView key, lease::Claim* claim) const {
  if (!can_have_leases_) return LeasePass();
  lease::Access access;
  if (claim != nullptr) access.claim = {.caller = claim->caller, .epoch = claim->epoch};
  access.writes.push_back(lease::Span::Key(key));
  return parts_.leases.Enter(GroupOf(slot), info_.id, std::move(access));
}

Result<LeasePass> ReplicatedKv::PassLeases(SlotId slot, const state::Transaction& transaction,
                                           std::vector<TransactionPart>& parts,
                                           lease::Claim* claim) const {
  if (!can_have_leases_) return LeasePass();
  lease::Claim whole = claim == nullptr ? lease::Claim() : *claim;
  for (const lease::Fence& fence : whole.fences) {
    if (fence.slot == slot || std::ranges::count(parts, fence.slot, &TransactionPart::slot) > 0) {
      continue;
    }
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("lease.fences: the transaction compares or writes no key in slot {}",
                            fence.slot.value()));
  }
  for (TransactionPart& part : parts) {
    part.claim = lease::Claim{.caller = whole.caller, .epoch = whole.epoch, .fences = whole.fences};
  }
  const state::Transaction& here = parts.empty() ? transaction : parts.front().part;
  ASSIGN_OR_RETURN(LeasePass pass, parts_.leases.Enter(GroupOf(slot), info_.id,
                                                       lease::AccessOf(here, std::move(whole))));
  if (!parts.empty()) parts.front().proof = pass.proof();
  return pass;
}

}  // namespace metaring::server
