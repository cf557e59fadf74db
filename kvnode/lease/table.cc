// SPDX-License-Identifier: Apache-2.0
//
// The part of Table that serves reads and writes. table_sessions.cc and table_failover.cc have the
// rest.
#include "kvnode/lease/table.h"

#include <algorithm>

#include "kvnode/base/plant.h"

namespace metaring::lease {
namespace {

// Three tree nodes, and the heap blocks of the prefix and of its mark.
int64_t GrantedBytes(ByteView prefix) {
  return 304 + 2 * static_cast<int64_t>(prefix.size());
}

bool AnyOverlaps(const std::vector<Span>& spans, ByteView prefix) {
  return std::ranges::any_of(spans, [&](const Span& span) { return span.Overlaps(prefix); });
}

// No lease overlaps these keys, so a new leader can serve them at once. A volume keeps its sessions
// and locks there, which must stay available while a dead mount is waited for or evicted.
constexpr ByteView kUnleasedPrefix = "/~/";

bool OverlapsUnleased(ByteView prefix) {
  return prefix.starts_with(kUnleasedPrefix) || kUnleasedPrefix.starts_with(prefix);
}

bool IsUnleased(const Span& span) {
  return span.begin.starts_with(kUnleasedPrefix) &&
         (span.kind != Span::Kind::kRange || span.end.starts_with(kUnleasedPrefix));
}

bool TouchesOnlyUnleased(const Access& access) {
  return access.claim.fences.empty() && std::ranges::all_of(access.reads, IsUnleased) &&
         std::ranges::all_of(access.writes, IsUnleased);
}

// Whether a request that is waiting or in flight could invalidate the lease that is asked for.
bool StandsInTheWay(const Access& access, const Caller& caller, const Terms& ask) {
  const Want& want = ask.want;
  if (access.claim.caller == caller) {
    return access.claim.epoch < ask.epoch && AnyOverlaps(access.writes, want.prefix);
  }
  if (AnyOverlaps(access.writes, want.prefix)) return true;
  if (want.mode == Mode::kWrite) return AnyOverlaps(access.reads, want.prefix);
  return std::ranges::any_of(access.claim.asks, [&](const Terms& other) {
    const Bytes& prefix = other.want.prefix;
    return other.want.mode == Mode::kWrite &&
           (prefix.starts_with(want.prefix) || want.prefix.starts_with(prefix));
  });
}

}  // namespace

const Table::Session* Table::FindServed(const Caller& caller) const {
  const auto at = sessions_.find(caller.session);
  if (at == sessions_.end()) return nullptr;
  const Session& session = at->second;
  const bool served =
      session.caller() == caller && session.phase == Phase::kLive && session.reclaimed;
  return served ? &session : nullptr;
}

bool Table::FencesHold(const Claim& claim) const {
  if (IsPlanted(Plant::kFenceIgnored)) return true;
  const Session* const session = FindServed(claim.caller);
  return std::ranges::all_of(claim.fences, [&](const Fence& fence) {
    return fence.slot != slot_ || (session != nullptr && session->leases.contains(fence.id));
  });
}

Table::Verdict Table::Check(const Access& access, int64_t now_ns) {
  const Claim& claim = access.claim;
  // This comes before any recall, whose flush might have to wait for the same session.
  if (!unreclaimed_.empty() && !TouchesOnlyUnleased(access) && AwaitsReclaims(access, now_ns)) {
    return Verdict::kWait;
  }
  if (!FencesHold(claim)) return Verdict::kFenced;
  bool met_writer = false;
  bool met_other = false;
  for (const Span& span : access.reads) {
    if (IsPlanted(Plant::kReadPassesWriteLease)) break;
    met_writer |= RecallOverlapping(Mode::kWrite, span,
                                    {.caller = claim.caller, .epoch = UINT64_MAX}, now_ns);
  }
  for (const Span& span : access.writes) {
    met_writer |= RecallOverlapping(Mode::kWrite, span, claim, now_ns);
    met_other |= RecallOverlapping(Mode::kRead, span, claim, now_ns);
  }
  // Two flushes that waited for each other's write lease would never end.
  if (!claim.fences.empty() && met_writer) return Verdict::kConflict;
  for (const Terms& ask : claim.asks) {
    if (ask.want.mode != Mode::kWrite || !claim.fences.empty()) continue;
    if (!MayAsk(claim, ask, now_ns)) continue;
    const Span span = Span::Range(ask.want.prefix, {});
    met_other |= RecallOverlapping(Mode::kWrite, span, claim, now_ns);
    met_other |= RecallOverlapping(Mode::kRead, span, claim, now_ns);
    break;
  }
  if (met_other && IsPlanted(Plant::kRecallNotAwaited)) met_other = false;
  return met_writer || met_other ? Verdict::kWait : Verdict::kGo;
}

bool Table::RecallOverlapping(Mode mode, const Span& span, const Claim& claim, int64_t now_ns) {
  bool met = false;
  ForEachOverlap(IndexOf(mode), span, [&](const Index::value_type& each) {
    const Granted& granted = each.second;
    if (granted.session->caller() == claim.caller && granted.epoch <= claim.epoch) return;
    met = true;
    if (granted.session->recalled_at_ns.contains(granted.id)) return;
    Recall(granted, now_ns);
    contention_.NoteRecall(each.first, now_ns);
  });
  return met;
}

void Table::Recall(const Granted& granted, int64_t now_ns) {
  granted.session->recalled_at_ns.emplace(granted.id, now_ns);
  NoteAwaited(*granted.session, now_ns);
  ++usage_.recalls;
  const Caller caller = granted.session->caller();
  auto& notices = output_.notices;
  const bool continues =
      !notices.empty() && notices.back().first == caller && !notices.back().second.recalled.empty();
  if (!continues) notices.emplace_back(caller, Notice{slot_, {}});
  notices.back().second.recalled.push_back(granted.id);
}

void Table::Exit(const Access& access) {
  // Writes mostly end in the order in which they began.
  const auto at = std::ranges::find(entered_, &access);
  if (at != entered_.end()) entered_.erase(at);
}

bool Table::MayAsk(const Claim& claim, const Terms& ask, int64_t now_ns) const {
  const Session* const session = FindServed(claim.caller);
  if (session == nullptr || claim.raft_term != raft_term_) return false;
  if (MayConflictWithUnreclaimed(ask.want, now_ns)) return false;
  if (ask.want.mode == Mode::kWrite && !session->record.may_write) return false;
  if (OverlapsUnleased(ask.want.prefix)) return false;
  if (session->leases.size() >= kLeasesPerSessionMax) return false;
  if (usage_.bytes + GrantedBytes(ask.want.prefix) > usage_.bytes_max) return false;
  return contention_.Allows(claim.caller, ask.want, now_ns);
}

bool Table::Conflicts(const Caller& caller, const Terms& ask) {
  const bool in_flight = std::ranges::any_of(
      entered_, [&](const Access* access) { return StandsInTheWay(*access, caller, ask); });
  if (in_flight && !IsPlanted(Plant::kGrantDuringWrite)) return true;
  bool conflicts = false;
  const auto note = [&](const Index::value_type& each) {
    conflicts = conflicts || each.second.session->caller() != caller;
  };
  const Span span = Span::Range(ask.want.prefix, {});
  ForEachOverlap(IndexOf(Mode::kWrite), span, note);
  if (ask.want.mode == Mode::kWrite) ForEachOverlap(IndexOf(Mode::kRead), span, note);
  return conflicts;
}

uint64_t Table::Grant(const Claim& claim, int64_t now_ns,
                      const std::function<bool(ByteView prefix)>& is_locked) {
  if (FindServed(claim.caller) == nullptr || claim.raft_term != raft_term_) return 0;
  Session& session = sessions_.at(claim.caller.session);
  for (const Terms& ask : claim.asks) {
    // Concurrent requests and retries ask for the same lease.
    if (session.leases.contains(ask.id)) {
      if (!session.recalled_at_ns.contains(ask.id)) return ask.id;
      continue;
    }
    if (!MayAsk(claim, ask, now_ns) || Conflicts(claim.caller, ask)) continue;
    if (is_locked(ask.want.prefix) && !IsPlanted(Plant::kGrantOnLockedKey)) continue;
    Insert(session, ask);
    contention_.NoteGrant(ask.want.prefix);
    return ask.id;
  }
  return 0;
}

void Table::Insert(Session& session, const Terms& terms) {
  if (session.leases.contains(terms.id)) return;
  const Granted granted{&session, terms.id, terms.epoch, terms.want.mode};
  session.leases.emplace(terms.id, IndexOf(granted.mode).emplace(terms.want.prefix, granted));
  session.footprint.Hold(granted.mode, terms.want.prefix);
  usage_.bytes += GrantedBytes(terms.want.prefix);
  ++usage_.leases;
}

void Table::Erase(Session& session, uint64_t id) {
  const auto at = session.leases.find(id);
  if (at == session.leases.end()) return;
  usage_.bytes -= GrantedBytes(at->second->first);
  --usage_.leases;
  session.footprint.Release(at->second->second.mode, at->second->first);
  IndexOf(at->second->second.mode).erase(at->second);
  session.leases.erase(at);
  session.recalled_at_ns.erase(id);
}

}  // namespace metaring::lease
