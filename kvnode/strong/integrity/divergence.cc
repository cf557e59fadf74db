// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/integrity/divergence.h"

#include <fmt/format.h>

#include <utility>

#include "kvnode/base/logging.h"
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

// Zero: none among the last entries of the log.
raft::LogIndex LastCommittedCommand(const Group& group) {
  constexpr int kEntriesSearched = 64;
  raft::LogIndex index = group.commit;
  for (int i = 0; i < kEntriesSearched; ++i, index = raft::Previous(index)) {
    const Entries::Slot* const slot = group.entries.Find(index);
    if (slot == nullptr) break;
    if (slot->entry.kind == EntryKind::kCommand) return index;
  }
  return {};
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
  if (!fork) return false;
  Diverge(shared, group,
          fmt::format("node {} has committed other entries from {} or earlier", sender.value(),
                      fork->value()));
  return true;
}

void RestoreMarks(Shared& shared, Group& group, const GroupRecord& record) {
  if (record.diverged) StopDiverged(shared, group, "found before this node restarted");
  if (!record.incomplete) return;
  group.incomplete = group.distrusted = group.stuck = true;
  shared.table.Close(group.id());
  if (!IsLastCopy(group.core.configuration(), shared.host.self)) {
    ++shared.counters.damages;
    return shared.Tick(group);
  }
  StopGroup(shared, group,
            "records were lost with a damaged page of data.mdb, and there is no other replica; "
            "restore a backup, or accept the loss with `kvctl cluster resolve`");
}

void KeepCopy(Shared& shared, Group& group) {
  LogWarn("strong", "group {:#x} continues from the copy on this node, at entry {}",
          group.id().value(), group.applied.value());
  group.diverged = group.incomplete = group.distrusted = group.stuck = false;
  group.core.Resume();
  shared.table.Forget(group.id());
  shared.table.PublishApplied(group.id(), group.applied);
  StoreMarks(shared, group);
}

void DivergenceWatch::SendFingerprints(NodeId peer) {
  sent_.erase(peer);
  for (const auto& [id, group] : shared_.groups) {
    if (group.core.configuration().Find(peer) == nullptr || group.core.stopped()) continue;
    ReplicaReport report{id, ReportKind::kFingerprint, LastCommittedCommand(group)};
    if (report.index == raft::LogIndex() || lookups_.size() >= kLookupsMax) continue;
    lookups_.push_back({peer, report, false});
  }
  shared_.Schedule();
}

void DivergenceWatch::SendAgain(NodeId peer) {
  const auto at = sent_.find(peer);
  if (at == sent_.end()) return;
  for (const ReplicaReport& report : at->second.reports) shared_.outbox.Add(peer, report);
  shared_.Schedule();
}

void DivergenceWatch::Receive(NodeId from, const ReplicaReport& report) {
  Group* const group = shared_.Find(report.group);
  if (group == nullptr || group->core.configuration().Find(from) == nullptr) return;
  if (report.kind == ReportKind::kDiverged) {
    // An empty replica has no history to keep, and must be able to vote for the chosen copy.
    if (group->core.log().last_index() == raft::LogIndex()) return;
    return Diverge(shared_, *group, fmt::format("node {} reports it", from.value()));
  }
  if (report.index > group->commit || lookups_.size() >= kLookupsMax) return;
  lookups_.push_back({from, report, true});
  shared_.Schedule();
}

bool DivergenceWatch::TryLookup(const Lookup& lookup) {
  Group* const group = shared_.Find(lookup.report.group);
  const raft::LogIndex index = lookup.report.index;
  const Entries::Slot* const slot = group == nullptr ? nullptr : group->entries.Find(index);
  if (slot == nullptr) return true;
  if (slot->entry.payload == nullptr) {
    if (shared_.read_back_bytes >= shared_.options.read_back_bytes_max) return false;
    if (!shared_.reader->Fetch(slot->position, slot->bytes)) return false;
  }
  const auto payload = shared_.Payload(*group, index);
  if (!payload) return true;
  ReplicaReport own = lookup.report;
  own.hash = Xxh3(**payload, group->core.log().TermAt(index)->value());
  if (!lookup.received) {
    shared_.outbox.Add(lookup.peer, own);
    Sent& sent = sent_[lookup.peer];
    sent.at_ns = shared_.Now();
    sent.reports.push_back(own);
  } else if (own.hash != lookup.report.hash) {
    Diverge(shared_, *group,
            fmt::format("node {} has committed a different entry {}", lookup.peer.value(),
                        index.value()));
  }
  return true;
}

void DivergenceWatch::Run() {
  while (!lookups_.empty() && TryLookup(lookups_.front())) lookups_.pop_front();
  if (!lookups_.empty()) shared_.RetryLater();
  if (!Busy()) return;
  const int64_t now_ns = shared_.Now();
  std::erase_if(
      sent_, [&](const auto& each) { return now_ns - each.second.at_ns > kSendAgainWithinNanos; });
  const bool has_news = shared_.diverged.size() > std::exchange(told_, shared_.diverged.size());
  if (shared_.diverged.empty() || (now_ns < tell_at_ns_ && !has_news)) return;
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
  std::erase_if(lookups_, [&](const Lookup& each) { return each.report.group == group; });
  for (auto& [peer, sent] : sent_) {
    std::erase_if(sent.reports, [&](const ReplicaReport& each) { return each.group == group; });
  }
}

}  // namespace metaring::strong
