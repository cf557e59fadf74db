// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/integrity/divergence.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "kvnode/base/logging.h"
#include "kvnode/raft/term.h"
#include "kvnode/strong/group/renewal.h"
#include "kvnode/strong/group/stop.h"

namespace metaring::strong {
namespace {

void StopDiverged(Shared& shared, Group& group, std::string_view evidence) {
  group.diverged = true;
  shared.diverged.insert(group.id());
  shared.counters.diverged_now = shared.diverged.size();
  StopGroup(shared, group,
            fmt::format("its replicas have diverged ({}); choose the copy to keep with `kvctl "
                        "cluster resolve`",
                        evidence));
}

// Has the group's record written and flushed, although nothing is applied.
void StoreMarks(Shared& shared, Group& group) {
  group.record_due = true;
  shared.Touch(group);
  shared.Answer([&shared] {
    if (!shared.failed) shared.world.store_flusher.Flush();
  });
}

// If the replica is older than the whole of `theirs`, FindFork has nothing to compare.
Status SaveIfOutOfReach(Shared& shared, Group& group, const History& theirs) {
  constexpr int64_t kRetryNanos = 10'000'000'000;
  const auto& save_copy = shared.options.integrity.save_copy;
  if (theirs.size() < kHistoryRunsMax || theirs.front().first <= group.applied) return {};
  if (!save_copy || group.saved == group.applied) return {};
  if (shared.Now() < shared.save_copy_at_ns)
    return Fail(ErrorCode::kBusy, "saving has just failed");
  Status saved = save_copy(group.id());
  if (saved) {
    group.saved = group.applied;
    return saved;
  }
  shared.save_copy_at_ns = shared.Now() + kRetryNanos;
  LogError("strong",
           "the replica of group {:#x} is too old to be compared with the others, and is not "
           "replaced until its records can be saved: {}",
           group.id().value(), saved.error().message);
  return saved;
}

bool SaysReceiverLeft(const raft::Message& message) {
  const auto* reply = std::get_if<raft::VoteReply>(&message.body);
  return reply != nullptr && reply->left_at != raft::LogIndex();
}

// Log matching compares the logs, unless the member is behind the leader's log or two leaders may
// have shared one of its terms.
bool EscapesLogMatching(const raft::LogView& log, const raft::Progress& member) {
  if (member.state() == raft::ProgressState::kSnapshot) return true;
  return member.state() == raft::ProgressState::kProbe &&
         std::ranges::any_of(log.runs(), [](const raft::TermRun& run) {
           return run.term != raft::Term() && !raft::HasId(run.term);
         });
}

bool NeedsHistory(const raft::Core& core, const raft::Message& message) {
  if (SaysReceiverLeft(message)) return !core.HasLeft();
  // Of the replicas that have entries, only raft::Core::AskIfLeft claims an empty log.
  if (const auto* vote = std::get_if<raft::VoteRequest>(&message.body)) {
    return vote->last_index == raft::LogIndex();
  }
  return std::holds_alternative<raft::AppendRequest>(message.body) &&
         std::ranges::any_of(core.progress(), [&](const raft::Progress& member) {
           return member.node() == message.to && EscapesLogMatching(core.log(), member);
         });
}

// `sender` has other entries in place of the group's restored tail. As DivergesFrom.
Result<bool> DivergesInTail(Shared& shared, Group& group, NodeId sender) {
  for (const raft::Member& member : group.core.configuration().members()) {
    if (shared.awaited.contains(member.node)) {
      return Fail(ErrorCode::kBusy, "a member has not been checked yet");
    }
    if (!shared.old_copies.contains(member.node)) continue;
    Diverge(shared, group,
            fmt::format("node {} lacks entries that node {} may have acknowledged before it was "
                        "rolled back",
                        sender.value(), member.node.value()));
    return true;
  }
  return false;
}

bool ReplacesTail(const Shared& shared, const Group& group, const raft::Message& message) {
  if (shared.awaited.empty() && shared.old_copies.empty()) return false;
  const auto* append = std::get_if<raft::AppendRequest>(&message.body);
  const std::optional<EntryId> tail = shared.tails.Find(group);
  if (append == nullptr || !tail || message.term < group.core.term()) return false;
  const raft::LogIndex common = std::min(tail->index, append->entries.last_index());
  const auto ours = group.core.log().TermAt(common);
  const auto theirs = append->entries.TermAt(common);
  return ours && theirs && *ours != *theirs;
}

}  // namespace

void Diverge(Shared& shared, Group& group, std::string_view evidence) {
  if (group.diverged || !shared.ChecksAllowed()) return;
  StopDiverged(shared, group, evidence);
  StoreMarks(shared, group);
  // What did this to one group has probably done it to others.
  shared.scrub_soon = true;
}

Result<bool> DivergesFrom(Shared& shared, Group& group, NodeId sender, const History& history,
                          EntryId last) {
  if (group.commit == raft::LogIndex() || !shared.ChecksAllowed()) return false;
  ASSIGN_OR_RETURN(const auto view, shared.world.store.NewView());
  ASSIGN_OR_RETURN(const History own, ReadHistory(*view, group.id()));
  auto fork = FindFork(own, {group.applied, group.applied_term}, history, last);
  if (const auto term = group.core.log().TermAt(group.commit); term && !fork) {
    fork = FindFork({}, {group.commit, *term}, history, last);
  }
  if (!fork) {
    if (const auto tail = shared.tails.Find(group); tail && FindFork({}, *tail, history, last)) {
      ASSIGN_OR_RETURN(const bool has_diverged, DivergesInTail(shared, group, sender));
      if (has_diverged) return true;
    }
    RETURN_IF_ERROR(SaveIfOutOfReach(shared, group, history));
    return false;
  }
  Diverge(shared, group,
          fmt::format("node {} has committed other entries from {} or earlier", sender.value(),
                      fork->value()));
  return true;
}

Bytes HistoryToSend(Shared& shared, const Group& group, const raft::Message& message) {
  if (group.applied == raft::LogIndex() || group.erasing) return {};
  if (!NeedsHistory(group.core, message) || !shared.ChecksAllowed()) return {};
  const EntryId last{group.applied, group.applied_term};
  const auto view = shared.world.store.NewView();
  if (!view) return EncodeLineage(last, {});
  const auto stored = (*view)->Get(HistoryKey(group.id()));
  Bytes lineage = EncodeLineage(last, stored && *stored ? ByteView(**stored) : ByteView());
  return lineage.size() <= kLineageBytesMax ? lineage : EncodeLineage(last, {});
}

bool AgreesWith(Shared& shared, Group& group, const GroupMessage& message) {
  if (group.erasing) return true;
  const NodeId from = message.message.from;
  if (ReplacesTail(shared, group, message.message) &&
      DivergesInTail(shared, group, from).value_or(true)) {
    return false;
  }
  if (message.history.empty()) return true;
  const auto theirs = DecodeLineage(group.id(), message.history);
  if (!theirs) return false;
  const Result<bool> diverges = DivergesFrom(shared, group, from, theirs->history, theirs->last);
  if (!diverges) return false;
  // The sender may not be a member, and only members are told later.
  if (*diverges) shared.outbox.Add(from, ReplicaReport{group.id(), ReportKind::kDiverged, {}});
  if (!*diverges && SaysReceiverLeft(message.message)) {
    group.superseded = std::max(group.superseded, std::min(theirs->last.index, group.commit));
  }
  return !*diverges;
}

void CloseIncomplete(Shared& shared, Group& group) {
  group.incomplete = group.distrusted = group.stuck = true;
  shared.table.Close(group.id());
  if (!IsLastCopy(group.core.configuration(), shared.host.self)) {
    ++shared.counters.damages;
    return shared.Tick(group);
  }
  StopGroup(shared, group,
            "records were lost with a damaged file or an old copy of the data "
            "directory, and there is no other replica; restore a backup, or accept the loss with "
            "`kvctl cluster resolve`");
}

void RestoreMarks(Shared& shared, Group& group, const GroupRecord& record) {
  if (record.diverged) StopDiverged(shared, group, "found before this node restarted");
  if (record.incomplete) CloseIncomplete(shared, group);
}

void StopRolledBackCopy(Shared& shared, Group& group) {
  CloseIncomplete(shared, group);
  StoreMarks(shared, group);
}

bool RejoinIfLed(Shared& shared, Group& group, const raft::Message& message) {
  if (!group.incomplete || group.diverged || !group.core.stopped() ||
      !IsLastCopy(group.core.configuration(), shared.host.self) ||
      !std::holds_alternative<raft::AppendRequest>(message.body) ||
      message.term <= group.core.term()) {
    return false;
  }
  group.damage = raft::RepairId(group.damage.value() + 1);
  group.core.Rejoin(group.damage);
  shared.table.Forget(group.id());
  shared.table.Close(group.id());
  ++shared.counters.damages;
  shared.Tick(group);
  return true;
}

void KeepCopy(Shared& shared, Group& group) {
  LogWarn("strong", "group {:#x} continues from the copy on this node, at entry {}",
          group.id().value(), group.applied.value());
  group.diverged = group.incomplete = group.distrusted = group.stuck = false;
  group.accepts_loss = true;
  group.core.Resume();
  shared.table.Forget(group.id());
  shared.table.PublishApplied(group.id(), group.applied);
  StoreMarks(shared, group);
}

void DivergenceWatch::Receive(NodeId from, const ReplicaReport& report) {
  Group* const group = shared_.Find(report.group);
  // An empty replica has no history to keep, and must be able to vote for the chosen copy.
  if (group == nullptr || group->core.log().last_index() == raft::LogIndex()) return;
  Diverge(shared_, *group, fmt::format("node {} reports it", from.value()));
}

void DivergenceWatch::Run() {
  if (!Busy()) return;
  const int64_t now_ns = shared_.Now();
  const bool has_news = shared_.diverged.size() > std::exchange(told_, shared_.diverged.size());
  if (now_ns < tell_at_ns_ && !has_news) return;
  tell_at_ns_ = now_ns + kNoticeEveryNanos;
  TellMembers();
}

void DivergenceWatch::TellMembers() {
  for (const GroupId id : shared_.diverged) {
    for (const raft::Member& member : shared_.Find(id)->core.configuration().members()) {
      if (member.node == shared_.host.self) continue;
      shared_.outbox.Add(member.node, ReplicaReport{id, ReportKind::kDiverged, {}});
    }
  }
}

void DivergenceWatch::Forget(GroupId group) {
  shared_.diverged.erase(group);
  shared_.counters.diverged_now = shared_.diverged.size();
  told_ = std::min(told_, shared_.diverged.size());
}

}  // namespace metaring::strong
