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
constexpr size_t kWitnessesOfSoleReplica = 2;

bool IsSameProcess(const LogMark& a, const LogMark& b) {
  return a.era == b.era && a.process == b.process && a.opened == b.opened;
}

bool VotesInPair(const Group& group, NodeId node) {
  const raft::Configuration& members = group.core.configuration();
  return members.voters() == 2 && members.IsVoter(node);
}

// Adds IntegrityOptions::witnesses, in their order, until there are `count` peers.
void AddWitnesses(const Shared& shared, size_t count, std::set<NodeId>& peers) {
  if (!shared.options.integrity.witnesses) return;
  for (const NodeId node : shared.options.integrity.witnesses()) {
    if (peers.size() < count && node != shared.host.self) peers.insert(node);
  }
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
  shared.host.holds_small_groups = true;
  own_.era = shared.node.incarnation >> kEraShift;
  if (own_.era > shared.options.numbers_from >> kEraShift) {
    shared.host.rollback_damage = raft::RepairId((own_.era << kEraShift) + 1);
  }
  own_.process = (shared.options.seed ^ static_cast<uint64_t>(shared.Now())) & INT64_MAX;
  own_.opened = own_.durable = shared.world.log.durable().value();
}

void RollbackWatch::Start() {
  shared_.UpdateTermIds();
  // The node may not have loaded its map yet, but its log shows the cluster version too.
  bool is_version_3 = shared_.host.uses_term_ids || !shared_.node.starts.empty();
  bool has_small_groups = false;
  for (auto& [id, group] : shared_.groups) {
    const raft::Configuration& members = group.core.configuration();
    if (AwaitsRepairAfterRollback(shared_, group)) {
      shared_.rolled_back = true;
      shared_.host.rollback_damage = std::max(shared_.host.rollback_damage, group.damage);
    }
    is_version_3 = is_version_3 || raft::HasId(group.core.term());
    shared_.tails.Add(group);
    if (members.voters() <= 2 && members.IsVoter(shared_.host.self)) has_small_groups = true;
  }
  std::set<NodeId> peers = OtherMembers();
  // The groups may have lost their other members since the copy was made.
  if (has_small_groups && is_version_3) AddWitnesses(shared_, SIZE_MAX, unanswered_);
  peers.insert(unanswered_.begin(), unanswered_.end());
  for (const auto& [peer, heard] : shared_.node.heard) unheard_.insert(peer);
  if (is_version_3) RecordStart();
  // A node without small groups may be about to found some again. A directory of version 2 may be a
  // copy from before the upgrade.
  const bool needs_answers = is_version_3 || (has_small_groups && shared_.ChecksAllowed());
  if (!needs_answers || peers.empty()) return EndWait();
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

// The process that repaired this node's replicas may itself turn out to run on an old copy. The
// groups that have no third voter then wait for the operator.
void RollbackWatch::CheckPartner(NodeId peer, const LogMark& mark) {
  Partner& partner = partners_.try_emplace(peer, Partner{mark.process, mark.era}).first->second;
  if (!shared_.rolled_back) partner = {mark.process, mark.era};
  if (mark.process != partner.process || mark.era <= partner.era) return;
  partner.era = mark.era;
  for (auto& [id, group] : shared_.groups) {
    if (!VotesInPair(group, peer) || !VotesInPair(group, shared_.host.self)) continue;
    group.damage = raft::RepairId(std::max(group.damage, shared_.host.rollback_damage).value() + 1);
    group.core.RolledBack(group.damage);
    stage_facts_(group);
    shared_.Touch(group);
  }
  shared_.stage.Mark([] {});
  shared_.Schedule();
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

void RollbackWatch::NoteAccepted(NodeId peer) {
  unanswered_.erase(peer);
  StopAwaiting(peer);
}

void RollbackWatch::EndWait() {
  shared_.awaited.clear();
  if (!std::exchange(shared_.host.holds_small_groups, false)) return;
  for (auto& [id, group] : shared_.groups) {
    if (IsLastCopy(group.core.configuration(), shared_.host.self)) campaign_(group);
    if (group.core.NeedsTick()) shared_.Touch(group);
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
  for (const std::optional<int64_t> at_ns :
       {Announce(), QueryPeers(), QueryWitnesses(), SaveMarks()}) {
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
  if (shared_.MaySleep()) {
    for (const NodeId peer : TakeWitnesses()) shared_.outbox.SendMark(peer);
  } else {
    for (const NodeId peer : OtherMembers()) shared_.outbox.To(peer).mark_query = true;
  }
  return std::nullopt;
}

// In a large cluster one write must not cause a message to every peer. A leader and its followers
// see each other's marks in their appends and replies.
std::set<NodeId> RollbackWatch::TakeWitnesses() {
  std::set<NodeId> peers;
  bool has_sole_replica = false;
  for (auto& [id, group] : shared_.groups) {
    if (!std::exchange(group.unannounced, false)) continue;
    const std::vector<raft::Member>& members = group.core.configuration().members();
    has_sole_replica = has_sole_replica || members.size() == 1;
    for (const raft::Member& member : members) {
      if (!group.Leads() && member.node != group.core.leader()) peers.insert(member.node);
    }
  }
  peers.erase(shared_.host.self);
  if (!has_sole_replica) return peers;
  std::set<NodeId> others = OtherMembers();
  while (others.size() > kWitnessesOfSoleReplica) others.erase(std::prev(others.end()));
  AddWitnesses(shared_, kWitnessesOfSoleReplica, others);
  peers.merge(others);
  return peers;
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

// After the wait. A witness that shares no group would otherwise get no mark until the next write.
std::optional<int64_t> RollbackWatch::QueryWitnesses() {
  if (unanswered_.empty() || !shared_.awaited.empty()) return std::nullopt;
  const int64_t now_ns = shared_.Now();
  if (now_ns < query_at_ns_) return query_at_ns_;
  query_at_ns_ = now_ns + kAnnounceNanos;
  std::set<NodeId> witnesses;
  AddWitnesses(shared_, SIZE_MAX, witnesses);
  std::erase_if(unanswered_, [&](NodeId peer) { return !witnesses.contains(peer); });
  for (const NodeId peer : unanswered_) shared_.outbox.To(peer).mark_query = true;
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
  CheckPartner(from, mark);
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
           "If slots stay without a leader, run `kvctl doctor`",
           from.value());
  ++shared_.counters.rollbacks;
  StartEra(std::max(notice.era_heard, shared_.node.incarnation >> kEraShift) + 1);
}

std::optional<int64_t> RollbackWatch::ForgottenEpoch(int64_t start_epoch) {
  if (!shared_.WasOldCopy()) return std::nullopt;
  if (shared_.node.forgotten_epoch != 0) return shared_.node.forgotten_epoch;
  // Cluster version 2 cannot store the epoch, so every restart would count as another rollback.
  shared_.UpdateTermIds();
  if (!shared_.rolled_back && !shared_.host.uses_term_ids) return std::nullopt;
  if (start_epoch != INT64_MAX && !shared_.failed) {
    shared_.node.forgotten_epoch = start_epoch;
    shared_.StageNode();
    shared_.stage.Mark([] {});
    shared_.Schedule();
  }
  return start_epoch;
}

void RollbackWatch::StartEra(uint64_t era) {
  starting_era_ = shared_.rolled_back = shared_.scrub_soon = true;
  const uint64_t floor = era << kEraShift;
  shared_.host.rollback_damage = raft::RepairId(floor + 1);
  for (auto& [id, group] : shared_.groups) {
    group.damage = raft::RepairId(std::max(group.damage.value(), floor) + 1);
    group.core.RolledBack(group.damage);
    if (IsLastCopy(group.core.configuration(), shared_.host.self)) {
      StopRolledBackCopy(shared_, group);
    }
    stage_facts_(group);
    shared_.Touch(group);
  }
  shared_.node.forgotten_epoch = 0;
  EndWait();
  support_.StartAbove(floor);
  shared_.stage.Mark([this, era] {
    own_.era = era;
    starting_era_ = false;
    shared_.Schedule();
  });
}

}  // namespace metaring::strong
