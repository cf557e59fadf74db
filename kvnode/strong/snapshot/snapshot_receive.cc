// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/snapshot/snapshot_receive.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "kvnode/base/check.h"
#include "kvnode/base/logging.h"
#include "kvnode/base/plant.h"
#include "kvnode/strong/group/group_data.h"
#include "kvnode/strong/group/split.h"

namespace metaring::strong {

// -------------------------------------------------------------------------------------------------
// Receiving

void SnapshotReceiver::Reply(NodeId to, const SnapshotChunk& about, SnapshotAnswer answer,
                             uint64_t offset) {
  shared_.outbox.To(to).snapshot_replies.push_back({about.group, about.transfer, answer, offset});
  if (answer == SnapshotAnswer::kRefused) ++shared_.counters.snapshots_refused;
  shared_.Schedule();
}

void SnapshotReceiver::End(GroupId group, SnapshotAnswer answer) {
  const auto at = transfers_.find(group);
  if (at == transfers_.end()) return;
  Reply(at->second.from, at->second.head, answer);
  at->second.file.reset();
  // Scratch: what stays behind goes at the next start.
  shared_.world.spool_worker.Work(
      [&spool = shared_.world.spool, name = at->second.name] { (void)spool.Remove(name); }, [] {});
  transfers_.erase(at);
  if (waiting_.empty()) return;
  const auto [next, head] = std::move(waiting_.front());
  waiting_.pop_front();
  Reply(next, head, SnapshotAnswer::kContinue);
}

void SnapshotReceiver::EndSilent() {
  std::vector<GroupId> silent;
  for (const auto& [id, transfer] : transfers_) {
    const bool waits = transfer.stage == Stage::kReceiving;
    if (waits && shared_.Now() - transfer.heard_ns > kSilentNanosMax) silent.push_back(id);
  }
  for (const GroupId id : silent) End(id, SnapshotAnswer::kRefused);
}

bool SnapshotReceiver::HasPlace() {
  if (transfers_.size() >= shared_.options.snapshots_max) EndSilent();
  return transfers_.size() < shared_.options.snapshots_max;
}

// Several leaders send at a time. Who must wait keeps the copy that it has made.
void SnapshotReceiver::Wait(NodeId from, const SnapshotChunk& chunk) {
  auto at = std::find_if(waiting_.begin(), waiting_.end(), [&](const auto& each) {
    return each.first == from && each.second.group == chunk.group;
  });
  if (at == waiting_.end()) at = waiting_.emplace(at, from, chunk);
  at->second = chunk;
  at->second.data.reset();
  Reply(from, chunk, SnapshotAnswer::kContinue);
}

SnapshotReceiver::Transfer* SnapshotReceiver::Begin(NodeId from, const SnapshotChunk& chunk) {
  const bool fits = chunk.bytes_total <= shared_.options.snapshot_bytes_max;
  if (!fits || chunk.offset != 0) return nullptr;
  std::erase_if(waiting_, [&](const auto& each) {
    return each.first == from && each.second.group == chunk.group;
  });
  SnapshotChunk head = chunk;
  head.data.reset();
  Transfer transfer{from, std::move(head),
                    fmt::format("in-{:08x}-{}", chunk.group.value(), ++number_), nullptr,
                    PairParser(chunk.group)};
  auto file = shared_.world.spool.Create(transfer.name);
  if (!file) return nullptr;
  transfer.file = std::move(*file);
  return &transfers_.emplace(chunk.group, std::move(transfer)).first->second;
}

void SnapshotReceiver::Receive(NodeId from, const SnapshotChunk& chunk) {
  Group* const group = shared_.Find(chunk.group);
  const bool stale = group == nullptr || chunk.term < group->core.term() || group->Leads();
  if (stale || group->core.stopped()) return Reply(from, chunk, SnapshotAnswer::kRefused);
  auto at = transfers_.find(chunk.group);
  if (chunk.snapshot.index <= group->commit && !group->distrusted) {
    // The chunk may be a late one, and what is under way a later snapshot.
    const bool needless = at != transfers_.end() && at->second.stage == Stage::kReceiving &&
                          at->second.head.snapshot.index <= group->commit;
    if (needless) End(chunk.group, SnapshotAnswer::kRefused);
    return Reply(from, chunk, SnapshotAnswer::kInstalled);
  }
  const bool same = at != transfers_.end() && at->second.from == from &&
                    at->second.head.transfer == chunk.transfer;
  if (at != transfers_.end() && !same) {
    if (at->second.stage != Stage::kReceiving) return Reply(from, chunk, SnapshotAnswer::kRefused);
    End(chunk.group, SnapshotAnswer::kRefused);
  }
  if (!same && chunk.offset == 0 && !HasPlace()) return Wait(from, chunk);
  Transfer* const transfer = same ? &at->second : Begin(from, chunk);
  if (transfer == nullptr) return Reply(from, chunk, SnapshotAnswer::kRefused);
  if (transfer->stage != Stage::kReceiving) {
    // Its answer comes when it is done; its sender is not to give up before.
    if (group->erasing) Reply(from, chunk, SnapshotAnswer::kContinue, chunk.offset);
    return;
  }
  transfer->heard_ns = shared_.Now();
  if (chunk.offset == transfer->bytes) {
    if (const Status taken = Take(*transfer, chunk); !taken) {
      LogWarn("strong", "discarded a snapshot of group {:#x}: {}", chunk.group.value(),
              taken.error().message);
      return End(chunk.group, SnapshotAnswer::kRefused);
    }
    if (transfer->bytes == transfer->head.bytes_total) return Complete(*group, *transfer);
  }
  Reply(from, chunk, SnapshotAnswer::kContinue, transfer->bytes);
}

Status SnapshotReceiver::Take(Transfer& transfer, const SnapshotChunk& chunk) {
  const bool same_head = chunk.bytes_total == transfer.head.bytes_total &&
                         chunk.checksum == transfer.head.checksum &&
                         chunk.snapshot.index == transfer.head.snapshot.index;
  if (!same_head) return Fail(ErrorCode::kCorrupt, "its chunks have inconsistent headers");
  const Bytes history_key = HistoryKey(chunk.group);
  RETURN_IF_ERROR(transfer.parser.Feed(*chunk.data, [&](ByteView key, ByteView value) {
    if (key == history_key) transfer.history = DecodeHistory(chunk.group, value);
  }));
  RETURN_IF_ERROR(transfer.file->WriteAt(transfer.bytes, *chunk.data));
  transfer.checksum = ChainChecksum(transfer.checksum, *chunk.data);
  transfer.bytes += chunk.data->size();
  if (transfer.bytes < transfer.head.bytes_total) {
    const bool whole = chunk.data->size() == kSnapshotChunkBytesMax;
    return whole ? Status() : Fail(ErrorCode::kCorrupt, "a chunk before the last one is too short");
  }
  // A stream of nothing has no chunk to sum up.
  const uint64_t checksum = transfer.head.bytes_total == 0 ? 0 : transfer.checksum;
  if (checksum != transfer.head.checksum || !transfer.parser.AtEnd()) {
    return Fail(ErrorCode::kCorrupt, "its checksum is wrong");
  }
  return {};
}

void SnapshotReceiver::Complete(Group& group, Transfer& transfer) {
  const raft::InstallSnapshot& snapshot = transfer.head.snapshot;
  const Result<bool> diverges =
      diverges_(shared_, group, transfer.from, transfer.history, {snapshot.index, snapshot.term});
  if (diverges.value_or(true)) return End(group.id(), SnapshotAnswer::kRefused);
  transfer.stage = Stage::kComplete;
  const raft::Stepped stepped =
      group.core.Step({group.id(), transfer.from, shared_.host.self, transfer.head.term, snapshot});
  ++shared_.counters.dropped[static_cast<size_t>(stepped.dropped)];
  shared_.Touch(group);
}

void SnapshotReceiver::Install(Group& group, const raft::InstallSnapshot& snapshot) {
  const auto at = transfers_.find(group.id());
  const bool here = at != transfers_.end() && at->second.stage == Stage::kComplete &&
                    at->second.head.snapshot.index == snapshot.index;
  if (!here) {
    group.core.SnapshotRefused();
    return shared_.Touch(group);
  }
  BeginInstalling(group, at->second);
}

void SnapshotReceiver::BeginInstalling(Group& group, Transfer& transfer) {
  transfer.stage = Stage::kInstalling;
  transfer.bytes = transfer.checksum = 0;
  transfer.parser = PairParser(group.id());
  group.erasing = true;
  group.cache.reset();
  shared_.table.Close(group.id());
}

void SnapshotReceiver::Unwanted(Group& group, Transfer& transfer) {
  const raft::LogIndex index = transfer.head.snapshot.index;
  const bool has = group.core.commit_index() >= index;
  if (!has || !group.distrusted) {
    return End(group.id(), has ? SnapshotAnswer::kInstalled : SnapshotAnswer::kRefused);
  }
  // What was applied meanwhile is applied again, if the log still has it.
  if (index < group.entries.base()) return End(group.id(), SnapshotAnswer::kRefused);
  if (index > group.commit) return;  // not durable here yet
  transfer.renews = true;
  BeginInstalling(group, transfer);
  shared_.Schedule();
}

// -------------------------------------------------------------------------------------------------
// Installing

void SnapshotReceiver::Run() {
  std::vector<GroupId> ids;
  for (const auto& [id, transfer] : transfers_) ids.push_back(id);
  for (const GroupId id : ids) {
    Transfer& transfer = transfers_.at(id);
    Group& group = *shared_.Find(id);
    if (transfer.stage == Stage::kComplete && !group.touched) {
      Unwanted(group, transfer);
    } else if (transfer.stage == Stage::kInstalling) {
      if (const Status stepped = Step(group, transfer); !stepped) {
        return shared_.Fatal(stepped.error());
      }
    } else if (transfer.stage == Stage::kFlushing) {
      if (shared_.world.store.flushed() >= transfer.txn) Installed(group, transfer);
    }
  }
}

Status SnapshotReceiver::Step(Group& group, Transfer& transfer) {
  // A log waits for all that is queued at its disk. So each piece is flushed by itself, and while
  // one is, only the next is made.
  const bool is_piece = transfer.marked && transfer.erased;
  const bool too_soon = is_piece && shared_.world.store.flushed() < pieces_.front();
  // Entries that the snapshot voids must be in the log before the place that says so.
  if (too_soon || shared_.stage.Stuck() || shared_.world.store.BeginWaits()) {
    shared_.RetryLater();
    return {};
  }
  ASSIGN_OR_RETURN(const auto txn, shared_.world.store.Begin());
  RETURN_IF_ERROR(StepIn(*txn, group, transfer));
  txn->Commit(transfer.txn = ++shared_.store_txns);
  if (is_piece) pieces_ = {pieces_.back(), transfer.txn};
  if (is_piece || transfer.stage == Stage::kFlushing) shared_.world.store_flusher.Flush();
  shared_.Schedule();
  return {};
}

Status SnapshotReceiver::StepIn(store::Txn& txn, Group& group, Transfer& transfer) {
  const uint64_t bytes_max = shared_.options.install_bytes_max;
  if (!transfer.erased) {
    ASSIGN_OR_RETURN(transfer.erased, EraseSome(txn, group.id(), bytes_max));
    const bool at_once = transfer.erased && transfer.head.bytes_total <= bytes_max;
    if (!at_once) {
      PutRecord(txn, group, transfer, IsPlanted(Plant::kSnapshotInTwoTxns));
      transfer.marked = true;
      return {};
    }
  }
  RETURN_IF_ERROR(PutSome(txn, transfer));
  if (transfer.bytes < transfer.head.bytes_total) return {};
  PutRecord(txn, group, transfer, true);
  transfer.stage = Stage::kFlushing;
  return {};
}

Status SnapshotReceiver::PutSome(store::Txn& txn, Transfer& transfer) const {
  const uint64_t total = transfer.head.bytes_total;
  while (transfer.bytes < total) {
    ASSIGN_OR_RETURN(const Bytes bytes,
                     transfer.file->ReadAt(transfer.bytes, kSnapshotChunkBytesMax));
    transfer.bytes += bytes.size();
    transfer.checksum = ChainChecksum(transfer.checksum, bytes);
    if (bytes.empty() || (transfer.bytes >= total && transfer.checksum != transfer.head.checksum))
      return Fail(ErrorCode::kIo, "a received snapshot was damaged on disk; check the disk");
    RETURN_IF_ERROR(transfer.parser.Feed(bytes, [&](ByteView key, ByteView value) {
      InstallPair(shared_, txn, transfer.head.group, key, value);
    }));
    if (transfer.marked) break;  // a large snapshot gets one transaction per chunk
  }
  return {};
}

void SnapshotReceiver::PutRecord(store::Txn& txn, Group& group, Transfer& transfer,
                                 bool whole) const {
  GroupRecord record;
  record.write_ack = group.write_ack;
  record.hard_state = group.core.hard_state();
  record.damage = group.damage;
  record.damaged = group.core.damaged();
  record.forgot = group.core.forgot();
  record.diverged = group.diverged;
  // The log stays where the state is renewed; a crash in the middle leaves nothing of either.
  const bool log_stays = whole && transfer.renews;
  record.void_before = transfer.void_before = log_stays ? group.void_before : shared_.stage.end();
  if (whole) {
    record.applied = transfer.head.snapshot.index;
    record.applied_term = transfer.head.snapshot.term;
  } else {
    record.state = GroupState::kErasing;
    record.damage = raft::RepairId(group.damage.value() + 1);
    record.damaged = true;
  }
  PutGroupRecord(txn, group.id(), record);
}

void SnapshotReceiver::Installed(Group& group, Transfer& transfer) {
  const raft::InstallSnapshot snapshot = transfer.head.snapshot;
  if (!transfer.renews) {
    group.core.SnapshotInstalled();
    group.entries.Reset(shared_.payloads, snapshot.index);
    group.commit = snapshot.index;
  }
  group.applied = snapshot.index;
  group.applied_term = snapshot.term;
  group.flushed = {.known = true, .index = snapshot.index, .watched = {}};
  group.void_before = transfer.void_before;
  group.erasing = group.distrusted = group.stuck = group.incomplete = group.unreadable = false;
  shared_.table.PublishApplied(group.id(), group.applied);
  // No applied entry has announced the TTLs and history timers that came with the snapshot.
  if (const auto view = shared_.world.store.NewView()) {
    const auto keyspaces = ReadKeyspaces(**view, group.id());
    for (const KeyspaceId keyspace : keyspaces.value_or(std::vector<KeyspaceId>())) {
      shared_.table.dues().Note({SlotOf(group.id()), keyspace}, 1);
    }
  }
  shared_.Touch(group);
  ++shared_.counters.snapshots_installed;
  End(group.id(), SnapshotAnswer::kInstalled);
}

void SnapshotReceiver::Forget(const Group& group) {
  End(group.id(), SnapshotAnswer::kRefused);
}

}  // namespace metaring::strong
