// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/votes.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace metaring::eventual {
namespace {

std::string_view ReasonOf(Verdict verdict) {
  switch (verdict) {
    case Verdict::kFilling:
      return "is still being refilled after it lost data";
    case Verdict::kDamaged:
      return "found a damaged record";
    case Verdict::kNoSpace:
      return "is out of disk space";
    case Verdict::kTooFarAhead:
      return "refused the write, because its stamp or the key's is too far ahead of the node's "
             "clock (synchronize the nodes' clocks)";
    default:
      return "";
  }
}

}  // namespace

const Votes::Entry* Votes::Find(NodeId node) const {
  const auto entry = std::ranges::find(verdicts_, node, &Entry::node);
  return entry == verdicts_.end() ? nullptr : &*entry;
}

void Votes::Note(NodeId node, Verdict verdict) {
  if (verdict == Verdict::kOtherMap || verdict == Verdict::kOldGeneration || HasVoted(node)) return;
  verdicts_.push_back({node, verdict});
}

void Votes::NoteUnordered(NodeId node) {
  if (!HasVoted(node)) verdicts_.push_back({node, Verdict::kOk, true});
}

bool Votes::HasUnordered() const {
  return std::ranges::any_of(verdicts_, &Entry::is_unordered);
}

Votes Votes::OnlyOrdered() const {
  Votes ordered = *this;
  for (Entry& entry : ordered.verdicts_) {
    if (entry.is_unordered) entry.verdict = Verdict::kUnordered;
  }
  return ordered;
}

bool Votes::HasAccepted(NodeId node) const {
  const Entry* entry = Find(node);
  return entry != nullptr && entry->verdict == Verdict::kOk;
}

bool Votes::HasDamage(NodeId node) const {
  const Entry* entry = Find(node);
  return entry != nullptr && entry->verdict == Verdict::kDamaged;
}

bool Votes::HasRefusal(Verdict verdict) const {
  return std::ranges::find(verdicts_, verdict, &Entry::verdict) != verdicts_.end();
}

quorum::Tally Votes::Count(const Context& context, placement::Consistency level,
                           quorum::Access access, const SlotReplicas& sets) const {
  const auto vote_of = [&](NodeId node) {
    if (HasAccepted(node)) return quorum::Vote::kAnswered;
    return Awaits(context, node) ? quorum::Vote::kAwaited : quorum::Vote::kUnavailable;
  };
  const quorum::Tally tally =
      quorum::Count(ToLevel(level), access, sets.current, sets.next, vote_of);
  const std::set<NodeId>& leaving = context.layout->leaving();
  if (leaving.empty() || level != placement::Consistency::kOne ||
      access != quorum::Access::kWrite || sets.current.size() == 1) {
    return tally;
  }
  // A leaving node that is cut off is removed without a handover, unless it is the only replica.
  std::vector<NodeId> staying = sets.all;
  std::erase_if(staying, [&](NodeId node) { return leaving.contains(node); });
  const quorum::Tally lasting =
      staying.empty()
          ? quorum::Count(quorum::Level::kQuorum, access, sets.current, sets.next, vote_of)
          : quorum::Count(quorum::Level::kOne, access, staying, {}, vote_of);
  return lasting.outcome > tally.outcome ? lasting : tally;
}

Error Votes::Explain(const Context& context, placement::Consistency level,
                     const quorum::Tally& tally, bool maybe_applied) const {
  const bool timed_out = tally.outcome == quorum::Tally::Outcome::kWaiting;
  Error error = context.host.LevelUnmet(
      level, tally.needed, timed_out ? tally.answered : tally.available, maybe_applied);
  if (timed_out) error.message += "; the other replicas did not answer in time";
  if (level == placement::Consistency::kOne && context.layout->leaving().contains(context.self)) {
    error.message += "; this node is being removed, and accepts no write alone";
  }
  error.message += Reasons();
  return error;
}

std::string Votes::Reasons() const {
  std::string reasons;
  for (const Entry& entry : verdicts_) {
    const std::string_view reason = ReasonOf(entry.verdict);
    if (!reason.empty()) reasons += fmt::format("; node {} {}", entry.node.value(), reason);
  }
  return reasons;
}

Error OutOfSpace(const KeyspaceLayout& keyspace, const std::vector<NodeId>& nodes) {
  std::string message;
  for (const NodeId node : nodes) {
    message += fmt::format("node {} is out of disk space; ", node.value());
  }
  message += "delete keys or add space";
  const HistoryPolicy& history = keyspace.info.options.history;
  if (history.IsOn() && history.keep_for_ms == 0) {
    message += fmt::format(
        "; keyspace \"{0}\" keeps the history of deleted keys until you limit it with `kvctl "
        "keyspace alter {0} --keep-for DURATION`",
        keyspace.info.name);
  }
  return {ErrorCode::kNoSpace, std::move(message)};
}

bool Timer::TakeResend(int64_t now) {
  if (now < resend_at_) return false;
  interval_ *= 2;
  resend_at_ = now + interval_;
  return true;
}

void Timer::SlowDown(int64_t now, int64_t interval) {
  if (interval <= interval_) return;
  interval_ = interval;
  resend_at_ = now + interval_;
}

void Timer::Hurry(int64_t now) {
  resend_at_ = std::min(resend_at_, now + kPollIntervalMillis);
  interval_ = std::max(interval_ / 2, kPollIntervalMillis);
}

}  // namespace metaring::eventual
