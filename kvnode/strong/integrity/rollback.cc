// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/integrity/rollback.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/raft/term.h"
#include "kvnode/strong/group/renewal.h"
#include "kvnode/strong/integrity/divergence.h"

namespace metaring::strong {
namespace {

constexpr int64_t kQueryAgainNanos = 50'000'000;
constexpr int64_t kAnnounceNanos = 1'000'000'000;
constexpr int64_t kSaveMarksNanos = 1'000'000'000;

bool IsSameProcess(const LogMark& a, const LogMark& b) {
  return a.era == b.era && a.process == b.process && a.opened == b.opened;
}

// A new directory starts at a multiple of 2^32 (EngineOptions::numbers_from).
bool IsLaterEraOfSameDirectory(uint64_t era, uint64_t earlier) {
  constexpr int kDirectoryShift = 32 - kEraShift;
  return era > earlier && era >> kDirectoryShift == earlier >> kDirectoryShift;
}

// A rollback causes the first damage of its era.
bool AwaitsRepairAfterRollback(const Shared& shared, const Group& group) {
  const uint64_t era = group.damage.value() >> kEraShift;
  return group.core.damaged() && group.damage.value() == (era << kEraShift) + 1 &&
         era > shared.options.numbers_from >> kEraShift;
}

}  // namespace

RollbackWatch::RollbackWatch(Shared& shared, SupportDriver& support,
                             std::function<void(Group&)> stage_facts,
                             std::function<void(Group&)> campaign)
    : shared_(shared),
      support_(support),
      stage_facts_(std::move(stage_facts)),
      campaign_(std::move(campaign)) {
  shared.host.holds_sole_voters = true;
  own_.era = shared.node.incarnation >> kEraShift;
  own_.process = (shared.options.seed ^ static_cast<uint64_t>(shared.Now())) & INT64_MAX;
  own_.opened = own_.durable = shared.world.log.durable().value();
}

void RollbackWatch::Start() {
  if (shared_.options.integrity.accepts_old_copies) AcceptOldCopies();
  shared_.UpdateTermIds();
  // The node may not have loaded its map yet, but its log shows the cluster version too.
  bool is_version_3 = shared_.host.uses_term_ids || !shared_.node.starts.empty();
  bool needs_answers = false;
  for (auto& [id, group] : shared_.groups) {
    const raft::Configuration& members = group.core.configuration();
    if (AwaitsRepairAfterRollback(shared_, group)) shared_.rolled_back = true;
    is_version_3 = is_version_3 || raft::HasId(group.core.term());
    if (shared_.tails.Add(group) || IsLastCopy(members, shared_.host.self)) needs_answers = true;
  }
  std::set<NodeId> peers = OtherMembers();
  for (const auto& [peer, heard] : shared_.node.heard) unheard_.insert(peer);
  if (is_version_3) RecordStart();
  if (!is_version_3 || !needs_answers || peers.empty()) return EndWait();
  shared_.awaited = std::move(peers);
  wait_ends_ns_ = shared_.Now() + kVerdictWaitNanos;
}

std::set<NodeId> RollbackWatch::OtherMembers() const {
  std::set<NodeId> peers;
  for (const auto& [id, group] : shared_.groups) {
    for (const raft::Member& member : group.core.configuration().members())
      peers.insert(member.node);
  }
  peers.erase(shared_.host.self);
  return peers;
}

void RollbackWatch::AcceptOldCopies() {
  shared_.node.heard.clear();
  shared_.old_copies = OtherMembers();
  size_t accepted = 0;
  for (auto& [id, group] : shared_.groups) {
    if (!AwaitsRepairAfterRollback(shared_, group) || group.diverged || group.incomplete) continue;
    // An empty replica may vote for one that has data, but must not be elected itself.
    const bool is_empty = group.core.log().last_index() == raft::LogIndex();
    if (is_empty && group.core.configuration().IsVoter(shared_.host.self)) continue;
    group.core.Resume();
    shared_.Touch(group);
    ++accepted;
  }
  LogWarn("strong",
          "old copies of data directories are accepted, and {} replicas vote again; omit "
          "--accept-old-copies at the next start",
          accepted);
}

// One of two voters keeps its vote after a rollback, since the other has every committed entry.
// That no longer holds once both are old copies.
void RollbackWatch::StopPairsWith(NodeId peer) {
  for (auto& [id, group] : shared_.groups) {
    const raft::Configuration& members = group.core.configuration();
    if (members.voters() == 2 && members.IsVoter(peer) && members.IsVoter(shared_.host.self)) {
      Diverge(shared_, group, "both are old copies, and may lack acknowledged writes");
    }
  }
}

void RollbackWatch::RecordStart() {
  stores_marks_ = recording_start_ = shared_.checks_allowed = true;
  log::AddStart(shared_.node.starts, own_.process, own_.opened);
  shared_.outbox.SetStarts(shared_.node.starts);
  shared_.StageNode();
  shared_.stage.Mark([this] { recording_start_ = false; });
  shared_.Schedule();
}

void RollbackWatch::StopAwaiting(NodeId peer) {
  if (shared_.awaited.erase(peer) > 0 && shared_.awaited.empty()) EndWait();
}

void RollbackWatch::EndWait() {
  shared_.awaited.clear();
  if (!std::exchange(shared_.host.holds_sole_voters, false)) return;
  for (auto& [id, group] : shared_.groups) {
    if (IsLastCopy(group.core.configuration(), shared_.host.self)) campaign_(group);
  }
}

std::optional<int64_t> RollbackWatch::Run() {
  if (!shared_.ChecksAllowed()) return std::nullopt;
  if (!stores_marks_ && shared_.host.uses_term_ids) RecordStart();
  // Stored marks are dispensable, or two nodes would go on storing each other's for ever.
  if (!recording_start_) {
    own_.durable = std::min(shared_.world.log.durable(), shared_.stage.essential_end()).value();
  }
  shared_.outbox.SetMark(own_);
  std::optional<int64_t> next_ns;
  for (const std::optional<int64_t> at_ns : {Announce(), QueryPeers(), SaveMarks()}) {
    if (at_ns) next_ns = std::min(*at_ns, next_ns.value_or(INT64_MAX));
  }
  return next_ns;
}

// Two followers exchange no other messages, yet they can form a majority.
std::optional<int64_t> RollbackWatch::Announce() {
  if (!stores_marks_ || own_.durable <= std::max(announced_, own_.opened)) return std::nullopt;
  const int64_t now_ns = shared_.Now();
  if (now_ns < announce_at_ns_) return announce_at_ns_;
  announce_at_ns_ = now_ns + kAnnounceNanos;
  announced_ = own_.durable;
  for (const NodeId peer : OtherMembers()) shared_.outbox.To(peer).mark_query = true;
  return std::nullopt;
}

std::optional<int64_t> RollbackWatch::QueryPeers() {
  if (shared_.awaited.empty()) return std::nullopt;
  const int64_t now_ns = shared_.Now();
  if (now_ns >= wait_ends_ns_) {
    EndWait();
    return std::nullopt;
  }
  if (now_ns >= query_at_ns_) {
    query_at_ns_ = now_ns + kQueryAgainNanos;
    for (const NodeId peer : shared_.awaited) shared_.outbox.To(peer).mark_query = true;
  }
  return query_at_ns_;
}

std::optional<int64_t> RollbackWatch::SaveMarks() {
  // A full disk keeps its reserve for deletes.
  if (!stores_marks_ || !has_unsaved_marks_ || shared_.IsBlocked(shared_.host.self)) {
    return std::nullopt;
  }
  const int64_t now_ns = shared_.Now();
  if (now_ns < save_at_ns_) return save_at_ns_;
  save_at_ns_ = now_ns + kSaveMarksNanos;
  has_unsaved_marks_ = false;
  shared_.RestageNode();
  shared_.stage.Mark([] {});
  return std::nullopt;
}

bool RollbackWatch::Judge(NodeId from, const LogMark& mark) {
  // The cluster allows them, although the map in an old directory may not say so.
  shared_.checks_allowed = true;
  log::HeardMark& heard = shared_.node.heard[from];
  const log::HeardMark before = heard;
  const log::MarkVerdict verdict = heard.Hear(mark);
  if (verdict == log::MarkVerdict::kOldCopy) {
    if (unheard_.contains(from)) shared_.old_copies.insert(from);
    // It may also be a late message of an earlier process; the present one ignores that notice.
    shared_.outbox.To(from).rollback = RollbackNotice{mark, heard.era()};
    shared_.Schedule();
    return false;
  }
  if (stores_marks_ && shared_.rolled_back && IsLaterEraOfSameDirectory(mark.era, before.era())) {
    StopPairsWith(from);
  }
  if (unheard_.erase(from) > 0 && mark.era == before.era()) shared_.old_copies.erase(from);
  if (verdict == log::MarkVerdict::kBehind && stores_marks_) {
    shared_.outbox.To(from).rollback = RollbackNotice{mark, heard.era(), heard.durable()};
    shared_.Schedule();
  } else if (verdict == log::MarkVerdict::kAdvanced && stores_marks_) {
    // Most copies are made while a node is stopped, so a new process is stored at once.
    if (heard.writer() != before.writer()) save_at_ns_ = INT64_MIN;
    if (!std::exchange(has_unsaved_marks_, true)) shared_.Schedule();
  }
  return true;
}

void RollbackWatch::Receive(NodeId from, const RollbackNotice& notice) {
  if (starting_era_ || !IsSameProcess(notice.about, own_)) return;
  if (notice.durable_heard != 0 && notice.durable_heard <= own_.durable) return;
  LogError("strong",
           "node {} has seen a longer log of this node: the data directory is an older copy. Its "
           "replicas do not vote until their leaders have brought them up to date. Its slots of "
           "keyspaces with one replica have lost the writes made since the copy, and stop. "
           "If most nodes were restored, see --accept-old-copies in kvnode(8)",
           from.value());
  ++shared_.counters.rollbacks;
  StartEra(std::max(notice.era_heard, shared_.node.incarnation >> kEraShift) + 1);
}

void RollbackWatch::StartEra(uint64_t era) {
  starting_era_ = shared_.rolled_back = shared_.scrub_soon = true;
  const uint64_t floor = era << kEraShift;
  for (auto& [id, group] : shared_.groups) {
    group.damage = raft::RepairId(std::max(group.damage.value(), floor) + 1);
    group.core.RolledBack(group.damage);
    if (IsLastCopy(group.core.configuration(), shared_.host.self)) {
      StopRolledBackCopy(shared_, group);
    }
    stage_facts_(group);
    shared_.Touch(group);
  }
  EndWait();
  support_.StartAbove(floor);
  shared_.stage.Mark([this, era] {
    own_.era = era;
    starting_era_ = false;
    shared_.Schedule();
  });
}

}  // namespace metaring::strong
