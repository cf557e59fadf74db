// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/snapshot/snapshot_send.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/logging.h"
#include "kvnode/strong/group/renewal.h"

namespace metaring::strong {

bool SnapshotSender::Stands(const Key& key, raft::Term term) {
  const Group* const group = shared_.Find(key.first);
  return group != nullptr && group->Leads() && group->core.term() == term;
}

void SnapshotSender::Want(const Group& group, NodeId peer) {
  const Key key{group.id(), peer};
  if (transfers_.contains(key)) End(key, false);
  // The core would take that for the end of the new one, and want another.
  std::erase(failed_, key);
  if (std::find(queue_.begin(), queue_.end(), key) == queue_.end()) queue_.push_back(key);
  shared_.Schedule();
}

void SnapshotSender::Renew(const Key& key) {
  const Group* const group = shared_.Find(key.first);
  const bool here =
      group != nullptr && group->Leads() && group->core.configuration().Find(key.second) != nullptr;
  if (here && !transfers_.contains(key)) Want(*group, key.second);
}

Status SnapshotSender::Begin(const Key& key) {
  Transfer transfer;
  transfer.id = {shared_.node.incarnation, ++number_};
  transfer.term = shared_.Find(key.first)->core.term();
  ASSIGN_OR_RETURN(auto source, SnapshotSource::Open(shared_.world.store, key.first));
  transfer.head = source->head();
  transfer.copy = std::make_shared<SnapshotCopy>(
      std::move(source), shared_.world.spool,
      fmt::format("out-{:08x}-{}", key.first.value(), number_), shared_.options.snapshot_bytes_max);
  transfers_.emplace(key, std::move(transfer));
  return {};
}

// The store and the log may still have space of their own, so DiskWatch need not step down.
void SnapshotSender::NoteFullSpool(GroupId failed) {
  spool_rest_until_ns_ = shared_.Now() + kSpoolRestNanos;
  std::set<GroupId> groups{failed};
  for (const Key& key : queue_) groups.insert(key.first);
  for (const GroupId id : groups) {
    Group* const group = shared_.Find(id);
    if (group == nullptr || !group->Leads()) continue;
    const auto may_have_space = [&](const raft::Progress& member) {
      return member.node() != shared_.host.self && group->core.Serves(member) &&
             !shared_.IsBlocked(member.node());
    };
    if (std::ranges::none_of(group->core.progress(), may_have_space)) continue;
    HandOver(shared_, *group);
    shared_.Touch(*group);
  }
}

template <typename T, typename Work, typename Done>
void SnapshotSender::OnCopy(const Key& key, Work work, Done done) {
  Transfer& transfer = transfers_.at(key);
  transfer.at_work = true;
  const auto result = std::make_shared<Result<T>>();
  const auto worked = [this, key, id = transfer.id, result, done] {
    const auto at = transfers_.find(key);
    if (at == transfers_.end() || at->second.id != id) return;
    at->second.at_work = false;
    shared_.Schedule();
    if (*result) return done(at->second, std::move(**result));
    LogWarn("strong", "aborted sending a snapshot of group {:#x}: {}", key.first.value(),
            result->error().message);
    if (result->error().code == ErrorCode::kNoSpace) NoteFullSpool(key.first);
    Distrust(shared_, *shared_.Find(key.first), result->error());
    End(key, false);
  };
  shared_.world.spool_worker.Work([copy = transfer.copy, result, work] { *result = work(*copy); },
                                  worked);
}

void SnapshotSender::Copy(const Key& key) {
  OnCopy<SnapshotCopy::Progress>(
      key, [](SnapshotCopy& copy) { return copy.CopySome(); },
      [](Transfer& transfer, SnapshotCopy::Progress copied) {
        transfer.copied = copied;
        transfer.due = copied.whole;
      });
}

void SnapshotSender::SendChunk(const Key& key, Transfer& transfer) {
  transfer.due = transfer.waits = false;
  const uint64_t offset = transfer.offset;
  if (MovePacer::IsLearner(shared_.Find(key.first)->core, key.second)) {
    const auto bytes = std::min<uint64_t>(kSnapshotChunkBytesMax, transfer.copied.bytes - offset);
    transfer.paced_until_ns = shared_.moves.Charge(bytes, shared_.Now());
    shared_.counters.bytes_moved += bytes;
  }
  OnCopy<Bytes>(
      key, [offset](const SnapshotCopy& copy) { return copy.Read(offset); },
      [this, key, offset](const Transfer& of, Bytes data) {
        shared_.outbox.Add(
            key.second,
            SnapshotChunk{key.first, of.id, of.term, of.head, of.copied.bytes, of.copied.checksum,
                          offset, std::make_shared<const Bytes>(std::move(data))});
      });
}

void SnapshotSender::Discard(const Transfer& transfer) {
  shared_.world.spool_worker.Work([copy = transfer.copy] { copy->Discard(); }, [] {});
}

// A transfer to a peer that is silent or has a blocked disk may never end, so all others go first.
// Such peers still take turns among themselves: what a full one lacks may be deletions.
std::optional<SnapshotSender::Key> SnapshotSender::TakeNext() {
  if (shared_.Now() < spool_rest_until_ns_) return std::nullopt;
  const auto is_blocked = [this](const Key& key) {
    return shared_.IsBlocked(key.second) || silent_.contains(key.second);
  };
  const bool has_place = transfers_.size() < shared_.options.snapshots_max;
  const auto yields = std::find_if(transfers_.begin(), transfers_.end(),
                                   [&](const auto& each) { return is_blocked(each.first); });
  if (!has_place && yields == transfers_.end()) return std::nullopt;
  auto next = std::find_if_not(queue_.begin(), queue_.end(), is_blocked);
  if (next == queue_.end() && has_place && shared_.Now() >= rest_until_ns_) next = queue_.begin();
  if (next == queue_.end()) return std::nullopt;
  const Key key = *next;
  queue_.erase(next);
  if (!has_place) End(Key(yields->first), false);
  return key;
}

void SnapshotSender::Run() {
  while (const std::optional<Key> next = TakeNext()) {
    const Key& key = *next;
    Group* const group = shared_.Find(key.first);
    if (group == nullptr || !group->Leads()) continue;
    if (const Status begun = Begin(key); !begun) {
      LogWarn("strong", "cannot create a snapshot of group {:#x}: {}", key.first.value(),
              begun.error().message);
      End(key, false);
    }
  }
  std::vector<Key> keys;
  for (const auto& [key, transfer] : transfers_) keys.push_back(key);
  for (const Key& key : keys) {
    Transfer& transfer = transfers_.at(key);
    if (!Stands(key, transfer.term)) {
      End(key, false);
      continue;
    }
    if (transfer.at_work) continue;
    if (!transfer.copied.whole) {
      Copy(key);
    } else if (transfer.due && shared_.outbox.Room(key.second) > 0 &&
               shared_.Now() >= transfer.paced_until_ns) {
      SendChunk(key, transfer);
    }
  }
}

std::set<NodeId> SnapshotSender::Receivers() const {
  std::set<NodeId> receivers;
  for (const auto& [key, transfer] : transfers_) receivers.insert(key.second);
  return receivers;
}

void SnapshotSender::Receive(NodeId from, const SnapshotReply& reply) {
  const Key key{reply.group, from};
  silent_.erase(from);
  if (reply.answer == SnapshotAnswer::kWanted) return Renew(key);
  const auto at = transfers_.find(key);
  if (at == transfers_.end() || at->second.id != reply.transfer || !at->second.copied.whole) return;
  Transfer& transfer = at->second;
  transfer.silent_ticks = 0;
  if (reply.answer == SnapshotAnswer::kInstalled) {
    ++shared_.counters.snapshots_sent;
    return End(key, true);
  }
  if (reply.answer == SnapshotAnswer::kRefused) return End(key, false);
  if (reply.offset == 0 && transfer.offset == 0) {
    // There was no place for the beginning; when it says so again, there is one.
    transfer.due = std::exchange(transfer.waits, true);
    return shared_.Schedule();
  }
  if (reply.offset <= transfer.offset || reply.offset > transfer.copied.bytes) return;
  transfer.offset = reply.offset;
  transfer.due = transfer.offset < transfer.copied.bytes;
  shared_.Schedule();
}

void SnapshotSender::Tick() {
  std::vector<Key> lost;
  for (auto& [key, transfer] : transfers_) {
    if (!transfer.copied.whole) continue;
    if (++transfer.silent_ticks >= kGiveUpTicks) lost.push_back(key);
    if (transfer.silent_ticks % kResendTicks == 0) transfer.due = true;
  }
  for (const Key& key : lost) {
    silent_.insert(key.second);
    End(key, false);
  }
  for (const Key& key : std::exchange(failed_, {})) Tell(key, raft::LogIndex(), false);
  if (!transfers_.empty() || !queue_.empty()) shared_.Schedule();
}

void SnapshotSender::End(const Key& key, bool delivered) {
  raft::LogIndex index;
  bool stands = true;
  if (const auto at = transfers_.find(key); at != transfers_.end()) {
    index = at->second.head.index;
    stands = Stands(key, at->second.term);
    Discard(at->second);
    transfers_.erase(at);
  }
  if (!stands) return;
  if (delivered) return Tell(key, index, true);
  failed_.push_back(key);
  if (shared_.IsBlocked(key.second)) rest_until_ns_ = shared_.Now() + kRestNanos;
}

void SnapshotSender::Tell(const Key& key, raft::LogIndex index, bool delivered) {
  Group* const group = shared_.Find(key.first);
  if (group == nullptr) return;
  group->core.SnapshotSent(key.second, index, delivered);
  if (delivered) {
    // A replica that was damaged is whole by what its leader says after it has everything, and this
    // leader may have nothing more to say: the way that opens makes it greet.
    group->core.SetReachable(key.second, false);
    group->core.SetReachable(key.second, true);
  }
  if (group->core.HasOutput()) shared_.Touch(*group);
}

void SnapshotSender::Drop(NodeId peer) {
  silent_.erase(peer);
  std::vector<Key> keys;
  for (const Key& key : queue_) {
    if (key.second == peer) keys.push_back(key);
  }
  for (const auto& [key, transfer] : transfers_) {
    if (key.second == peer) keys.push_back(key);
  }
  std::erase_if(queue_, [&](const Key& key) { return key.second == peer; });
  for (const Key& key : keys) End(key, false);
}

void SnapshotSender::Forget(const Group& group) {
  std::erase_if(queue_, [&](const Key& key) { return key.first == group.id(); });
  std::erase_if(transfers_, [&](const auto& item) {
    const auto& [key, transfer] = item;
    if (key.first == group.id()) Discard(transfer);
    return key.first == group.id();
  });
}

}  // namespace metaring::strong
