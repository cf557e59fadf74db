// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/change_list.h"

#include <utility>

namespace metaring::state {
namespace {

std::optional<ChainHash> TakeTrailingHash(Reader& reader) {
  if (!reader.ok() || reader.Done()) return std::nullopt;
  return reader.LittleU32();
}

Result<ChangeList> DecodeChangeList(ByteView raw) {
  Reader reader(raw);
  ChangeList list;
  list.dropped = reader.Varint();
  list.last = reader.Varint();
  list.bytes = reader.Varint();
  list.bytes_max = reader.Varint();
  list.hash = TakeTrailingHash(reader);
  if (reader.Done() && list.dropped <= list.last) return list;
  return Fail(ErrorCode::kCorrupt, "the header of a change list is corrupt");
}

void AppendListedValue(Bytes& raw, const std::optional<ListedValue>& value) {
  AppendU8(raw, value ? static_cast<uint8_t>(1 + static_cast<uint8_t>(value->codec)) : 0);
  if (value) AppendLengthPrefixed(raw, value->bytes);
}

bool TakeListedValue(Reader& reader, std::optional<ListedValue>& value) {
  const uint8_t tag = reader.U8();
  if (tag == 0) return true;
  value = ListedValue{static_cast<Codec>(tag - 1), reader.LengthPrefixed()};
  return value->codec <= Codec::kZstd;
}

bool TakeListedChange(Reader& reader, ListedChange& change) {
  change.kind = static_cast<ChangeKind>(reader.U8());
  change.key = reader.LengthPrefixed();
  change.version = reader.Varint();
  if (!TakeListedValue(reader, change.value)) return false;
  change.previous_version = reader.Varint();
  return TakeListedValue(reader, change.previous_value) && reader.ok() &&
         change.kind >= ChangeKind::kPut && change.kind <= ChangeKind::kExpire;
}

TxnPart TakeTxnPart(Reader& reader) {
  TxnPart part;
  part.id = TakeTxnId(reader);
  part.home = SlotId(reader.BigU16());
  for (uint64_t left = reader.Varint(); left > 0 && reader.ok(); --left) {
    part.others.emplace_back(reader.BigU16());
  }
  return part;
}

}  // namespace

Result<ChangeList> ReadChangeList(const store::View& view, Scope scope) {
  const Bytes key = StoreKey(scope, KeyKind::kChangeList, "");
  ASSIGN_OR_RETURN(const auto raw, view.Get(key));
  if (!raw) return ChangeList();
  return Unseal(key, *raw, DecodeChangeList);
}

void PutChangeList(store::Txn& txn, Scope scope, const ChangeList& list) {
  Bytes raw;
  for (const uint64_t number : {list.dropped, list.last, list.bytes, list.bytes_max}) {
    AppendVarint(raw, number);
  }
  if (list.hash) AppendLittleU32(raw, *list.hash);
  PutSealed(txn, StoreKey(scope, KeyKind::kChangeList, ""), std::move(raw));
}

Bytes ListedCommitKey(Scope scope, uint64_t position) {
  Bytes key = StoreKey(scope, KeyKind::kListedCommit, "");
  AppendBigU64(key, position);
  return key;
}

Bytes EncodeListedCommit(const ListedCommit& commit) {
  Bytes raw;
  AppendVarint(raw, commit.version);
  AppendU8(raw, commit.part ? 1 : 0);
  if (commit.part) {
    AppendTxnId(raw, commit.part->id);
    AppendBigU16(raw, commit.part->home.value());
    AppendVarint(raw, commit.part->others.size());
    for (const SlotId slot : commit.part->others) AppendBigU16(raw, slot.value());
  }
  AppendVarint(raw, commit.changes.size());
  for (const ListedChange& change : commit.changes) {
    AppendU8(raw, static_cast<uint8_t>(change.kind));
    AppendLengthPrefixed(raw, change.key);
    AppendVarint(raw, change.version);
    AppendListedValue(raw, change.value);
    AppendVarint(raw, change.previous_version);
    AppendListedValue(raw, change.previous_value);
  }
  if (commit.previous_hash) AppendLittleU32(raw, *commit.previous_hash);
  return raw;
}

Result<ListedCommit> DecodeListedCommit(ByteView raw) {
  Reader reader(raw);
  ListedCommit commit;
  commit.version = reader.Varint();
  const uint8_t is_part = reader.U8();
  if (is_part == 1) commit.part = TakeTxnPart(reader);
  bool sound = is_part <= 1;
  for (uint64_t left = reader.Varint(); left > 0 && sound; --left) {
    sound = TakeListedChange(reader, commit.changes.emplace_back());
  }
  commit.previous_hash = TakeTrailingHash(reader);
  if (sound && reader.Done()) return commit;
  return Fail(ErrorCode::kCorrupt, "a commit of a change list is corrupt");
}

}  // namespace metaring::state
