// SPDX-License-Identifier: Apache-2.0
//
// The part of Holder that joins slots, renews them and follows their leaders.
#include <algorithm>
#include <set>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/lease/holder.h"

namespace metaring::lease {
namespace {

constexpr int64_t kJoinWaitNs = 1'000 * kNanosPerMs;
constexpr int64_t kRefusedForNs = 5'000 * kNanosPerMs;
constexpr int64_t kRetryPauseMinNs = 50 * kNanosPerMs;
constexpr int64_t kRetryPauseMaxNs = 1'000 * kNanosPerMs;
constexpr int64_t kPollPauseNs = 200 * kNanosPerMs;
constexpr size_t kTriedInARowMax = 4;
constexpr int64_t kBeatsPerTerm = 4;
// Nodes of release 0.2.0 name no grant. This is a quarter of their default reserve.
constexpr int64_t kUnstatedGrantBytes = 8 << 20;

}  // namespace

void Holder::Due(Slot& slot, int64_t at_ns) {
  // While the leader is unknown, only the retry timer sends reports.
  if (slot.failing_since_ns && !slot.in_flight) return;
  slot.due_ns = std::min(slot.due_ns, at_ns);
  wake_at_ns_ = std::min(wake_at_ns_, slot.due_ns);
}

std::optional<int64_t> Holder::Join(SlotId slot, int64_t now_ns) {
  if (closed_) return std::nullopt;
  const auto [at, is_new] = slots_.try_emplace(slot);
  Slot& joined = at->second;
  if (is_new || joined.phase == Phase::kLeaving) {
    joined = {};
    joined.since_ns = now_ns;
    joined.serial = ++last_id_;
    joined.deadline = std::make_shared<std::atomic<int64_t>>(0);
    Due(joined, now_ns);
  }
  joined.used = true;
  const int64_t until_ns = joined.since_ns + kJoinWaitNs;
  if (joined.phase != Phase::kJoining || now_ns >= until_ns) return std::nullopt;
  return until_ns;
}

Holder::Output Holder::Take(int64_t now_ns) {
  const int64_t term_ns = TermMsWithinLimits(options_.term_ms, false) * kNanosPerMs;
  if (now_ns >= sweep_at_ns_) {
    sweep_at_ns_ = now_ns + options_.idle_ms * kNanosPerMs;
    GiveUpIdle(now_ns);
  }
  const bool beats = now_ns >= beat_at_ns_;
  if (beats) beat_at_ns_ = now_ns + term_ns / kBeatsPerTerm;
  std::erase_if(slots_, [&](const auto& each) {
    const int64_t age_ns = now_ns - each.second.since_ns;
    return (each.second.phase == Phase::kRefused && age_ns >= kRefusedForNs) ||
           (each.second.phase == Phase::kLeaving && age_ns >= term_ns);
  });
  wake_at_ns_ = slots_.empty() ? kNever : beat_at_ns_;
  std::map<Peer, std::vector<Report>> reports;
  for (auto& [id, slot] : slots_) {
    if (beats) Due(slot, now_ns);
    if (slot.in_flight || slot.phase == Phase::kRefused) continue;
    if (slot.due_ns > now_ns) {
      wake_at_ns_ = std::min(wake_at_ns_, slot.due_ns);
      continue;
    }
    if (!slot.peer) slot.peer = routes_.Choose(id, slot.tried);
    slot.in_flight = true;
    slot.due_ns = kNever;
    reports[*slot.peer].push_back(ReportOf(id, slot));
  }
  Output output;
  for (auto& [peer, each] : reports) output.renewals.push_back({peer, now_ns, std::move(each)});
  output.recalled = std::exchange(recalled_, {});
  StartPolls(now_ns, output);
  return output;
}

void Holder::StartPolls(int64_t now_ns, Output& output) {
  std::set<Peer> leaders;
  for (const auto& [id, slot] : slots_) {
    if (slot.phase == Phase::kLive && slot.peer && !slot.failing_since_ns) {
      leaders.insert(*slot.peer);
    }
  }
  std::erase_if(polls_, [&](const auto& each) {
    return !each.second.in_flight && each.second.not_before_ns <= now_ns;
  });
  for (const Peer peer : leaders) {
    Poll& poll = polls_[peer];
    if (poll.in_flight) continue;
    if (poll.not_before_ns > now_ns) {
      wake_at_ns_ = std::min(wake_at_ns_, poll.not_before_ns);
      continue;
    }
    poll.in_flight = true;
    output.waits.push_back(peer);
  }
}

Report Holder::ReportOf(SlotId id, Slot& slot) const {
  Report report{.slot = id, .serial = slot.serial, .token = slot.token};
  report.released = std::exchange(slot.released, {});
  report.provisional.assign(slot.provisional.begin(), slot.provisional.end());
  if (slot.phase == Phase::kJoining) report.action = Report::Action::kJoin;
  if (slot.phase == Phase::kLeaving) report.action = Report::Action::kLeave;
  if (slot.phase != Phase::kReclaiming) return report;
  report.action = Report::Action::kReclaim;
  report.raft_term = slot.raft_term;
  for (const auto& index : slot.by_prefix) {
    for (const auto& [prefix, record] : index) {
      const Lease& lease = *record->lease;
      if (lease.state() == Lease::State::kPending) continue;
      report.reclaimed.push_back({lease.id(), lease.want_, record->epoch});
    }
  }
  return report;
}

void Holder::Renewed(const Renewal& renewal, std::span<const Answer> answers, int64_t now_ns) {
  const Answer failed{.outcome = Answer::Outcome::kElsewhere};
  for (size_t i = 0; i < renewal.reports.size(); ++i) {
    const Report& report = renewal.reports[i];
    const auto at = slots_.find(report.slot);
    if (at == slots_.end() || at->second.serial != report.serial) continue;
    Slot& slot = at->second;
    const Answer& answer = i < answers.size() ? answers[i] : failed;
    slot.in_flight = false;
    if (answer.outcome != Answer::Outcome::kRenewed) {
      slot.released.insert(slot.released.end(), report.released.begin(), report.released.end());
      // A release that is left out is repeated when the leader recalls the lease.
      slot.released.resize(std::min(slot.released.size(), kLeasesPerSessionMax));
    }
    Answered(renewal, report.slot, slot, answer, now_ns);
  }
  wake_at_ns_ = 0;
}

void Holder::Answered(const Renewal& renewal, SlotId id, Slot& slot, const Answer& answer,
                      int64_t now_ns) {
  using enum Answer::Outcome;
  if (answer.outcome == kElsewhere) return TryElsewhere(slot, renewal.peer, answer.ask, now_ns);
  slot.tried.clear();
  slot.failing_since_ns.reset();
  if (answer.outcome == kRetry) {
    slot.due_ns = now_ns + kRetryPauseMinNs;
  } else if (answer.outcome == kRefused && slot.phase == Phase::kJoining) {
    slot.phase = Phase::kRefused;
    slot.since_ns = now_ns;
  } else if (answer.outcome == kGone || answer.outcome == kRefused) {
    Lose(id, slot);
  } else if (slot.phase == Phase::kLeaving) {
    slot.due_ns = now_ns;
  } else if (answer.outcome == kReclaim) {
    // The new leader may not know these leases, and may have let writes pass since they lapsed.
    while (!slot.provisional.empty() && !IsPlanted(Plant::kProvisionalReclaimed)) {
      Recall(records_.at(*slot.provisional.begin()));
    }
    // The reclaim omits them, and after a move to another group the term may be the same.
    if (!IsPlanted(Plant::kOldLeadersGrantKept)) DropPending(slot);
    slot.phase = Phase::kReclaiming;
    slot.token = answer.token;
    slot.raft_term = answer.raft_term;
    slot.due_ns = now_ns;
  } else {
    slot.phase = Phase::kLive;
    slot.token = answer.token;
    slot.raft_term = answer.raft_term;
    slot.granted_bytes = answer.granted_bytes.value_or(kUnstatedGrantBytes);
    // Recalled leases become invalid before the deadline moves.
    Recalled(id, slot, answer.recalled);
    Confirmed(slot, answer.confirmed, now_ns);
    *slot.deadline = std::max(slot.deadline->load(),
                              renewal.sent_ns + SafelyValidNs(answer.valid_ms * kNanosPerMs));
  }
}

uint64_t Holder::granted_bytes() const {
  std::optional<int64_t> least;
  for (const auto& [id, slot] : slots_) {
    if (slot.granted_bytes) least = std::min(least.value_or(INT64_MAX), *slot.granted_bytes);
  }
  return static_cast<uint64_t>(least.value_or(0));
}

void Holder::TryElsewhere(Slot& slot, Peer failed, const std::string& ask, int64_t now_ns) {
  if (!slot.failing_since_ns) slot.failing_since_ns = now_ns;
  slot.tried.push_back(failed);
  slot.peer = ask.empty() ? std::nullopt : routes_.Find(ask);
  slot.due_ns = now_ns;
  const bool goes_in_circles = slot.peer && std::ranges::count(slot.tried, *slot.peer) > 0;
  if (slot.tried.size() < kTriedInARowMax && !goes_in_circles) return;
  slot.tried.clear();
  slot.peer.reset();
  slot.due_ns +=
      std::clamp((now_ns - *slot.failing_since_ns) / 8, kRetryPauseMinNs, kRetryPauseMaxNs);
}

void Holder::Woken(Peer peer, const std::optional<std::vector<Notice>>& notices, int64_t now_ns) {
  polls_[peer] = {false, notices ? now_ns : now_ns + kPollPauseNs};
  wake_at_ns_ = 0;
  if (!notices) {
    // The node may be gone, or the reply with a recall was lost.
    for (auto& [id, slot] : slots_) {
      if (slot.peer == peer) Due(slot, now_ns);
    }
    return;
  }
  for (const Notice& notice : *notices) {
    const auto at = slots_.find(notice.slot);
    if (at == slots_.end()) continue;
    Slot& slot = at->second;
    if (!notice.recalled.empty()) {
      Recalled(notice.slot, slot, notice.recalled);
      continue;
    }
    // A new leader announces itself, which is sooner than the old one's silence is noticed.
    if (!slot.in_flight) slot.peer = peer;
    slot.due_ns = now_ns;
  }
}

}  // namespace metaring::lease
