// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/hints.h"

#include <algorithm>

namespace metaring::eventual {
namespace {

constexpr size_t kHintsPerBatch = 1024;
constexpr size_t kHintPrefixBytes = 15;

Bytes PeerPrefix(char table, NodeId peer) {
  Bytes row(1, table);
  AppendBigU64(row, peer.value());
  return row;
}

Bytes HintRow(NodeId peer, Scope scope, ByteView key) {
  Bytes row = PeerPrefix('h', peer);
  AppendBigU32(row, scope.keyspace.value());
  AppendBigU16(row, scope.slot.value());
  row.append(key);
  return row;
}

}  // namespace

void Hints::Recount() {
  std::vector<Bytes> totals;
  std::map<std::pair<NodeId, KeyspaceId>, Backlog> found;
  const auto cursor = context_.journal.view().NewCursor();
  for (cursor->SeekPrefix("n"); cursor->Valid(); cursor->Next()) totals.emplace_back(cursor->key());
  context_.journal.Check(cursor->status());
  for (cursor->SeekPrefix("h"); cursor->Valid(); cursor->Next()) {
    Reader key(cursor->key().substr(1));
    const NodeId peer(key.BigU64());
    Backlog& backlog = found[{peer, KeyspaceId(key.BigU32())}];
    ++backlog.hints;
    backlog.bytes += cursor->key().size();
  }
  context_.journal.Check(cursor->status());
  for (const Bytes& row : totals) context_.journal.Delete(row);
  for (const auto& [owner, backlog] : found) {
    Account(owner.first, owner.second, static_cast<int64_t>(backlog.hints),
            static_cast<int64_t>(backlog.bytes));
  }
}

void Hints::Open(bool recounts) {
  if (recounts) return Recount();
  const auto cursor = context_.journal.view().NewCursor();
  for (cursor->SeekPrefix("n"); cursor->Valid(); cursor->Next()) {
    Reader key(cursor->key().substr(1));
    Peer& peer = peers_[NodeId(key.BigU64())];
    Backlog& backlog = peer.backlogs[KeyspaceId(key.BigU32())];
    Reader value(cursor->value());
    backlog.hints = value.Varint();
    backlog.bytes = value.Varint();
    peer.bytes += backlog.bytes;
  }
  context_.journal.Check(cursor->status());
}

void Hints::Add(NodeId peer, Scope scope, ByteView key) {
  if (!context_.options.hinted_handoff) return;
  const Bytes row = HintRow(peer, scope, key);
  if (context_.journal.Get(row)) return;
  if (peers_[peer].bytes + row.size() > context_.options.hint_bytes_max ||
      context_.journal.IsFull()) {
    ++context_.counters.hints_dropped;
    return;
  }
  context_.journal.Put(row, "");
  Account(peer, scope.keyspace, 1, static_cast<int64_t>(row.size()));
  ++context_.counters.hints_stored;
}

bool Hints::Has(NodeId peer, Scope scope, ByteView key) {
  return context_.journal.Get(HintRow(peer, scope, key)).has_value();
}

void Hints::Remove(NodeId peer, Scope scope, ByteView key) {
  const Bytes row = HintRow(peer, scope, key);
  if (!context_.journal.Get(row)) return;
  context_.journal.Delete(row);
  Account(peer, scope.keyspace, -1, -static_cast<int64_t>(row.size()));
}

void Hints::Account(NodeId id, KeyspaceId keyspace, int64_t hints, int64_t bytes) {
  Peer& peer = peers_[id];
  Backlog& backlog = peer.backlogs[keyspace];
  backlog.hints += hints;
  backlog.bytes += bytes;
  peer.bytes += bytes;
  Bytes row = PeerPrefix('n', id);
  AppendBigU32(row, keyspace.value());
  if (backlog.hints == 0) {
    peer.backlogs.erase(keyspace);
    return context_.journal.Delete(row);
  }
  Bytes value;
  AppendVarint(value, backlog.hints);
  AppendVarint(value, backlog.bytes);
  context_.journal.Put(row, value);
}

void Hints::OnLayout() {
  for (auto& [id, peer] : peers_) {
    peer.has_obsolete = !peer.backlogs.empty();
    peer.cursor.clear();
    peer.next_sweep_ms = 0;
  }
}

bool Hints::Deliver() {
  if (context_.journal.IsStalled()) return false;
  bool has_more = false;
  for (auto& [id, peer] : peers_) {
    if (peer.backlogs.empty() || peer.calls > 0) continue;
    if (!peer.has_obsolete && !context_.IsReachable(id)) continue;
    if (peer.cursor.empty() && context_.NowMillis() < peer.next_sweep_ms) continue;
    SendBatch(id, peer);
    has_more = has_more || (peer.calls == 0 && !peer.cursor.empty());
  }
  return has_more;
}

std::vector<Hints::Hint> Hints::NextHints(NodeId id, Peer& peer) {
  const Bytes prefix = PeerPrefix('h', id);
  std::vector<Hint> hints;
  size_t bytes = 0;
  const auto cursor = context_.journal.view().NewCursor();
  for (cursor->Seek(std::max(prefix, peer.cursor), PrefixEnd(prefix));
       cursor->Valid() && hints.size() < kHintsPerBatch && bytes < kBatchBytes; cursor->Next()) {
    Reader row(cursor->key().substr(prefix.size()));
    Hint& hint = hints.emplace_back();
    hint.scope.keyspace = KeyspaceId(row.BigU32());
    hint.scope.slot = SlotId(row.BigU16());
    hint.key = row.rest();
    bytes += kHintPrefixBytes + hint.key.size();
  }
  context_.journal.Check(cursor->status());
  peer.cursor = cursor->Valid() ? cursor->key() : ByteView();
  return hints;
}

void Hints::SendBatch(NodeId id, Peer& peer) {
  std::map<Scope, std::pair<std::vector<KeyedRecord>, std::vector<KeyedDigest>>> batches;
  size_t bytes = 0;
  const Layout& layout = *context_.layout;
  for (Hint& hint : NextHints(id, peer)) {
    if (bytes >= kBatchBytes) {
      peer.cursor = HintRow(id, hint.scope, hint.key);
      break;
    }
    // A slot that this node no longer holds is handed over as a whole.
    if (!layout.IsReplica(hint.scope, id) || !layout.IsReplica(hint.scope, context_.self)) {
      Remove(id, hint.scope, hint.key);
      continue;
    }
    if (!context_.IsReachable(id)) continue;
    auto stored = context_.replicas.Load(context_.replicas.Of(hint.scope), hint.key);
    if (!stored || stored->record.IsAbsent()) {
      Remove(id, hint.scope, hint.key);
      continue;
    }
    bytes += hint.key.size() + stored->record.ValueBytes();
    auto& [records, digests] = batches[hint.scope];
    digests.push_back({hint.key, stored->digest});
    records.push_back({std::move(hint.key), std::move(stored->record)});
  }
  if (peer.cursor.empty()) {
    peer.has_obsolete = false;
    peer.next_sweep_ms = context_.NowMillis() + kRetryMillis;
  }
  for (auto& [scope, batch] : batches) {
    Send(id, scope, std::move(batch.first), std::move(batch.second));
  }
}

void Hints::Send(NodeId id, Scope scope, std::vector<KeyedRecord> records,
                 std::vector<KeyedDigest> digests) {
  ++peers_[id].calls;
  context_.Push(id, scope, std::move(records),
                [this, id, scope, sent = std::move(digests)](const SlotReply* reply) {
                  --peers_[id].calls;
                  if (reply == nullptr || reply->verdict != Verdict::kOk) return;
                  for (const auto& [key, digest] : sent) {
                    // A record that changed meanwhile keeps its hint.
                    const auto row = context_.journal.Get(RowKey(scope, RowKind::kRecord, key));
                    if (row && DigestIn(*row) != digest) continue;
                    Remove(id, scope, key);
                    ++context_.counters.hints_delivered;
                  }
                });
}

void Hints::AddTo(DriverStatus& status) const {
  for (const auto& [id, peer] : peers_) {
    status.hint_bytes += peer.bytes;
    for (const auto& [keyspace, backlog] : peer.backlogs) {
      status.hints[id] += backlog.hints;
      const auto row = std::ranges::find(status.keyspaces, keyspace, &KeyspaceStatus::keyspace);
      if (row != status.keyspaces.end()) row->hints += backlog.hints;
    }
  }
}

}  // namespace metaring::eventual
