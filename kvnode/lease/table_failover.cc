// SPDX-License-Identifier: Apache-2.0
//
// The part of Table that limits what a dead session costs after a leader change.
//
// Marks (footprint.h) limit which requests wait. A countdown limits how long: the leader logs the
// time that a silent session has left, and the next leader waits only for that. Before it renews
// such a session, it logs that the countdown is void.
#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/lease/table.h"

namespace metaring::lease {
namespace {

// While a request waits, a leader change loses at most this much of the time that it has waited.
int64_t CountdownStepNs(int64_t term_ns) {
  return std::clamp(term_ns / 32, 100 * kNanosPerMs, 1'000 * kNanosPerMs);
}

}  // namespace

// --- as the next leader --------------------------------------------------------------------------

bool Table::MayHoldReadLease(const Session& session, const Span& span, int64_t now_ns) {
  const bool in_grace = now_ns < session.grace_ends_ns && !IsPlanted(Plant::kGraceNotAwaited);
  return in_grace || session.footprint.Overlaps(Mode::kRead, span);
}

// No other session can hold a lease there, whatever its marks say. A flush that waited for such
// marks could outlast its own recall.
bool Table::IsUnderOwnWriteLease(const Caller& caller, const Span& span) {
  bool is_under = false;
  ForEachPrefixOf(IndexOf(Mode::kWrite), span.begin, [&](const Index::value_type& each) {
    const Session& holder = *each.second.session;
    is_under =
        is_under || (holder.caller() == caller &&
                     (span.kind != Span::Kind::kRange || span.end.starts_with(each.first)) &&
                     holder.footprint.StateOf(Mode::kWrite, each.first) == LogState::kLogged);
  });
  return is_under;
}

bool Table::MustReclaimBefore(const Session& session, const Access& access, int64_t now_ns) {
  const Caller& caller = access.claim.caller;
  const auto meets_writer = [&](const Span& span) {
    return session.footprint.Overlaps(Mode::kWrite, span) && !IsUnderOwnWriteLease(caller, span);
  };
  const bool blocks_writes = std::ranges::any_of(access.writes, [&](const Span& span) {
    return meets_writer(span) ||
           (MayHoldReadLease(session, span, now_ns) && !IsUnderOwnWriteLease(caller, span));
  });
  if (blocks_writes) return true;
  if (session.caller() != caller) {
    return std::ranges::any_of(access.reads, meets_writer);
  }
  return std::ranges::count(access.claim.fences, slot_, &Fence::slot) > 0;
}

bool Table::AwaitsReclaims(const Access& access, int64_t now_ns) {
  if (IsPlanted(Plant::kReclaimNotAwaited)) return false;
  bool waits = false;
  for (const auto& [id, session] : unreclaimed_) {
    if (!MustReclaimBefore(*session, access, now_ns)) continue;
    waits = true;
    NoteAwaited(*session, now_ns);
  }
  return waits;
}

bool Table::MayConflictWithUnreclaimed(const Want& want, int64_t now_ns) const {
  if (unreclaimed_.empty()) return false;
  const Span span = Span::Range(want.prefix, {});
  return std::ranges::any_of(unreclaimed_, [&](const auto& each) {
    return each.second->footprint.Overlaps(Mode::kWrite, span) ||
           (want.mode == Mode::kWrite && MayHoldReadLease(*each.second, span, now_ns));
  });
}

// --- marks ---------------------------------------------------------------------------------------

const Table::Index::value_type* Table::FindLease(const Caller& caller, uint64_t id) const {
  const Session* const session = FindServed(caller);
  if (session == nullptr) return nullptr;
  const auto at = session->leases.find(id);
  return at == session->leases.end() ? nullptr : &*at->second;
}

void Table::Log(const Caller& caller, uint64_t id, Reach reach, int64_t now_ns) {
  const Index::value_type* const lease = FindLease(caller, id);
  if (lease == nullptr) return;
  Session& session = *lease->second.session;
  session.footprint.Log(lease->second.mode, lease->first, reach, now_ns);
  LogChanges(session, now_ns);
}

LogState Table::LogStateOf(const Caller& caller, uint64_t id) const {
  const Index::value_type* const lease = FindLease(caller, id);
  if (lease == nullptr) return LogState::kMissing;
  return lease->second.session->footprint.StateOf(lease->second.mode, lease->first);
}

void Table::Withdraw(const Caller& caller, uint64_t id, int64_t now_ns) {
  const Index::value_type* const lease = FindLease(caller, id);
  if (lease == nullptr || lease->second.session->recalled_at_ns.contains(id)) return;
  Recall(lease->second, now_ns);
}

void Table::Confirm(Session& session, const std::vector<uint64_t>& ids, int64_t now_ns,
                    Answer& answer) {
  for (const uint64_t id : ids) {
    const auto at = session.leases.find(id);
    if (at == session.leases.end()) continue;
    const auto& [prefix, granted] = *at->second;
    if (session.footprint.StateOf(granted.mode, prefix) == LogState::kLogged) {
      answer.confirmed.push_back(id);
    } else {
      session.footprint.Log(granted.mode, prefix, Reach::kLease, now_ns);
    }
  }
  LogChanges(session, now_ns);
}

void Table::LogChanges(Session& session, int64_t now_ns) {
  while (session.footprint.has_changes()) LogUpdate(session, now_ns);
  if (session.footprint.may_prune()) TickBy(session.prune_at_ns);
}

void Table::LogUpdate(Session& session, int64_t now_ns) {
  state::LeaseSession update = session.record;
  update.is_update = true;
  session.footprint.TakeChanges(update);
  if (session.counts_down) {
    const int64_t remaining_ms = (session.expires_ns - now_ns) / kNanosPerMs + 1;
    update.remaining_ms =
        static_cast<uint32_t>(std::clamp<int64_t>(remaining_ms, 1, update.term_ms));
  }
  const uint64_t number = Submit(std::move(update));
  if (session.counts_down) session.countdown_command = number;
}

void Table::UpdateLogged(Session& session, const Command& command, bool committed) {
  session.footprint.Logged(command.record, committed);
  if (session.footprint.may_prune()) TickBy(session.prune_at_ns);
  if (command.number == session.reset_command) session.reset_command = 0;
  if (committed && command.number > session.countdown_command) session.countdown_command = 0;
}

// --- the countdown -------------------------------------------------------------------------------

void Table::NoteAwaited(Session& session, int64_t now_ns) {
  if (session.awaited_since_ns) return;
  session.awaited_since_ns = now_ns;
  TickBy(now_ns + CountdownStepNs(session.term_ns()));
}

// A session that nobody waits for is logged rarely, because a partition can silence thousands.
int64_t Table::CountdownDueNs(const Session& session) {
  const int64_t term_ns = session.term_ns();
  if (session.awaited_since_ns) {
    return std::max(*session.awaited_since_ns, session.counted_ns) + CountdownStepNs(term_ns);
  }
  return std::max(session.counted_ns + term_ns / 4, session.expires_ns - term_ns / 2);
}

bool Table::ResetCountdown(Session& session, int64_t now_ns) {
  if (session.countdown_command == 0 || IsPlanted(Plant::kCountdownNotReset)) return true;
  if (std::exchange(session.counts_down, false) || session.reset_command == 0) {
    session.counted_ns = now_ns;
    LogUpdate(session, now_ns);
    session.reset_command = last_command_;
  }
  return false;
}

void Table::PrepareForFailover(Session& session, int64_t now_ns) {
  if (!IsPlanted(Plant::kCountdownNotLogged)) {
    if (now_ns >= CountdownDueNs(session)) {
      session.counts_down = true;
      session.counted_ns = now_ns;
      LogUpdate(session, now_ns);
    }
    TickBy(CountdownDueNs(session));
  }
  // Which marks are needed is unknown before the reclaim.
  if (!session.reclaimed || !session.footprint.may_prune()) return;
  if (now_ns >= session.prune_at_ns) {
    session.prune_at_ns = now_ns + session.provisional_ns();
    session.footprint.Prune(now_ns - session.provisional_ns());
  }
  LogChanges(session, now_ns);
}

}  // namespace metaring::lease
