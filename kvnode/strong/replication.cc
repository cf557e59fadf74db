// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/replication.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/base/plant.h"
#include "kvnode/strong/integrity/divergence.h"
#include "kvnode/strong/membership.h"

namespace metaring::strong {
namespace {

using raft::LogIndex;

// What an append says of configurations is in its entries. False: one does not decode.
bool NameConfigurations(GroupMessage& message) {
  auto* append = std::get_if<raft::AppendRequest>(&message.message.body);
  if (append == nullptr) return true;
  LogIndex index = append->entries.base();
  for (const Entry& entry : message.entries) {
    index = raft::Next(index);
    if (entry.kind != EntryKind::kConfiguration) continue;
    auto configuration = DecodeConfiguration(*entry.payload);
    if (!configuration) return false;
    append->configurations.push_back({index, std::move(*configuration)});
  }
  return true;
}

// A follower has committed more than its leader has: one of them is not of this history.
bool ShowsLongerHistory(const Group& group, const raft::Message& message) {
  const auto* reply = std::get_if<raft::AppendReply>(&message.body);
  return reply != nullptr && group.Leads() && message.term == group.core.term() &&
         group.core.configuration().Find(message.from) != nullptr &&
         reply->commit > group.core.log().last_index();
}

// A member has started over with an empty log, in a group that still has its first configuration.
// No entry holds that one, so the member would never learn who the voters are.
bool LacksFirstConfiguration(const Group& group, const raft::Message& message) {
  const auto* reply = std::get_if<raft::AppendReply>(&message.body);
  if (reply == nullptr || !reply->rejected || reply->match != LogIndex()) return false;
  return group.Leads() && reply->damage != raft::RepairId() &&
         group.core.configuration_index() == LogIndex();
}

}  // namespace

// -------------------------------------------------------------------------------------------------
// In

void Replication::Receive(NodeId from, GroupMessage&& message) {
  Group* const group = shared_.Find(message.message.group);
  if (group == nullptr || message.message.from != from || !NameConfigurations(message)) {
    ++shared_.counters.messages_refused;
    return;
  }
  if (const auto* reply = std::get_if<raft::AppendReply>(&message.message.body)) {
    // One that says no is an answer, too.
    const uint64_t through = reply->rejected ? raft::kLogIndexMax : reply->match.value();
    shared_.peer_pace.Answered(from, {group->id(), through}, shared_.Now());
  }
  // The leader sends them again.
  if (!message.entries.empty() && !AdmitEntries(message.entries)) return;
  if (!AgreesWith(shared_, *group, message)) return;
  if (RejoinIfLed(shared_, *group, message.message)) StageFacts(*group);
  const raft::Stepped stepped = group->core.Step(message.message);
  ++shared_.counters.dropped[static_cast<size_t>(stepped.dropped)];
  if (stepped.dropped == raft::Dropped::kContradiction ||
      ShowsLongerHistory(*group, message.message)) {
    Diverge(shared_, *group, fmt::format("the log of node {} contradicts this one", from.value()));
  } else if (LacksFirstConfiguration(*group, message.message) && shared_.ChecksAllowed()) {
    (void)ProposeConfiguration(shared_, *group, raft::Configuration(group->core.configuration()));
  }
  if (stepped.accepted_to > stepped.accepted_after) Accept(*group, stepped, message);
  shared_.Touch(*group);
}

// A trim writes to the log before it frees a segment. If entries took the last space of a full
// disk, the log would stay stuck until an operator freed some.
bool Replication::AdmitEntries(const std::vector<Entry>& entries) {
  constexpr uint64_t kTrimBytes = 512 << 10;
  constexpr uint64_t kEntryFramingBytes = 96;
  if (shared_.stage.Full()) return false;
  uint64_t bytes = admitted_bytes_;
  for (const Entry& entry : entries) bytes += entry.payload->size() + kEntryFramingBytes;
  if (!shared_.world.log.CheckSpace(bytes + kTrimBytes, log::SpaceUse::kReserve)) return false;
  admitted_bytes_ = bytes;
  return true;
}

void Replication::Accept(Group& group, const raft::Stepped& stepped, const GroupMessage& message) {
  const LogIndex base = std::get<raft::AppendRequest>(message.message.body).entries.base();
  group.entries.TruncateFrom(shared_.payloads, raft::Next(stepped.accepted_after));
  CHECK(group.entries.last() == stepped.accepted_after);
  for (LogIndex i = raft::Next(stepped.accepted_after); i <= stepped.accepted_to;
       i = raft::Next(i)) {
    const Entry& entry = message.entries[i.value() - base.value() - 1];
    group.entries.Append(shared_.payloads, group.id(), entry);
  }
}

// -------------------------------------------------------------------------------------------------
// To the log

void Replication::Stage(Group& group, const raft::Persist& persist) {
  const bool appends = persist.append_to > persist.append_after;
  if (persist.hard_state) {
    group.hard_state_at = shared_.stage.end();
    raft::HardState kept = *persist.hard_state;
    if (IsPlanted(Plant::kVoteNotSaved)) kept.vote = NodeId();
    shared_.stage.Add(group.id(), RecordType::kHardState, EncodeHardState({kept, persist.commit}));
  }
  // Entries cut by themselves what they replace.
  if (persist.truncate_from && !appends) {
    shared_.stage.Add(group.id(), RecordType::kTruncated, EncodeTruncated(*persist.truncate_from));
  }
  if (appends) shared_.StageEntries(group, raft::Next(persist.append_after));
  shared_.stage.Mark(group.id(), persist.token);
}

void Replication::StageFacts(Group& group) {
  group.hard_state_at = shared_.stage.end();
  shared_.stage.Add(group.id(), RecordType::kHardState,
                    EncodeHardState({group.core.hard_state(), group.commit}));
  if (group.damage == raft::RepairId()) return;
  const LogIndex nothing = raft::Next(group.core.log().last_index());
  shared_.stage.Add(group.id(), RecordType::kDamaged,
                    EncodeDamaged({group.damage, nothing, group.core.forgot()}));
  if (group.core.damaged()) return;
  shared_.stage.Add(group.id(), RecordType::kRepaired, EncodeRepaired(group.damage));
}

void Replication::Write() {
  admitted_bytes_ = 0;
  const auto placed = shared_.stage.Drain();
  if (!placed) return shared_.Fatal(placed.error());
  for (const LogStage::Placed& at : *placed) {
    Group* const group = shared_.Find(at.group);
    Entries::Slot* const slot = group == nullptr ? nullptr : group->entries.Find(at.index);
    if (slot == nullptr) continue;  // it was cut meanwhile
    slot->position = at.begin;
    slot->placed = true;
  }
  if (const auto sync = shared_.stage.SyncWanted()) shared_.world.log_writer.Sync(*sync);
}

// -------------------------------------------------------------------------------------------------
// To peers

// Who comes back reads much: a little in each round, and nothing that the disk has yet to bring, so
// that others do not wait for it.
bool Replication::MayReadBack(const Entries::Slot& slot) {
  if (shared_.read_back_bytes >= shared_.options.read_back_bytes_max) {
    goes_on_ = GoesOn::kNextRound;
  } else if (!shared_.reader->Fetch(slot.position, slot.bytes)) {
    goes_on_ = GoesOn::kSoon;
  } else {
    return true;
  }
  return false;
}

uint64_t Replication::Fill(Group& group, const raft::AppendOrder& order,
                           std::vector<Entry>& filled) {
  const auto& append = std::get<raft::AppendRequest>(order.message.body);
  const LogIndex base = append.entries.base();
  const LogIndex last = std::min(append.entries.last_index(), group.core.log().last_index());
  const uint64_t bytes_max =
      std::min<uint64_t>({order.bytes_max, shared_.outbox.Room(order.message.to),
                          kPeerMessageBytesMax - kLineageBytesMax});
  uint64_t bytes = 0;
  for (LogIndex i = raft::Next(base); i <= last; i = raft::Next(i)) {
    if (filled.size() >= kPeerMessageItemsMax) break;
    const Entries::Slot* const slot = group.entries.Find(i);
    if (!filled.empty() && bytes + slot->bytes > bytes_max) break;
    if (slot->entry.payload == nullptr && !MayReadBack(*slot)) break;
    auto payload = shared_.Payload(group, i);
    // It is applied, so this replica lacks nothing; who wants it will get a snapshot, once the log
    // is let go up to here.
    if (!payload) break;
    bytes += slot->bytes;
    filled.push_back({slot->entry.kind, std::move(*payload)});
  }
  return bytes;
}

void Replication::Send(Group& group, raft::AppendOrder&& order) {
  const bool stands = group.Leads() && group.core.term() == order.message.term;
  if (!stands) return;
  const NodeId to = order.message.to;
  const raft::LogView& entries = std::get<raft::AppendRequest>(order.message.body).entries;
  const LogIndex base = entries.base();
  // The log was let go meanwhile: the core has to see what else it can send.
  if (base < group.core.log().base()) {
    group.core.Sent(to, base, base, 0);
    return shared_.Touch(group);
  }
  std::vector<Entry> filled;
  uint64_t bytes = 0;
  const bool moves =
      raft::Next(base) < group.core.configuration_index() && MovePacer::IsLearner(group.core, to);
  const bool may_send = !moves || shared_.moves.MaySend(shared_.Now());
  if (may_send && shared_.outbox.Room(to) > 0) bytes = Fill(group, order, filled);
  if (filled.empty()) return Hold(group, std::move(order));
  if (moves) {
    shared_.moves.Charge(bytes, shared_.Now());
    shared_.counters.bytes_moved += bytes;
  }
  const LogIndex last(base.value() + filled.size());
  raft::Message message = std::move(order.message);
  auto& append = std::get<raft::AppendRequest>(message.body);
  append.entries = append.entries.Slice(base, last);
  Bytes history = HistoryToSend(shared_, group, message);
  shared_.outbox.Add(to, GroupMessage{std::move(message), std::move(filled), std::move(history)});
  shared_.peer_pace.Asked(to, {group.id(), last.value()}, shared_.Now());
  group.core.Sent(to, base, last, bytes);
  if (group.core.HasOutput()) shared_.Touch(group);
}

void Replication::SendDeferred(NodeId peer, const std::vector<GroupId>& groups) {
  for (const GroupId id : groups) {
    Group* const group = shared_.Find(id);
    if (group == nullptr) continue;
    group->core.SendDeferred(peer);
    if (group->core.HasOutput()) shared_.Touch(*group);
  }
}

void Replication::SendDeferred() {
  for (const auto& [peer, groups] : std::exchange(deferred_, {})) SendDeferred(peer, groups);
}

bool Replication::SendAlong() {
  bool any = false;
  for (auto at = deferred_.begin(); at != deferred_.end();) {
    if (!shared_.outbox.HasEntriesFor(at->first)) {
      ++at;
      continue;
    }
    SendDeferred(at->first, at->second);
    at = deferred_.erase(at);
    any = true;
  }
  return any;
}

void Replication::Hold(Group& group, raft::AppendOrder&& order) {
  const NodeId to = order.message.to;
  held_[to].push_back({group.id(), std::move(order)});
  if (goes_on_ == GoesOn::kNextRound) shared_.Schedule();
  if (goes_on_ == GoesOn::kSoon) shared_.RetryLater();
}

void Replication::GoOn() {
  if (std::exchange(goes_on_, GoesOn::kAsked) != GoesOn::kAsked) Retry();
}

void Replication::Retry() {
  for (auto& [peer, orders] : std::exchange(held_, {})) {
    for (Held& held : orders) {
      if (Group* const group = shared_.Find(held.group)) Send(*group, std::move(held.order));
    }
  }
}

void Replication::Retry(NodeId peer) {
  const auto at = held_.find(peer);
  if (at == held_.end()) return;
  for (Held& held : std::exchange(at->second, {})) {
    if (Group* const group = shared_.Find(held.group)) Send(*group, std::move(held.order));
  }
}

void Replication::Forget(const Group& group) {
  for (auto& [peer, orders] : held_) {
    std::erase_if(orders, [&](const Held& held) { return held.group == group.id(); });
  }
}

}  // namespace metaring::strong
