// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/replicas.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "kvnode/base/plant.h"

namespace metaring::eventual {
namespace {

constexpr size_t kEraseRowsMax = 512;
constexpr size_t kEraseBytesMax = 2 << 20;
constexpr size_t kDamagedDigestsMax = 1024;  // for each replica
constexpr uint64_t kLeafSeed = 0x6c656166;   // keeps the leaf independent of the slot

Bytes Varints(std::initializer_list<uint64_t> values) {
  Bytes row;
  for (const uint64_t value : values) AppendVarint(row, value);
  return row;
}

}  // namespace

size_t LeafOf(ByteView key) {
  return Xxh3(key, kLeafSeed) % kLeaves;
}

Status Replicas::Open(bool lost_data) {
  if (const auto row = journal_.Get(kMetaRow)) {
    Reader reader(*row);
    const uint64_t format = reader.Varint();
    era_ = reader.Varint();
    refill_below_ = KeyspaceId(static_cast<uint32_t>(reader.Varint()));
    if (format != kStoreFormat || !reader.Done()) {
      return Fail(ErrorCode::kFormatMismatch,
                  "the store of the eventual keyspaces has an unknown format; start the version of "
                  "kvnode that wrote it");
    }
  }
  if (lost_data) journal_.Put(kLossRow, "");
  return journal_.Commit();
}

void Replicas::NoteFirstMap(bool disk_was_replaced, KeyspaceId keyspace_id_next, uint64_t wall_ms) {
  const bool was_damaged = journal_.Get(kLossRow).has_value();
  if (refill_below_ && !was_damaged) return;
  if (!disk_was_replaced && !was_damaged) return StartEra(0, KeyspaceId());
  // The lost files had an era of their own, which the peers still know. The clock is above it.
  StartEra(wall_ms, keyspace_id_next);
  if (was_damaged) journal_.Delete(kLossRow);
}

void Replicas::StartEra(uint64_t above, KeyspaceId keyspace_id_next) {
  era_ = std::max(era_, above) + 1;
  refill_below_ = keyspace_id_next;
  journal_.Put(kMetaRow, Varints({kStoreFormat, era_, keyspace_id_next.value()}));
  for (auto& [scope, replica] : replicas_) {
    replica.actor = random_.Next() >> 1;
    replica.is_outdated = replica.is_outdated || (replica.filled && replica.saved);
    replica.filled = replica.saved = replica.only_damaged = false;
    replica.received.clear();
    ++losses_;
  }
}

Replica& Replicas::Of(Scope scope) {
  const auto [entry, is_new] = replicas_.try_emplace(scope);
  if (is_new) {
    entry->second.scope = scope;
    LoadState(entry->second);
  }
  return entry->second;
}

void Replicas::LoadState(Replica& replica) {
  replica.actor = random_.Next() >> 1;
  replica.filled = replica.scope.keyspace >= refill_below_ || IsPlanted(Plant::kEmptyReplicaRead);
  const auto row = journal_.Get(RowKey(replica.scope, RowKind::kState));
  if (!row) return;
  Reader state(*row);
  const uint64_t era = state.Varint();
  const quorum::Actor actor = state.Varint();
  replica.generation = state.Varint();
  replica.purged = state.Varint();
  replica.filled = state.Varint() != 0;
  replica.saved = era == era_ && state.Done();
  replica.is_outdated = replica.filled && !replica.saved;
  replica.filled = replica.filled && replica.saved;
  if (replica.saved) replica.actor = actor;

  const auto cursor = journal_.view().NewCursor();
  for (cursor->SeekPrefix(RowKey(replica.scope, RowKind::kLeaf)); cursor->Valid(); cursor->Next()) {
    replica.leaves.resize(kLeaves);
    Leaf& leaf = replica.leaves[static_cast<uint8_t>(cursor->key().back()) % kLeaves];
    Reader reader(cursor->value());
    leaf.digest = reader.Varint();
    leaf.records = static_cast<uint32_t>(reader.Varint());
    leaf.tombstones = static_cast<uint32_t>(reader.Varint());
    replica.root ^= leaf.digest;
    replica.records += leaf.records;
    replica.tombstones += leaf.tombstones;
  }
  journal_.Check(cursor->status());
}

std::vector<KeyspaceId> Replicas::StoredKeyspaces() {
  std::vector<KeyspaceId> keyspaces;
  const auto cursor = journal_.view().NewCursor();
  for (cursor->SeekPrefix("k"); cursor->Valid();) {
    keyspaces.emplace_back(Reader(cursor->key().substr(1)).BigU32());
    cursor->Seek(PrefixEnd(KeyspacePrefix(keyspaces.back())), PrefixEnd("k"));
  }
  journal_.Check(cursor->status());
  return keyspaces;
}

std::vector<SlotId> Replicas::StoredSlots(KeyspaceId keyspace) {
  std::vector<SlotId> slots;
  const Bytes prefix = KeyspacePrefix(keyspace) + static_cast<char>(RowKind::kState);
  const auto cursor = journal_.view().NewCursor();
  for (cursor->SeekPrefix(prefix); cursor->Valid(); cursor->Next()) {
    slots.emplace_back(Reader(cursor->key().substr(prefix.size())).BigU16());
  }
  journal_.Check(cursor->status());
  return slots;
}

std::optional<StoredRecord> Replicas::Load(const Replica& replica, ByteView key) {
  const auto row = journal_.Get(RowKey(replica.scope, RowKind::kRecord, key));
  return row ? Decode(replica, key, *row) : StoredRecord();
}

std::optional<StoredRecord> Replicas::Decode(const Replica& replica, ByteView key, ByteView row) {
  Result<StoredRecord> stored = DecodeRows(journal_.view(), replica.scope, key, row);
  if (stored) return std::move(*stored);
  if (IsDamagedRecord(stored.error())) {
    ++counters_.records_damaged;
  } else {
    journal_.Check(Fail(stored.error()));
  }
  return std::nullopt;
}

StoredRecord Replicas::LoadOrDiscard(Replica& replica, ByteView key) {
  if (std::optional<StoredRecord> stored = Load(replica, key)) return std::move(*stored);
  if (replica.damaged == 0 ||
      journal_.Get(RowKey(replica.scope, RowKind::kRecord, key)) != kDamagedRow) {
    Recount(replica);
  }
  return {.was_damaged = true};
}

void Replicas::MarkUnfilled(Replica& replica, Loss loss) {
  replica.actor = random_.Next() >> 1;
  replica.only_damaged = loss == Loss::kMarkedKeys && replica.IsIntact();
  replica.filled = false;
  replica.received.clear();
  ++losses_;
  Save(replica);
}

void Replicas::MarkDamaged(Scope scope, ByteView key) {
  // A damaged key can break the order of the store, and then lookups miss intact rows as well.
  if (!journal_.Get(RowKey(scope, RowKind::kRecord, key))) {
    return journal_.Check(
        Fail(ErrorCode::kCorrupt, "the store of the eventual keyspaces has keys out of order"));
  }
  journal_.Put(RowKey(scope, RowKind::kRecord, key), kDamagedRow);
  for (uint32_t index = 0; journal_.Get(ContinuationKey(scope, key, index)); ++index) {
    journal_.Delete(ContinuationKey(scope, key, index));
  }
}

// The digest in a damaged row cannot be trusted, so the tree is rebuilt from the other rows.
uint64_t Replicas::Recount(Replica& replica) {
  std::vector<Leaf> before = std::exchange(replica.leaves, std::vector<Leaf>(kLeaves));
  before.resize(kLeaves);
  replica.root = replica.records = replica.tombstones = replica.damaged = 0;
  replica.audit.reset();
  std::vector<Bytes> damaged;
  std::array<uint32_t, kLeaves> damaged_in{};
  std::vector<Bytes> unindexed;  // rows of the index of tombstones
  const auto cursor = journal_.view().NewCursor();
  for (cursor->SeekPrefix(RowKey(replica.scope, RowKind::kRecord)); cursor->Valid();
       cursor->Next()) {
    const ByteView key = cursor->key().substr(kRowPrefixBytes);
    const auto stored = DecodeRows(journal_.view(), replica.scope, key, cursor->value());
    if (stored) {
      Count(replica, LeafOf(key), stored->digest, stored->record.IsTombstone(), 1);
      if (!stored->record.IsTombstone()) continue;
      Bytes row = TombstoneKey(replica.scope, key, stored->record.stamp());
      if (!journal_.Get(row)) unindexed.push_back(std::move(row));
      continue;
    }
    if (!IsDamagedRecord(stored.error())) journal_.Check(Fail(stored.error()));
    ++replica.damaged;
    replica.damaged_key = key.substr(0, kDamagedKeyBytesMax);
    if (cursor->value() == kDamagedRow) continue;
    damaged.emplace_back(key);
    replica.newest_at_damage = replica.newest;
    if (replica.damaged_digests.size() < kDamagedDigestsMax) {
      replica.damaged_digests.insert(DigestIn(cursor->value()));
    }
    ++damaged_in[LeafOf(key)];
  }
  journal_.Check(cursor->status());
  for (const Bytes& row : unindexed) journal_.Put(row, "");
  for (const Bytes& key : damaged) MarkDamaged(replica.scope, key);
  uint64_t missing = 0;
  for (size_t leaf = 0; leaf < kLeaves; ++leaf) {
    const Leaf& now = replica.leaves[leaf];
    if (now == before[leaf]) continue;
    const uint32_t found = now.records + damaged_in[leaf];
    if (now.digest != before[leaf].digest &&
        (damaged_in[leaf] == 0 || found < before[leaf].records)) {
      missing += std::max(before[leaf].records, found + 1) - found;
    }
    SaveLeaf(replica, leaf);
  }
  if (missing + damaged.size() == 0) return 0;
  MarkUnfilled(replica, missing > 0 ? Loss::kUnknownKeys : Loss::kMarkedKeys);
  return missing + damaged.size();
}

void Replicas::Count(Replica& replica, size_t leaf, uint64_t digest, bool tombstone, int sign) {
  replica.leaves.resize(kLeaves);
  replica.leaves[leaf].digest ^= digest;
  replica.leaves[leaf].records += sign;
  replica.root ^= digest;
  replica.records += sign;
  if (!tombstone) return;
  replica.leaves[leaf].tombstones += sign;
  replica.tombstones += sign;
}

void Replicas::Replace(Replica& replica, ByteView key, const StoredRecord& old,
                       const quorum::Record& record) {
  const Scope scope = replica.scope;
  const size_t leaf = LeafOf(key);
  if (!old.record.IsAbsent()) Count(replica, leaf, old.digest, old.record.IsTombstone(), -1);
  if (old.record.IsTombstone()) journal_.Delete(TombstoneKey(scope, key, old.record.stamp()));
  if (old.was_damaged && replica.damaged > 0) --replica.damaged;
  replica.newest = std::max(replica.newest, record.stamp());
  uint64_t digest = 0;
  uint32_t index = 0;
  if (record.IsAbsent()) {
    journal_.Delete(RowKey(scope, RowKind::kRecord, key));
  } else {
    const EncodedRecord encoded = EncodeRows(key, record);
    journal_.Put(RowKey(scope, RowKind::kRecord, key), encoded.row);
    for (const Bytes& more : encoded.continuations) {
      journal_.Put(ContinuationKey(scope, key, index++), more);
    }
    if (record.IsTombstone()) journal_.Put(TombstoneKey(scope, key, record.stamp()), "");
    digest = encoded.digest;
    Count(replica, leaf, digest, record.IsTombstone(), 1);
  }
  if (replica.audit && key < replica.audit->next)
    replica.audit->digests[leaf] ^= old.digest ^ digest;
  for (; index < old.continuations; ++index) journal_.Delete(ContinuationKey(scope, key, index));
  SaveLeaf(replica, leaf);
  // The old state row is what shows after a restart that the replica is outdated.
  if (!replica.saved && !replica.is_outdated) Save(replica);
}

void Replicas::Adopt(Replica& replica, uint64_t generation, quorum::Stamp purged) {
  if (generation <= replica.generation && purged <= replica.purged) return;
  replica.generation = std::max(replica.generation, generation);
  replica.purged = std::max(replica.purged, purged);
  Save(replica);
}

void Replicas::MarkFilled(Replica& replica) {
  replica.filled = true;
  replica.only_damaged = replica.is_outdated = false;
  if (replica.damaged == 0) replica.damaged_digests.clear();
  Save(replica);
}

void Replicas::ForgetReceived() {
  for (auto& [scope, replica] : replicas_) replica.received.clear();
}

void Replicas::Save(Replica& replica) {
  journal_.Put(
      RowKey(replica.scope, RowKind::kState),
      Varints({era_, replica.actor, replica.generation, replica.purged, replica.filled ? 1U : 0U}));
  replica.saved = true;
  Touch(replica);
}

void Replicas::SaveLeaf(Replica& replica, size_t leaf) {
  replica.leaves.resize(kLeaves);
  const Leaf& counts = replica.leaves[leaf];
  const Bytes key = RowKey(replica.scope, RowKind::kLeaf, Bytes(1, static_cast<char>(leaf)));
  if (counts.records == 0) {
    journal_.Delete(key);
  } else {
    journal_.Put(key, Varints({counts.digest, counts.records, counts.tombstones}));
  }
  Touch(replica);
}

void Replicas::Touch(Replica& replica) {
  last_written_ = replica.written = journal_.written();
  written_[replica.scope.slot.value() % written_.size()].store(replica.written);
}

bool Replicas::IsDurable(SlotId slot) const {
  return written_[slot.value() % written_.size()].load() <= journal_.durable();
}

// Records go one by one, so that the tree stays right if the slot comes back before the end.
bool Replicas::EraseSome(Scope scope) {
  Replica& replica = Of(scope);
  std::vector<Bytes> keys;
  size_t bytes = 0;
  const auto cursor = journal_.view().NewCursor();
  for (cursor->SeekPrefix(RowKey(scope, RowKind::kRecord));
       cursor->Valid() && keys.size() < kEraseRowsMax && bytes < kEraseBytesMax; cursor->Next()) {
    keys.emplace_back(cursor->key().substr(kRowPrefixBytes));
    bytes += cursor->key().size() + cursor->value().size();
  }
  journal_.Check(cursor->status());
  const bool has_more = cursor->Valid();
  replica.actor = random_.Next() >> 1;
  replica.received.clear();
  Save(replica);
  for (const Bytes& key : keys) Replace(replica, key, LoadOrDiscard(replica, key), {});
  if (has_more) return false;
  for (const RowKind kind :
       {RowKind::kTombstone, RowKind::kContinuation, RowKind::kLeaf, RowKind::kState}) {
    if (!DeleteSome(RowKey(scope, kind))) return false;
  }
  replicas_.erase(scope);
  return true;
}

bool Replicas::DropSome(KeyspaceId keyspace) {
  replicas_.erase(replicas_.lower_bound({keyspace, SlotId()}),
                  replicas_.upper_bound({keyspace, SlotId(UINT16_MAX)}));
  return DeleteSome(KeyspacePrefix(keyspace));
}

bool Replicas::DeleteSome(ByteView prefix) {
  std::vector<Bytes> rows;
  size_t bytes = 0;
  const auto cursor = journal_.view().NewCursor();
  for (cursor->SeekPrefix(prefix);
       cursor->Valid() && rows.size() < 8 * kEraseRowsMax && bytes < kEraseBytesMax;
       cursor->Next()) {
    bytes += rows.emplace_back(cursor->key()).size();
  }
  journal_.Check(cursor->status());
  const bool is_last = !cursor->Valid();
  for (const Bytes& row : rows) journal_.Delete(row);
  return is_last;
}

}  // namespace metaring::eventual
