// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/checkpoint.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/base/plant.h"
#include "kvnode/state/locks.h"

namespace metaring::state {
namespace {

constexpr uint8_t kStillFlag = 1;
constexpr uint8_t kEndingFlag = 2;
constexpr uint8_t kIndexedFlag = 4;

Bytes CheckpointKey(Scope scope, CheckpointId id, bool pinned) {
  Bytes rest;
  AppendBigU64(rest, id.value());
  return StoreKey(scope, pinned ? KeyKind::kPinned : KeyKind::kCheckpoint, rest);
}

Result<Checkpoint> DecodeCheckpoint(ByteView store_key, ByteView raw) {
  Reader name(store_key.substr(kScopePrefixBytes - 1));
  ASSIGN_OR_RETURN(const ByteView value, Unseal(store_key, raw));
  Reader reader(value);
  Checkpoint checkpoint;
  checkpoint.pinned = static_cast<KeyKind>(name.U8()) == KeyKind::kPinned;
  checkpoint.id = CheckpointId(name.BigU64());
  checkpoint.mark = reader.LittleU64();
  checkpoint.idle_seconds = reader.LittleU32();
  const uint8_t flags = reader.U8();
  checkpoint.still = (flags & kStillFlag) != 0;
  checkpoint.ending = (flags & kEndingFlag) != 0;
  checkpoint.indexed = (flags & kIndexedFlag) != 0;
  if (checkpoint.indexed) checkpoint.kept_bytes = reader.Varint();
  if (!name.Done() || !TakeCheckpointOwner(reader, checkpoint.owner) || !reader.Done()) {
    return Damaged(store_key, "is not a valid checkpoint");
  }
  return checkpoint;
}

tl::unexpected<Error> CheckpointHasEnded(Scope scope, CheckpointId id) {
  if (IsSnapshot(id)) {
    return Fail(ErrorCode::kTrimmed,
                fmt::format("the snapshot was deleted, or slot {} lost it in a forced recovery; "
                            "see `kvctl snapshot list`",
                            scope.slot.value()));
  }
  return Fail(ErrorCode::kNotFound,
              fmt::format("checkpoint {:016x} has ended: it was dropped, it was idle for too "
                          "long, or the store became full",
                          id.value()));
}

}  // namespace

void PutCheckpoint(store::Txn& txn, Scope scope, const Checkpoint& checkpoint) {
  Bytes raw;
  AppendLittleU64(raw, checkpoint.mark);
  AppendLittleU32(raw, checkpoint.idle_seconds);
  AppendU8(raw, static_cast<uint8_t>((checkpoint.still ? kStillFlag : 0) |
                                     (checkpoint.ending ? kEndingFlag : 0) |
                                     (checkpoint.indexed ? kIndexedFlag : 0)));
  if (checkpoint.indexed) AppendVarint(raw, checkpoint.kept_bytes);
  AppendCheckpointOwner(raw, checkpoint.owner);
  PutSealed(txn, CheckpointKey(scope, checkpoint.id, checkpoint.pinned), raw);
}

void DeleteCheckpoint(store::Txn& txn, Scope scope, const Checkpoint& checkpoint) {
  txn.Delete(CheckpointKey(scope, checkpoint.id, checkpoint.pinned));
}

void AppendCheckpointOwner(Bytes& raw, const CheckpointOwner& owner) {
  if (owner.pool == CheckpointOwner::Pool::kAdmins) return;
  AppendU8(raw, static_cast<uint8_t>(owner.pool));
  AppendLengthPrefixed(raw, owner.client);
}

bool TakeCheckpointOwner(Reader& reader, CheckpointOwner& owner) {
  using Pool = CheckpointOwner::Pool;
  if (!reader.ok() || reader.Done()) return reader.ok();
  owner.pool = static_cast<Pool>(reader.U8());
  owner.client = reader.LengthPrefixed();
  return reader.ok() && (owner.pool == Pool::kReaders || owner.pool == Pool::kWriters);
}

// --- looks ---------------------------------------------------------------------------------------

Bytes KeptKey(Scope scope, uint64_t mark, ByteView user_key) {
  Bytes rest;
  rest.reserve(sizeof(mark) + user_key.size());
  AppendBigU64(rest, mark);
  rest.append(user_key);
  return StoreKey(scope, KeyKind::kKept, rest);
}

bool IsSeenAt(uint64_t mark, ByteView data_key, ByteView raw) {
  const auto stored = DecodeStored(data_key, raw);
  return !stored || stored->version <= mark;
}

uint64_t KeptBytes(ByteView data_key, ByteView raw) {
  constexpr size_t kHeadBytesMax = 64;
  const uint64_t bytes = data_key.size() + sizeof(uint64_t) + raw.size();
  if (raw.size() > kHeadBytesMax) return bytes;
  const auto stored = DecodeStored(data_key, raw);
  if (!stored || !stored->chunked) return bytes;
  return bytes + DecodeHead(data_key, *stored).value_or(ChunkedHead()).bytes;
}

Result<std::optional<Checkpoint>> FindCheckpoint(const store::View& view, Scope scope,
                                                 CheckpointId id) {
  for (const bool pinned : {true, false}) {
    if (pinned && !IsSnapshot(id)) continue;
    const Bytes key = CheckpointKey(scope, id, pinned);
    ASSIGN_OR_RETURN(const auto raw, view.Get(key));
    if (raw) return DecodeCheckpoint(key, *raw);
  }
  return std::nullopt;
}

Result<std::vector<Checkpoint>> ReadCheckpoints(const store::View& view, Scope scope,
                                                Pinned pinned) {
  std::vector<Checkpoint> all;
  const auto cursor = view.NewCursor();
  for (const KeyKind kind : {KeyKind::kCheckpoint, KeyKind::kPinned}) {
    if (kind == KeyKind::kPinned && pinned == Pinned::kWithout) break;
    for (cursor->SeekPrefix(StoreKey(scope, kind, "")); cursor->Valid(); cursor->Next()) {
      ASSIGN_OR_RETURN(all.emplace_back(), DecodeCheckpoint(cursor->key(), cursor->value()));
    }
    RETURN_IF_ERROR(cursor->status());
  }
  std::sort(all.begin(), all.end(),
            [](const Checkpoint& a, const Checkpoint& b) { return a.mark < b.mark; });
  return all;
}

Result<bool> KeepsMoreThan(const store::View& view, Scope scope, const Checkpoint& checkpoint,
                           uint64_t bytes) {
  uint64_t kept = 0;
  const Bytes range = KeptKey(scope, checkpoint.mark, "");
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid() && kept <= bytes; cursor->Next()) {
    kept += KeptBytes(StoreKey(scope, KeyKind::kData, cursor->key().substr(kKeptPrefixBytes)),
                      cursor->value());
  }
  RETURN_IF_ERROR(cursor->status());
  return kept > bytes;
}

Result<ReadPoint> PointOf(const store::View& view, Scope scope, std::optional<CheckpointId> at) {
  ReadPoint point;
  if (!at) return point;
  ASSIGN_OR_RETURN(const auto found, FindCheckpoint(view, scope, *at));
  if (!found || found->ending || found->pinned != IsSnapshot(*at)) {
    return CheckpointHasEnded(scope, *at);
  }
  if (found->indexed) return ReadPoint{{found->mark}, true};
  ASSIGN_OR_RETURN(const std::vector<Checkpoint> all, ReadCheckpoints(view, scope));
  for (const Checkpoint& each : all) {
    if (each.mark >= found->mark) point.marks.push_back(each.mark);
  }
  return point;
}

Result<bool> IsStill(const store::View& view, Scope scope, CheckpointId id) {
  ASSIGN_OR_RETURN(const auto found, FindCheckpoint(view, scope, id));
  if (!found || found->ending) return CheckpointHasEnded(scope, id);
  if (IsPlanted(Plant::kSnapshotNotStill)) return true;
  if (!found->still) return false;
  ASSIGN_OR_RETURN(const bool locked, HasLocks(view, scope));
  return !locked;
}

}  // namespace metaring::state
