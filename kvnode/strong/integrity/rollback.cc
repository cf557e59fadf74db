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

bool IsSameProcess(const LogMark& a, const LogMark& b) {
  return a.era == b.era && a.process == b.process && a.opened == b.opened;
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
  shared_.UpdateTermIds();
  // The node may not have loaded its map yet, but a term with an id shows the cluster version too.
  bool peers_answer = shared_.host.uses_term_ids;
  bool has_last_copy = false;
  for (const auto& [id, group] : shared_.groups) {
    const raft::Configuration& members = group.core.configuration();
    peers_answer = peers_answer || raft::HasId(group.core.term());
    has_last_copy = has_last_copy || IsLastCopy(members, shared_.host.self);
    for (const raft::Member& member : members.members()) awaited_.insert(member.node);
  }
  awaited_.erase(shared_.host.self);
  if (!peers_answer || !has_last_copy || awaited_.empty()) return ReleaseSoleVoters();
  shared_.checks_allowed = true;
  wait_ends_ns_ = shared_.Now() + kVerdictWaitNanos;
  shared_.Schedule();
}

void RollbackWatch::StopAwaiting(NodeId peer) {
  if (awaited_.erase(peer) > 0 && awaited_.empty()) ReleaseSoleVoters();
}

void RollbackWatch::ReleaseSoleVoters() {
  awaited_.clear();
  if (!std::exchange(shared_.host.holds_sole_voters, false)) return;
  for (auto& [id, group] : shared_.groups) {
    if (IsLastCopy(group.core.configuration(), shared_.host.self)) campaign_(group);
  }
}

std::optional<int64_t> RollbackWatch::Run() {
  if (!shared_.ChecksAllowed()) return std::nullopt;
  own_.durable = shared_.world.log.durable().value();
  shared_.outbox.SetMark(own_);
  if (awaited_.empty()) return std::nullopt;
  const int64_t now_ns = shared_.Now();
  if (now_ns >= wait_ends_ns_) {
    ReleaseSoleVoters();
    return std::nullopt;
  }
  if (now_ns >= query_at_ns_) {
    query_at_ns_ = now_ns + kQueryAgainNanos;
    for (const NodeId peer : awaited_) shared_.outbox.To(peer).mark_query = true;
  }
  return query_at_ns_;
}

bool RollbackWatch::Judge(NodeId from, const LogMark& mark) {
  // The cluster allows them, although the map in an old directory may not say so.
  shared_.checks_allowed = true;
  const auto [at, is_first] = heard_.try_emplace(from, mark);
  if (is_first) return true;
  LogMark& heard = at->second;
  if (IsSameProcess(mark, heard)) {
    heard.durable = std::max(heard.durable, mark.durable);
    return true;
  }
  if (mark.era > heard.era || (mark.era == heard.era && mark.opened >= heard.durable)) {
    heard = mark;
    return true;
  }
  // It may also be a late message of an earlier process; the present one ignores that notice.
  shared_.outbox.To(from).rollback = RollbackNotice{mark, heard.era};
  shared_.Schedule();
  return false;
}

void RollbackWatch::Receive(NodeId from, const RollbackNotice& notice) {
  if (starting_era_ || !IsSameProcess(notice.about, own_)) return;
  LogError("strong",
           "node {} has seen a longer log of this node: the data directory is an older copy. Its "
           "replicas do not vote until their leaders have brought them up to date. Its slots of "
           "keyspaces with one replica have lost the writes made since the copy, and stop",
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
  ReleaseSoleVoters();
  support_.StartAbove(floor);
  shared_.stage.Mark([this, era] {
    own_.era = era;
    starting_era_ = false;
    shared_.Schedule();
  });
}

}  // namespace metaring::strong
