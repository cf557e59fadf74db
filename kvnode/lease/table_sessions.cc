// SPDX-License-Identifier: Apache-2.0
//
// The part of Table that registers, renews and ends sessions.
#include <algorithm>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/lease/table.h"

namespace metaring::lease {
namespace {

constexpr int64_t kSessionBytes = 608;
constexpr int64_t kStallNsMin = 2'000 * kNanosPerMs;
constexpr int64_t kTickEveryNsMax = 5'000 * kNanosPerMs;

Answer Only(Answer::Outcome outcome) {
  return {.outcome = outcome};
}

}  // namespace

// The previous leader renewed nothing after `now_ns`, so one term from now is long enough. So is
// what a countdown has left, because it was proposed before `now_ns`.
Table::Table(SlotId slot, uint64_t raft_term, const std::vector<state::LeaseSession>& logged,
             int64_t now_ns, Usage& usage)
    : slot_(slot), raft_term_(raft_term), usage_(usage), ticked_ns_(now_ns) {
  for (const state::LeaseSession& record : logged) {
    Register(record, now_ns);
    output_.notices.emplace_back(Caller{record.id, record.owner}, Notice{slot_, {}});
  }
}

Table::~Table() {
  while (!sessions_.empty()) Unregister(sessions_.begin()->first);
}

Table::Session& Table::Register(const state::LeaseSession& record, int64_t now_ns) {
  if (sessions_.empty()) ticked_ns_ = now_ns;
  Session& session = sessions_[record.id];
  session.record = {record.id,        record.serial, record.owner,    record.term_ms,
                    record.may_write, record.token,  record.has_marks};
  session.registered_after = last_command_;
  session.footprint.Restore(record);
  session.grace_ends_ns = now_ns + session.provisional_ns();
  session.counts_down = record.remaining_ms != 0;
  session.countdown_command = session.counts_down ? last_command_ : 0;
  session.counted_ns = now_ns;
  session.expires_ns =
      now_ns + (session.counts_down ? record.remaining_ms * kNanosPerMs : session.term_ns());
  TickBy(now_ns);
  unreclaimed_.emplace(record.id, &session);
  usage_.bytes += kSessionBytes;
  ++usage_.sessions;
  return session;
}

void Table::Unregister(uint64_t session) {
  Session& leaving = sessions_.at(session);
  while (!leaving.leases.empty()) Erase(leaving, leaving.leases.begin()->first);
  MarkReclaimed(leaving);
  sessions_.erase(session);
  usage_.bytes -= kSessionBytes;
  --usage_.sessions;
}

void Table::MarkReclaimed(Session& session) {
  session.reclaimed = true;
  unreclaimed_.erase(session.record.id);
}

Answer Table::Renew(const Applicant& applicant, const Report& report, int64_t now_ns) {
  using enum Answer::Outcome;
  const bool joins = report.action == Report::Action::kJoin;
  const auto at = sessions_.find(applicant.caller.session);
  if (at == sessions_.end()) return joins ? Join(applicant, report.serial, now_ns) : Only(kGone);
  Session& session = at->second;
  if (session.caller() != applicant.caller) return Only(joins ? kRefused : kGone);
  if (session.logging) return Only(kRetry);
  if (joins && report.serial > session.record.serial) return Join(applicant, report.serial, now_ns);
  if (report.serial != session.record.serial) return Only(joins ? kRefused : kGone);
  if (joins && session.phase == Phase::kEnding) return Only(kRefused);  // the disk is full, say
  const bool lost_grant = session.record.may_write && !applicant.may_write;
  if (report.action == Report::Action::kLeave || lost_grant || session.phase == Phase::kEnding) {
    End(session);
    return Only(kRetry);
  }
  // A join that was delayed in the network can register an expired session again.
  if (!joins && report.token != session.record.token) return Only(kGone);
  if (!session.reclaimed) {
    if (report.action != Report::Action::kReclaim || report.raft_term != raft_term_) {
      return {.outcome = kReclaim, .token = session.record.token, .raft_term = raft_term_};
    }
    Reclaim(session, report.reclaimed, now_ns);
    if (session.phase == Phase::kEnding) return Only(kRetry);
  }
  for (const uint64_t id : report.released) Erase(session, id);
  Answer answer = Extend(session, now_ns);
  if (answer.outcome == kRenewed) Confirm(session, report.provisional, now_ns, answer);
  return answer;
}

// A client joins with a higher serial only after it has dropped all its leases of the slot.
Answer Table::Join(const Applicant& applicant, uint64_t serial, int64_t now_ns) {
  const Caller& caller = applicant.caller;
  if (sessions_.contains(caller.session)) {
    Unregister(caller.session);
  } else if (sessions_.size() >= kSessionsMax || usage_.bytes + kSessionBytes > usage_.bytes_max) {
    return Only(Answer::Outcome::kRefused);
  }
  const int64_t term_ms = TermMsWithinLimits(applicant.term_ms, applicant.may_write);
  Session& session = Register({caller.session, serial, caller.owner, static_cast<uint32_t>(term_ms),
                               applicant.may_write, 0, /*has_marks=*/true},
                              now_ns);
  MarkReclaimed(session);
  session.phase = Phase::kJoining;
  session.logging = true;
  Submit(session.record);
  return Only(Answer::Outcome::kRetry);
}

void Table::Reclaim(Session& session, const std::vector<Terms>& leases, int64_t now_ns) {
  const bool writes = std::ranges::any_of(
      leases, [](const Terms& terms) { return terms.want.mode == Mode::kWrite; });
  if (writes && !session.record.may_write) return End(session);
  for (const Terms& terms : leases) {
    // Refusing would break the lease, so a node that is over its limit takes it and recalls it.
    Insert(session, terms);
    if (usage_.bytes > usage_.bytes_max) Recall(session.leases.at(terms.id)->second, now_ns);
  }
  MarkReclaimed(session);
}

// An unanswered recall stops renewals, so no holder delays a request for more than one term.
Answer Table::Extend(Session& session, int64_t now_ns) {
  Answer answer{
      .outcome = Answer::Outcome::kRenewed, .token = session.record.token, .raft_term = raft_term_};
  int64_t from_ns = now_ns;
  for (const auto& [id, at_ns] : session.recalled_at_ns) {
    answer.recalled.push_back(id);
    from_ns = std::min(from_ns, at_ns);
  }
  session.awaited_since_ns = answer.recalled.empty() ? std::nullopt : std::optional(from_ns);
  if (from_ns + session.term_ns() > session.expires_ns) {
    if (!ResetCountdown(session, now_ns)) return Only(Answer::Outcome::kRetry);
    session.expires_ns = from_ns + session.term_ns();
  }
  answer.valid_ms = std::max<int64_t>(session.expires_ns - now_ns, 0) / kNanosPerMs;
  return answer;
}

void Table::End(Session& session) {
  session.phase = Phase::kEnding;
  if (std::exchange(session.logging, true)) return;
  Submit({.id = session.record.id});
}

uint64_t Table::Submit(state::LeaseSession record) {
  commands_.push_back({++last_command_, std::move(record)});
  output_.has_commands = true;
  return last_command_;
}

bool Table::Evict(uint64_t session) {
  const auto at = sessions_.find(session);
  if (at == sessions_.end()) return false;
  // A session that is only just joining holds nothing yet.
  if (at->second.phase != Phase::kJoining) End(at->second);
  return true;
}

bool Table::IsChanging(uint64_t session) const {
  const auto at = sessions_.find(session);
  return at != sessions_.end() && (at->second.logging || at->second.reset_command != 0);
}

bool Table::IsEnding(uint64_t session) const {
  const auto at = sessions_.find(session);
  return at != sessions_.end() && at->second.phase == Phase::kEnding;
}

void Table::Logged(const Command& command, std::optional<uint64_t> version) {
  const auto at = sessions_.find(command.record.id);
  if (at == sessions_.end() || command.number <= at->second.registered_after) return;
  Session& changed = at->second;
  if (command.record.is_update) return UpdateLogged(changed, command, version.has_value());
  changed.logging = false;
  if (!version) {
    changed.phase = Phase::kEnding;  // an older record may still be in the log
    tick_at_ns_ = 0;
  } else if (changed.phase == Phase::kJoining) {
    changed.phase = Phase::kLive;
    changed.record.token = *version;
    TickBy(CountdownDueNs(changed));
  } else {
    output_.notices.emplace_back(changed.caller(), Notice{slot_, {}});
    Unregister(command.record.id);
  }
}

// No session could renew while this node did not run, so each gets time for two attempts.
void Table::SpareSessionsAfterStall(int64_t now_ns) {
  if (now_ns - std::exchange(ticked_ns_, now_ns) < kStallNsMin) return;
  for (auto& [id, session] : sessions_) {
    const int64_t renewal_ns = TermMsWithinLimits(session.record.term_ms, false) * kNanosPerMs / 4;
    if (session.spared_until_ns <= session.expires_ns) {
      session.spared_until_ns = now_ns + 2 * renewal_ns;
    }
  }
}

void Table::Tick(int64_t now_ns) {
  SpareSessionsAfterStall(now_ns);
  if (now_ns < tick_at_ns_) return;
  tick_at_ns_ = now_ns + kTickEveryNsMax;
  contention_.Prune(now_ns);
  for (auto& [id, session] : sessions_) {
    const int64_t early_ns = IsPlanted(Plant::kSessionExpiresEarly) ? session.term_ns() / 2 : 0;
    const int64_t end_ns = std::max(session.expires_ns, session.spared_until_ns) - early_ns;
    const bool expired = session.phase == Phase::kLive && now_ns >= end_ns;
    if (expired) ++usage_.expiries;
    if (expired || session.phase == Phase::kEnding) {
      End(session);
    } else {
      TickBy(end_ns);
      if (session.phase == Phase::kLive) PrepareForFailover(session, now_ns);
    }
  }
}

void Table::Resign() {
  for (const auto& [id, session] : sessions_) {
    output_.notices.emplace_back(session.caller(), Notice{slot_, {}});
  }
}

}  // namespace metaring::lease
