// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/lifecycle.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/strong/group/group_data.h"
#include "kvnode/strong/group/split.h"
#include "kvnode/strong/integrity/divergence.h"

namespace metaring::strong {

void Lifecycle::Reply(StatusCallback done, Status status) {
  shared_.Answer([done = std::move(done), status = std::move(status)] { done(status); });
}

Group& Lifecycle::Insert(GroupId id, raft::WriteAck write_ack, raft::Restored&& restored) {
  const auto [at, fresh] = shared_.groups.emplace(
      std::piecewise_construct, std::forward_as_tuple(id),
      std::forward_as_tuple(shared_.host, id, write_ack, std::move(restored)));
  (void)fresh;
  return at->second;
}

void Lifecycle::Restore(GroupId id, RecoveredGroup& recovered) {
  Group& group = Insert(id, recovered.record.write_ack, recovered.ToRestored());
  for (const RecoveredEntry& entry : recovered.entries) {
    group.entries.AppendPlaced(entry.kind, entry.bytes, entry.position);
    if (!entry.payload) continue;
    group.entries.Find(group.entries.last())->entry.payload = entry.payload;
    shared_.payloads.Added(id, group.entries.last(), entry.bytes);
  }
  group.commit = group.applied = recovered.record.applied;
  group.applied_term = recovered.record.applied_term;
  group.flushed.known = recovered.in_store;
  group.flushed.index = recovered.flushed;
  group.hard_state_at = recovered.hard_state_at;
  group.void_before = recovered.record.void_before;
  group.damage = recovered.record.damage;
  NoteRecovery(shared_, group);
  if (!recovered.recorded) {
    group.cache = std::make_unique<ApplyCache>();
    group.cache->initial = recovered.configuration;
  }
  const bool watches =
      recovered.recorded && (!recovered.in_store || recovered.flushed < group.applied);
  if (watches) group.flushed.Applied(shared_.store_txns, group.applied);
  group.record_due = !recovered.recorded || recovered.damage_is_new;
  if (recovered.damage_is_new) {
    ++shared_.counters.damages;
    shared_.stage.Add(id, RecordType::kDamaged,
                      EncodeDamaged({group.damage, raft::Next(recovered.last()),
                                     group.core.forgot(), recovered.broken_places}));
  }
  // An incomplete rewrite would leave a gap in the log once the originals are truncated.
  if (recovered.last_copied)
    shared_.StageEntries(group, raft::Next(std::max(*recovered.last_copied, recovered.base)));
  shared_.table.PublishApplied(id, group.applied);
  RestoreMarks(shared_, group, recovered.record);
  Begin(group);
}

void Lifecycle::StartChildren() {
  auto& children = shared_.splits.children;
  if (children.empty()) return;
  FlushMarkers(shared_);
  for (auto at = children.begin(); at != children.end();) {
    const SplitProgress::Child& child = at->second;
    if (shared_.world.store.flushed() < child.txn) {
      ++at;
      continue;
    }
    RecoveredGroup group;
    group.record = child.record;
    group.in_store = group.recorded = true;
    group.base = group.flushed = group.commit = child.record.applied;
    group.base_term = child.record.applied_term;
    group.configuration = {child.record.applied, child.configuration};
    group.hard_state_at = shared_.stage.end();
    Restore(at->first, group);
    if (child.campaigns) Campaign(*shared_.Find(at->first));
    at = children.erase(at);
  }
}

void Lifecycle::Begin(Group& group) {
  shared_.Rank(group);
  // Who is alone in its group waits for nobody's heartbeat.
  const raft::Configuration& members = group.core.configuration();
  if (members.voters() == 1 && members.IsVoter(shared_.host.self)) Campaign(group);
  if (group.core.NeedsTick()) shared_.Tick(group);
  shared_.Touch(group);
}

void Lifecycle::Campaign(Group& group) {
  const raft::Core& core = group.core;
  for (int i = 0; i < kTicksMax; ++i) {
    if (core.role() != raft::Role::kFollower || core.leader() != NodeId()) break;
    group.core.Tick();
  }
  shared_.Touch(group);
}

void Lifecycle::Create(GroupId id, CreatedRecord created, StatusCallback done) {
  if (shared_.Find(id) != nullptr || coming_.contains(id) || leaving_.contains(id)) {
    return Reply(std::move(done),
                 Fail(ErrorCode::kExists, "this node already has a replica of the group"));
  }
  const auto view = shared_.world.store.NewView();
  if (!view) return Reply(std::move(done), Fail(view.error()));
  const auto former = ReadGroupRecord(**view, id);
  if (!former) return Reply(std::move(done), Fail(former.error()));
  if (IsPlanted(Plant::kReturnBelieved)) {
    created.damage = raft::RepairId();
    created.forgot = false;
  }
  const bool joins = created.configuration.members().empty();
  if (shared_.WasOldCopy()) {
    // The replica may have been here in the time that this node has forgotten. A later move gets
    // the next number, so that a restart does not take it for the repair after the rollback.
    const uint64_t later = joins && !shared_.rolled_back ? 1 : 0;
    created.damage =
        std::max(created.damage, raft::RepairId(shared_.host.rollback_damage.value() + later));
  }
  if (*former) {
    // A leader may still count what the former replica had.
    created.damage = std::max(created.damage, raft::RepairId((*former)->damage.value() + 1));
    created.hard_state = (*former)->hard_state;
  }
  // An erased or forgotten log may have held the entries that removed other members. With an empty
  // log this replica would vote for one of those, and the group would have two leaders. So it joins
  // like a replica on a new disk, which votes only after a leader has brought it up to date.
  const bool may_have_voted = created.hard_state.term != raft::Term() || shared_.WasOldCopy();
  const bool rejoins = joins && may_have_voted && !discarded_.contains(id);
  if (rejoins && !std::exchange(created.forgot, true)) rejoined_[id] = created.damage;
  discarded_.erase(id);
  coming_[id] = std::move(done);
  const log::Lsn from = shared_.stage.end();
  shared_.stage.Add(id, RecordType::kCreated, EncodeCreated(created));
  shared_.stage.Mark([this, id, from, created] {
    raft::Restored restored;
    restored.hard_state = created.hard_state;
    restored.damage = created.damage;
    // As in raft::Core::RolledBack, one of two voters still votes for the other. On a replaced
    // disk it must not: the other founder may have been removed long ago.
    const bool is_old_copy_of_pair = created.configuration.voters() == 2 &&
                                     created.damage == shared_.host.rollback_damage &&
                                     shared_.options.numbers_from == 0;
    restored.damaged = created.forgot;
    restored.forgot = created.forgot && !is_old_copy_of_pair;
    restored.configuration.configuration = created.configuration;
    Group& group = Insert(id, created.write_ack, raft::Restored(restored));
    group.hard_state_at = from;
    group.void_before = shared_.stage.end();
    group.damage = created.damage;
    group.cache = std::make_unique<ApplyCache>();
    group.cache->initial = restored.configuration;
    group.record_due = true;
    Begin(group);
    Reply(std::move(coming_.extract(id).mapped()), {});
  });
  shared_.Schedule();
}

bool Lifecycle::IsRejoining(const Group& group) const {
  const auto found = rejoined_.find(group.id());
  return found != rejoined_.end() && found->second == group.damage;
}

void Lifecycle::Destroy(GroupId id, StatusCallback done) {
  const Group* const group = shared_.Find(id);
  if (group == nullptr) {
    return Reply(std::move(done),
                 Fail(ErrorCode::kUnavailable, "this node has no replica of the group"));
  }
  if (group->core.stopped() && !group->core.HasLeft()) discarded_.insert(id);
  rejoined_.erase(id);
  Leaving leaving;
  leaving.record.state = GroupState::kRemoved;
  leaving.record.write_ack = group->write_ack;
  leaving.record.hard_state = group->core.hard_state();
  leaving.record.damage = group->damage;
  leaving.done = std::move(done);
  shared_.groups.erase(id);
  shared_.splits.recovered.erase(id);
  shared_.table.Forget(id);
  leaving_[id] = std::move(leaving);
  shared_.stage.Add(id, RecordType::kDestroyed, {});
  shared_.stage.Mark([this, id] {
    Leaving& left = leaving_.at(id);
    left.logged = true;
    left.record.void_before = shared_.stage.end();
    shared_.Schedule();
  });
  shared_.Schedule();
}

Status Lifecycle::EraseIn(store::Txn& txn, GroupId id, Leaving& leaving) const {
  ASSIGN_OR_RETURN(leaving.erased, EraseSome(txn, id, shared_.options.install_bytes_max));
  if (leaving.erased) PutGroupRecord(txn, id, leaving.record);
  return {};
}

void Lifecycle::Run() {
  for (auto at = leaving_.begin(); at != leaving_.end();) {
    Leaving& leaving = at->second;
    if (leaving.erased && shared_.world.store.flushed() >= leaving.txn) {
      Reply(std::move(leaving.done), {});
      at = leaving_.erase(at);
      continue;
    }
    if (leaving.logged && !leaving.erased) {
      if (shared_.world.store.BeginWaits()) return shared_.RetryLater();
      const auto txn = shared_.world.store.Begin();
      if (!txn) return shared_.Fatal(txn.error());
      const Status erased = EraseIn(**txn, at->first, leaving);
      if (!erased) return shared_.Fatal(erased.error());
      (*txn)->Commit(leaving.txn = ++shared_.store_txns);
      if (leaving.erased) shared_.world.store_flusher.Flush();
      if (!leaving.erased) shared_.Schedule();
    }
    ++at;
  }
}

void Lifecycle::Stop() {
  for (auto& [id, done] : std::exchange(coming_, {})) {
    Reply(std::move(done),
          Fail(ErrorCode::kUnknownOutcome, "the node shut down before the change was durable"));
  }
  for (auto& [id, leaving] : std::exchange(leaving_, {})) {
    Reply(std::move(leaving.done),
          Fail(ErrorCode::kUnknownOutcome, "the node shut down before the change was durable"));
  }
}

}  // namespace metaring::strong
