// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/apply.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"
#include "kvnode/state/logged_values.h"
#include "kvnode/strong/group/group_data.h"
#include "kvnode/strong/group/ids.h"
#include "kvnode/strong/group/renewal.h"
#include "kvnode/strong/group/split.h"
#include "kvnode/strong/group/stop.h"
#include "kvnode/strong/integrity/divergence.h"

namespace metaring::strong {
namespace {

using raft::LogIndex;

// A keyspace is noted when its first command comes, so that a snapshot knows what to take without
// the cluster's map, which may be older or newer than the log.
// A keyspace that was split off is never noted again: its commands fail with kUnavailable.
Status NoteKeyspace(store::Txn& txn, GroupId group, ApplyCache& cache, KeyspaceId keyspace) {
  std::vector<KeyspaceId>& known = cache.keyspaces;
  const auto at = std::lower_bound(known.begin(), known.end(), keyspace);
  if (at != known.end() && *at == keyspace) return {};
  ASSIGN_OR_RETURN(const auto marker, txn.Get(SplitMarkerKey(group, keyspace)));
  if (marker) return Fail(ErrorCode::kUnavailable, "the keyspace has moved to another group");
  known.insert(at, keyspace);
  PutKeyspace(txn, group, keyspace);
  return {};
}

// Of what is applied and, as far as a leader knows, at all members: their memory is used again
// while the processor still has it. A follower that comes to lead reads back what another one
// lacks.
void DropPayloads(PayloadCache& payloads, Group& group) {
  LogIndex last = group.applied;
  for (const raft::Progress& member : group.core.progress()) last = std::min(last, member.match());
  for (; last > group.entries.base(); last = raft::Previous(last)) {
    Entries::Slot* const slot = group.entries.Find(last);
    if (!slot->placed || !slot->entry.payload) return;
    group.entries.DropPayload(payloads, *slot);
  }
}

tl::unexpected<Error> Undecodable(LogIndex index, const Error& why) {
  return Fail(ErrorCode::kFormatMismatch,
              fmt::format("cannot decode committed entry {} ({}); a newer kvnode may have written "
                          "it, so upgrade this node",
                          index.value(), why.message));
}

// For a command that has failed on a group's only replica. If it is from before a crash, it may
// have been acknowledged before the damage came.
bool StopsForDamage(Shared& shared, Group& group, raft::LogIndex index, ByteView payload,
                    const Error& error) {
  if (state::DamagedKey(error).empty() || !IsLastCopy(group.core.configuration(), shared.host.self))
    return false;
  const auto command = state::DecodeCommand(payload);
  // The node proposes these again by itself.
  if (!command || std::holds_alternative<state::Trim>(command->body) ||
      std::holds_alternative<state::Expire>(command->body))
    return false;
  if (group.accepts_loss ||
      (group.Leads() && group.core.log().TermAt(index) == group.core.term())) {
    // So that the next start does not meet it again.
    shared.Answer([&shared] {
      if (!shared.failed) shared.world.store_flusher.Flush();
    });
    return false;
  }
  LogError(
      "strong",
      "group {:#x} cannot replay entry {}: {}; put any missing files back before you resolve it",
      group.id().value(), index.value(), error.message);
  CloseIncomplete(shared, group);
  return true;
}

}  // namespace

Result<state::Applied> ApplyEntry(store::Txn& txn, GroupId group, ApplyCache& cache, LogIndex index,
                                  EntryKind kind, ByteView payload,
                                  const std::optional<FilePlace>& payload_end) {
  if (kind == EntryKind::kNoOp) return state::Applied();
  if (kind == EntryKind::kConfiguration) {
    Result<raft::Configuration> configuration = DecodeConfiguration(payload);
    if (!configuration) return Undecodable(index, configuration.error());
    PutAppliedConfiguration(txn, group, {index, *std::move(configuration)});
    return state::Applied();
  }
  Result<state::Command> decoded = state::DecodeCommand(payload);
  if (!decoded) return Undecodable(index, decoded.error());
  state::Command& command = *decoded;
  if (command.scope.slot != SlotOf(group)) {
    return Fail(ErrorCode::kInvalidArgument, "the command belongs to another slot");
  }
  RETURN_IF_ERROR(NoteKeyspace(txn, group, cache, command.scope.keyspace));
  ASSIGN_OR_RETURN(command.log_time_nanos,
                   cache.log_times.Advance(txn, command.scope, command.log_time_nanos));
  if (payload_end) {
    const auto values_of = [](const auto& body) { return state::ValuesOf(body); };
    state::NoteLoggedValues(txn, payload, *payload_end, std::visit(values_of, command.body));
  }
  const store::ReadScope reading(txn);
  return cache.machine.Apply(txn, index.value(), command);
}

Status NoteApplied(store::Txn& txn, GroupId group, ApplyCache& cache, const AppliedEntry& entry,
                   bool may_start) {
  if (cache.fingerprinted == entry.id.term) return {};
  if (entry.command) cache.fingerprinted = entry.id.term;
  return ExtendHistory(txn, group, entry, may_start);
}

void PutProgress(store::Txn& txn, const Group& group) {
  GroupRecord record;
  record.state = group.erasing ? GroupState::kErasing : GroupState::kNormal;
  record.write_ack = group.write_ack;
  record.applied = group.applied;
  record.applied_term = group.applied_term;
  record.hard_state = group.core.hard_state();
  record.void_before = group.void_before;
  record.damage = group.damage;
  record.damaged = group.core.damaged();
  record.forgot = group.core.forgot();
  record.diverged = group.diverged;
  record.incomplete = group.incomplete;
  PutGroupRecord(txn, group.id(), record);
}

void Applier::Want(Group& group) {
  if (group.to_apply || group.erasing) return;
  if ((group.stuck || group.core.stopped()) && !group.record_due) return;
  group.to_apply = true;
  queue_.push_back(group.id());
}

void Applier::Forget(const Group& group) {
  std::erase(queue_, group.id());
}

void Applier::Run() {
  if (queue_.empty() || shared_.failed) return;
  if (shared_.world.store.BeginWaits()) return shared_.RetryLater();
  auto txn = shared_.world.store.Begin();
  if (!txn) {
    if (txn.error().code == ErrorCode::kBusy) return shared_.RetryLater();
    return shared_.Fatal(txn.error());
  }
  if (const Status applied = RunIn(**txn); !applied) return shared_.Fatal(applied.error());
  (*txn)->Commit(++shared_.store_txns);
  ++shared_.counters.applies;
  for (Group* group : std::exchange(changed_, {})) {
    group->flushed.Applied(shared_.store_txns, group->applied);
    if (!group->incomplete) shared_.table.PublishApplied(group->id(), group->applied);
    shared_.applied_in_round.push_back(group);
    if (!group->cache) continue;
    if (shared_.on_list_grown) group->cache->machine.changes().TakeGrown(shared_.on_list_grown);
    for (const state::DueScope& due : group->cache->machine.TakeDue()) {
      shared_.table.dues().Note(due.scope, due.due_ms);
    }
  }
  if (!queue_.empty()) shared_.Schedule();
}

Result<bool> Applier::EraseKeyspaces(const std::function<bool(KeyspaceId)>& is_gone) {
  if (shared_.world.store.BeginWaits()) return false;
  ASSIGN_OR_RETURN(const auto txn, shared_.world.store.Begin());
  uint64_t bytes = 0;
  bool changed = false;
  bool all = true;
  for (auto& [id, group] : shared_.groups) {
    if (group.erasing) continue;
    ASSIGN_OR_RETURN(const std::vector<KeyspaceId> keyspaces, ReadKeyspaces(*txn, id));
    for (const KeyspaceId keyspace : keyspaces) {
      if (!is_gone(keyspace)) continue;
      changed = true;
      ASSIGN_OR_RETURN(const bool erased,
                       EraseKeyspace(*txn, id, keyspace, shared_.options.install_bytes_max, bytes));
      if (erased && group.cache) std::erase(group.cache->keyspaces, keyspace);
      all = all && erased;
    }
    if (!all) break;
  }
  if (changed) txn->Commit(++shared_.store_txns);
  return all;
}

Status Applier::RunIn(store::Txn& txn) {
  slice_end_ns_ = shared_.Now() + shared_.options.work_slice_ns;
  uint64_t bytes = 0;
  // A group that has more than its share goes to the end of the queue.
  for (size_t left = queue_.size(); left > 0 && bytes < shared_.options.apply_bytes_max; --left) {
    Group& group = *shared_.Find(queue_.front());
    queue_.pop_front();
    group.to_apply = false;
    if (group.erasing || (group.applied >= group.commit && !group.record_due)) continue;
    if (group.cache && group.cache->initial) {
      PutAppliedConfiguration(txn, group.id(), *group.cache->initial);
      group.cache.reset();
    }
    const bool too_early = IsPlanted(Plant::kIndexInOtherTxn);
    if (too_early) PutProgress(txn, group);
    RETURN_IF_ERROR(ApplySome(txn, group, bytes));
    group.record_due = false;
    if (!too_early) PutProgress(txn, group);
    changed_.push_back(&group);
    if (group.applied < group.commit) Want(group);
  }
  return {};
}

Status Applier::ApplySome(store::Txn& txn, Group& group, uint64_t& bytes) {
  constexpr uint64_t kEntryCost = 64;  // so that empty entries count too
  if (group.stuck || group.core.stopped()) return {};
  while (group.applied < group.commit && bytes < shared_.options.apply_bytes_max) {
    const LogIndex index = raft::Next(group.applied);
    ASSIGN_OR_RETURN(const auto payload, shared_.Payload(group, index));
    bytes += payload->size() + kEntryCost;
    ASSIGN_OR_RETURN(const bool applied, ApplyOne(txn, group, index, payload));
    if (!applied) break;
    AppliedEntry entry{{index, *group.core.log().TermAt(index)}, group.applied_term, {}};
    if (group.entries.Find(index)->entry.kind == EntryKind::kCommand) entry.command = *payload;
    // Before the upgrade nothing may be cached: the history has to start with the next entry.
    const bool may_start = shared_.ChecksAllowed();
    if (may_start && group.cache) {
      RETURN_IF_ERROR(NoteApplied(txn, group.id(), *group.cache, entry, true));
    } else {
      RETURN_IF_ERROR(ExtendHistory(txn, group.id(), entry, may_start));
    }
    group.applied = index;
    group.applied_term = entry.id.term;
    // Few bytes can be much work. When the time is up, so is the round's share of bytes.
    if (shared_.Now() >= slice_end_ns_) bytes = shared_.options.apply_bytes_max;
    // The scrubber reads the state as of its marker, when this Txn is committed.
    if (!shared_.markers.empty() && shared_.markers.back().first == group.id()) break;
  }
  DropPayloads(shared_.payloads, group);
  return {};
}

Result<bool> Applier::ApplyOne(store::Txn& txn, Group& group, LogIndex index,
                               const std::shared_ptr<const Bytes>& payload) {
  const EntryKind kind = group.entries.Find(index)->entry.kind;
  if (kind == EntryKind::kSplit) {
    const Result<SplitEntry> split = DecodeSplit(*payload);
    if (split) RETURN_IF_ERROR(ApplySplit(shared_, txn, group, index, *split));
    if (!split) StopGroup(shared_, group, Undecodable(index, split.error()).value().message);
    return split.has_value();
  }
  // Most groups are idle and have seen nothing but their leaders' no-ops.
  ApplyCache none;
  ApplyCache* cache = &none;
  if (kind == EntryKind::kCommand) {
    ASSIGN_OR_RETURN(cache, CacheOf(txn, group));
  }
  std::optional<FilePlace> payload_end;
  if (shared_.uses_value_files && payload->size() >= store::kLargeValueBytes) {
    payload_end = shared_.world.log.Share(group.entries.Find(index)->position);
  }
  auto reply = ApplyEntry(txn, group.id(), *cache, index, kind, *payload, payload_end);
  if (!reply && reply.error().code == ErrorCode::kIo) return Fail(reply.error());
  if (!reply && reply.error().code == ErrorCode::kFormatMismatch) {
    StopGroup(shared_, group, reply.error().message);
    return false;
  }
  if (!reply && MeetsDamage(reply.error(), group.core.configuration(), shared_.host.self)) {
    Distrust(shared_, group, reply.error());
    group.stuck = true;
    return false;
  }
  if (!reply && StopsForDamage(shared_, group, index, *payload, reply.error())) return false;
  if (const auto damage = cache->machine.TakeDamage()) Distrust(shared_, group, *damage);
  if (kind == EntryKind::kNoOp && !payload->empty()) {
    shared_.markers.emplace_back(group.id(), payload);
  }
  ++shared_.counters.entries_applied;
  AnswerProposal(group, index, std::move(reply));
  return true;
}

Result<ApplyCache*> Applier::CacheOf(const store::View& view, Group& group) {
  if (!group.cache) {
    auto cache = std::make_unique<ApplyCache>();
    ASSIGN_OR_RETURN(cache->keyspaces, ReadKeyspaces(view, group.id()));
    group.cache = std::move(cache);
  }
  return group.cache.get();
}

void Applier::AnswerProposal(Group& group, LogIndex index, Result<state::Applied> reply) {
  if (!group.waiting || group.waiting->proposals.empty()) return;
  std::list<Proposal>& proposals = group.waiting->proposals;
  // A new leader applies entries of others first. Those of its own it applies in their order, and
  // what waits here is of its own term: whoever waited longer was answered when that ended.
  if (proposals.front().index != index) return;
  group.waiting->proposed_bytes -= proposals.front().bytes;
  shared_.Answer([done = std::move(proposals.front().done), reply = std::move(reply)]() mutable {
    done(std::move(reply));
  });
  proposals.pop_front();
}

}  // namespace metaring::strong
