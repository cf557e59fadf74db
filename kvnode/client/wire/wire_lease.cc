// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/wire/wire_lease.h"

#include <fmt/format.h>

#include <vector>

#include "kvnode/client/wire/wire_checks.h"
#include "kvnode/placement/slot.h"

namespace metaring::client {
namespace {

// Ids, tokens and terms use all 64 bits.
int64_t AsI64(uint64_t value) {
  return static_cast<int64_t>(value);
}
uint64_t AsU64(int64_t value) {
  return static_cast<uint64_t>(value);
}

std::vector<wire::LeaseTerms> TermsToWire(const std::vector<lease::Terms>& all) {
  std::vector<wire::LeaseTerms> to(all.size());
  for (size_t i = 0; i < all.size(); ++i) {
    to[i].__set_id(AsI64(all[i].id));
    to[i].__set_prefix(all[i].want.prefix);
    if (all[i].want.mode == lease::Mode::kWrite) to[i].__set_exclusive(true);
    if (all[i].epoch != 0) to[i].__set_epoch(AsI64(all[i].epoch));
  }
  return to;
}

Result<std::vector<lease::Terms>> TermsFromWire(const char* field,
                                                const std::vector<wire::LeaseTerms>& from,
                                                size_t count_max) {
  if (from.size() > count_max) {
    return Wrong(field, fmt::format("has {} elements; the limit is {}", from.size(), count_max));
  }
  std::vector<lease::Terms> all;
  all.reserve(from.size());
  for (const wire::LeaseTerms& each : from) {
    if (each.id == 0) return Wrong(field, "a lease id must not be 0");
    if (each.prefix.size() > lease::kPrefixBytesMax) {
      return Wrong(field, fmt::format("a prefix has {} bytes; the limit is {}", each.prefix.size(),
                                      lease::kPrefixBytesMax));
    }
    const lease::Mode mode = each.exclusive ? lease::Mode::kWrite : lease::Mode::kRead;
    all.push_back({AsU64(each.id), {each.prefix, mode}, AsU64(each.epoch)});
  }
  return all;
}

}  // namespace

Result<SlotId> LeaseSlotOf(int32_t slot, uint32_t ring_size) {
  if (slot < 0 || static_cast<uint32_t>(slot) >= ring_size) {
    return Wrong("slot", fmt::format("is {}; it must be 0 to {}", slot, ring_size - 1));
  }
  return SlotId(static_cast<uint16_t>(slot));
}

wire::LeaseClaim ToWire(const lease::Claim& claim) {
  wire::LeaseClaim to;
  to.__set_session(AsI64(claim.caller.session));
  if (claim.epoch != 0) to.__set_epoch(AsI64(claim.epoch));
  if (!claim.asks.empty()) {
    to.__set_raft_term(AsI64(claim.raft_term));
    to.__set_asks(TermsToWire(claim.asks));
  }
  for (const lease::Fence& fence : claim.fences) {
    wire::LeaseFence& each = to.fences.emplace_back();
    each.__set_slot(fence.slot.value());
    each.__set_id(AsI64(fence.id));
    to.__isset.fences = true;
  }
  return to;
}

Result<lease::Claim> FromWire(const wire::LeaseClaim& from, uint64_t owner) {
  lease::Claim claim;
  if (from.session != 0) claim.caller = {AsU64(from.session), owner};
  claim.epoch = AsU64(from.epoch);
  claim.raft_term = AsU64(from.raft_term);
  ASSIGN_OR_RETURN(claim.asks, TermsFromWire("lease.asks", from.asks, lease::kWantsMax));
  if (from.fences.size() > lease::kFencesMax) {
    return Wrong("lease.fences", fmt::format("has {} elements; the limit is {}", from.fences.size(),
                                             lease::kFencesMax));
  }
  for (const wire::LeaseFence& each : from.fences) {
    ASSIGN_OR_RETURN(const SlotId slot, LeaseSlotOf(each.slot, placement::kRingSizeMax));
    claim.fences.push_back({slot, AsU64(each.id)});
  }
  return claim;
}

wire::LeaseReport ToWire(const lease::Report& report) {
  wire::LeaseReport to;
  to.__set_slot(report.slot.value());
  to.__set_serial(AsI64(report.serial));
  to.__set_token(AsI64(report.token));
  if (report.action != lease::Report::Action::kRenew) {
    to.__set_action(static_cast<wire::LeaseAction::type>(report.action));
    to.__set_raft_term(AsI64(report.raft_term));
    to.__set_reclaimed(TermsToWire(report.reclaimed));
  }
  to.released.assign(report.released.begin(), report.released.end());
  to.__isset.released = !to.released.empty();
  to.provisional.assign(report.provisional.begin(), report.provisional.end());
  to.__isset.provisional = !to.provisional.empty();
  return to;
}

Result<lease::Report> FromWire(const wire::LeaseReport& from, uint32_t ring_size) {
  using enum lease::Report::Action;
  lease::Report report;
  ASSIGN_OR_RETURN(report.slot, LeaseSlotOf(from.slot, ring_size));
  RETURN_IF_ERROR(
      SetEnum("action", from.__isset.action, from.action, kRenew, kLeave, report.action));
  report.serial = AsU64(from.serial);
  report.token = AsU64(from.token);
  report.raft_term = AsU64(from.raft_term);
  ASSIGN_OR_RETURN(report.reclaimed,
                   TermsFromWire("reclaimed", from.reclaimed, lease::kLeasesPerSessionMax));
  report.released.assign(from.released.begin(), from.released.end());
  report.provisional.assign(from.provisional.begin(), from.provisional.end());
  return report;
}

wire::LeaseAnswer ToWire(const lease::Answer& answer) {
  wire::LeaseAnswer to;
  to.__set_outcome(static_cast<wire::LeaseOutcome::type>(answer.outcome));
  to.__set_token(AsI64(answer.token));
  to.__set_raft_term(AsI64(answer.raft_term));
  to.__set_valid_ms(static_cast<int32_t>(answer.valid_ms));
  to.recalled.assign(answer.recalled.begin(), answer.recalled.end());
  to.__isset.recalled = !to.recalled.empty();
  to.confirmed.assign(answer.confirmed.begin(), answer.confirmed.end());
  to.__isset.confirmed = !to.confirmed.empty();
  if (!answer.ask.empty()) to.__set_ask(answer.ask);
  if (answer.granted_bytes) to.__set_granted_bytes(*answer.granted_bytes);
  return to;
}

Result<lease::Answer> FromWire(const wire::LeaseAnswer& from) {
  using enum lease::Answer::Outcome;
  lease::Answer answer;
  ASSIGN_OR_RETURN(answer.outcome, EnumOf("outcome", from.outcome, kRenewed, kRefused));
  ASSIGN_OR_RETURN(answer.valid_ms, Unsigned("valid_ms", from.valid_ms));
  answer.token = AsU64(from.token);
  answer.raft_term = AsU64(from.raft_term);
  answer.recalled.assign(from.recalled.begin(), from.recalled.end());
  answer.ask = from.ask;
  answer.confirmed.assign(from.confirmed.begin(), from.confirmed.end());
  if (from.__isset.granted_bytes) answer.granted_bytes = std::max<int64_t>(from.granted_bytes, 0);
  return answer;
}

wire::LeaseNotice ToWire(const lease::Notice& notice) {
  wire::LeaseNotice to;
  to.__set_slot(notice.slot.value());
  to.recalled.assign(notice.recalled.begin(), notice.recalled.end());
  to.__isset.recalled = !to.recalled.empty();
  return to;
}

Result<lease::Notice> FromWire(const wire::LeaseNotice& from) {
  lease::Notice notice;
  ASSIGN_OR_RETURN(notice.slot, LeaseSlotOf(from.slot, placement::kRingSizeMax));
  notice.recalled.assign(from.recalled.begin(), from.recalled.end());
  return notice;
}

}  // namespace metaring::client
