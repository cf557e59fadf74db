// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/group/split.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <memory>
#include <utility>

#include "kvnode/strong/group/group_data.h"
#include "kvnode/strong/group/group_record.h"

namespace metaring::strong {
namespace {

// A slot cannot serve the keyspace from its split until its child has a leader, so few slots are
// split at a time.
constexpr size_t kSplitsInFlightMax = 64;

void PutMarker(Shared& shared, store::Txn& txn, GroupId parent, const SplitMarker& marker) {
  txn.Put(SplitMarkerKey(parent, marker.keyspace), SplitMarkerValue(marker.child));
  shared.table.splits().Add(marker.keyspace, marker.child);
  shared.splits.marker_txn = shared.store_txns + 1;
}

raft::RepairId KnownDamage(const Group& parent, NodeId node) {
  for (const raft::Progress& member : parent.core.progress()) {
    if (member.node() == node) return member.repair;
  }
  return parent.damage;  // the leader's own
}

// A replica that lost its state after the split was proposed may be applying it for the second
// time. Its first child may have voted and acknowledged entries.
bool MayHaveSplitBefore(const Shared& shared, const Group& parent, const SplitEntry& entry,
                        raft::Term term) {
  // The entry has no damage number for a member that its leader never heard from.
  const auto recovery = shared.splits.recovered.find(parent.id());
  if (recovery != shared.splits.recovered.end() && recovery->second.from == parent.damage &&
      recovery->second.by < term) {
    return false;
  }
  const NodeId self = shared.host.self;
  for (size_t i = 0; i < entry.damages.size(); ++i) {
    if (entry.configuration.members()[i].node == self) return parent.damage > entry.damages[i];
  }
  return parent.damage != raft::RepairId();
}

// The keyspace whose data or membership a snapshot key describes; zero for other keys.
KeyspaceId KeyspaceOfPair(GroupId group, ByteView key) {
  if (!key.starts_with("\xff\xff")) return KeyspaceId(Reader(key.substr(2)).BigU32());
  const Bytes prefix = KeyspacePrefix(group);
  if (!key.starts_with(prefix)) return {};
  return KeyspaceId(Reader(key.substr(prefix.size())).BigU32());
}

}  // namespace

Status LoadSplits(Shared& shared) {
  ASSIGN_OR_RETURN(const auto view, shared.world.store.NewView());
  const auto cursor = view->NewCursor();
  for (cursor->SeekPrefix(kSplitMarkerPrefix); cursor->Valid(); cursor->Next()) {
    ASSIGN_OR_RETURN(const SplitMarker marker, DecodeSplitMarker(cursor->key(), cursor->value()));
    shared.table.splits().Add(marker.keyspace, marker.child);
  }
  return cursor->status();
}

void NoteRecovery(Shared& shared, const Group& group) {
  // A replica that was created anew has recovered only once a leader has reached it.
  const bool is_empty = group.core.log().last_index() == raft::LogIndex();
  if (group.damage == raft::RepairId() || group.core.damaged() || is_empty) return;
  shared.splits.recovered[group.id()] = {group.damage, group.core.term()};
}

Status ProposeSplit(Shared& shared, Group& parent, const SplitOrder& order) {
  // A forced parent must split before its members change, and in the way that the recovery chose.
  const bool is_forced =
      parent.core.role() == raft::Role::kCandidate && parent.core.configuration().voters() == 1;
  if (is_forced) {
    shared.splits.deferred.emplace(order.child, order);
    return {};
  }
  if (!parent.Leads()) {
    return Fail(ErrorCode::kUnavailable, "this replica is not the leader of the group");
  }
  // A new leader does not know the members' damage numbers. Replicas that were once repaired would
  // start their child as damaged, which could leave it without a majority for ever.
  if (parent.core.configuration().voters() > 1 &&
      parent.core.log().TermAt(parent.core.commit_index()) != parent.core.term()) {
    return Fail(ErrorCode::kBusy, "the leader has not heard from a majority yet");
  }
  auto& proposed = shared.splits.proposed;
  std::erase_if(proposed, [&](const auto& each) {
    const Group* const group = shared.Find(each.second.parent);
    return group == nullptr || !group->Leads() || group->core.term() != each.second.term;
  });
  if (proposed.contains(order.child)) return {};
  if (proposed.size() + shared.splits.children.size() >= kSplitsInFlightMax) {
    return Fail(ErrorCode::kBusy, "too many splits are in progress");
  }
  SplitEntry entry{order.keyspace, order.child, {}, {}};
  const auto deferred = shared.splits.deferred.find(order.child);
  const bool discard =
      order.discard || (deferred != shared.splits.deferred.end() && deferred->second.discard);
  if (!discard) entry.configuration = parent.core.configuration();
  for (const raft::Member& member : entry.configuration.members()) {
    entry.damages.push_back(KnownDamage(parent, member.node));
  }
  ASSIGN_OR_RETURN(const raft::Proposed at, parent.core.Propose());
  shared.AppendOwn(parent, at.index,
                   {EntryKind::kSplit, std::make_shared<const Bytes>(EncodeSplit(entry))});
  proposed[order.child] = {parent.id(), at.term};
  return {};
}

bool AwaitsSplit(const Shared& shared, const SplitOrder& order) {
  if (shared.splits.children.contains(order.child)) return true;
  const auto parent = shared.groups.find(order.parent);
  if (parent == shared.groups.end()) return false;
  // An empty replica holds nothing, and stays empty if its group has lost the majority.
  const bool empty =
      parent->second.core.log().last_index() == raft::LogIndex() && !parent->second.erasing;
  return !empty && !shared.table.splits().HasLeft(order.parent, order.keyspace);
}

bool ClaimKeyspace(Shared& shared, const SplitOrder& order) {
  if (AwaitsSplit(shared, order)) return false;
  if (!shared.table.splits().HasLeft(order.parent, order.keyspace)) {
    if (shared.world.store.BeginWaits()) return false;
    const auto txn = shared.world.store.Begin();
    if (!txn) return false;
    // A parent replica that is being destroyed still erases the keyspaces that it lists.
    const auto listed = ReadKeyspaces(**txn, order.parent);
    if (!listed || std::count(listed->begin(), listed->end(), order.keyspace) > 0) return false;
    PutMarker(shared, **txn, order.parent, {order.keyspace, order.child});
    (*txn)->Commit(++shared.store_txns);
  }
  return FlushMarkers(shared);
}

Status ApplySplit(Shared& shared, store::Txn& txn, Group& parent, raft::LogIndex index,
                  const SplitEntry& entry) {
  shared.splits.proposed.erase(entry.child);
  if (shared.table.splits().HasLeft(parent.id(), entry.keyspace)) return {};
  PutMarker(shared, txn, parent.id(), {entry.keyspace, entry.child});
  parent.cache.reset();
  if (entry.configuration.members().empty()) {
    uint64_t bytes = 0;
    RETURN_IF_ERROR(EraseKeyspace(txn, parent.id(), entry.keyspace, UINT64_MAX, bytes));
    return {};
  }
  SplitProgress::Child child{{}, entry.configuration, shared.store_txns + 1, parent.Leads()};
  GroupRecord& record = child.record;
  record.write_ack = parent.write_ack;
  record.applied = index;
  record.applied_term = record.hard_state.term = *parent.core.log().TermAt(index);
  if (MayHaveSplitBefore(shared, parent, entry, record.applied_term)) {
    record.damage = parent.damage;
    record.damaged = record.forgot = true;
  }
  DeleteKeyspace(txn, parent.id(), entry.keyspace);
  PutKeyspace(txn, entry.child, entry.keyspace);
  PutAppliedConfiguration(txn, entry.child, {index, entry.configuration});
  PutGroupRecord(txn, entry.child, record);
  shared.splits.children.emplace(entry.child, std::move(child));
  shared.Schedule();
  return {};
}

void InstallPair(Shared& shared, store::Txn& txn, GroupId group, ByteView key, ByteView value) {
  if (key.starts_with(kSplitMarkerPrefix)) {
    // PairParser has rejected markers that do not decode.
    if (const auto marker = DecodeSplitMarker(key, value)) PutMarker(shared, txn, group, *marker);
  } else if (!shared.table.splits().HasLeft(group, KeyspaceOfPair(group, key))) {
    txn.Put(key, value);
  }
}

void ProposeDeferredSplits(Shared& shared) {
  auto& deferred = shared.splits.deferred;
  for (auto at = deferred.begin(); at != deferred.end();) {
    Group* const parent = shared.Find(at->second.parent);
    bool waits = parent != nullptr && parent->core.role() == raft::Role::kCandidate;
    if (parent != nullptr && parent->Leads()) waits = !ProposeSplit(shared, *parent, at->second);
    at = waits ? std::next(at) : deferred.erase(at);
  }
}

bool FlushMarkers(Shared& shared) {
  SplitProgress& splits = shared.splits;
  if (shared.world.store.flushed() >= splits.marker_txn) return true;
  if (std::exchange(splits.flush_asked, splits.marker_txn) != splits.marker_txn) {
    shared.world.store_flusher.Flush();
  }
  return false;
}

}  // namespace metaring::strong
