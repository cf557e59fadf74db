// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/checkpoint.h"

#include <fmt/format.h>

#include <algorithm>

#include "kvnode/state/locks.h"
#include "kvnode/state/machine.h"

namespace metaring::state {
namespace {

constexpr uint8_t kStillFlag = 1;
constexpr uint8_t kEndingFlag = 2;

Bytes CheckpointKey(Scope scope, CheckpointId id) {
  Bytes rest;
  AppendBigU64(rest, id.value());
  return StoreKey(scope, KeyKind::kCheckpoint, rest);
}

void PutCheckpoint(store::Txn& txn, Scope scope, const Checkpoint& checkpoint) {
  Bytes raw;
  AppendLittleU64(raw, checkpoint.mark);
  AppendLittleU32(raw, checkpoint.idle_seconds);
  AppendU8(raw, static_cast<uint8_t>((checkpoint.still ? kStillFlag : 0) |
                                     (checkpoint.ending ? kEndingFlag : 0)));
  AppendCheckpointOwner(raw, checkpoint.owner);
  PutSealed(txn, CheckpointKey(scope, checkpoint.id), raw);
}

std::vector<Checkpoint>::iterator FindIn(std::vector<Checkpoint>& all, CheckpointId id) {
  return std::find_if(all.begin(), all.end(),
                      [&](const Checkpoint& each) { return each.id == id; });
}

// The newest that is read; 0: none is.
uint64_t NewestMark(std::vector<Checkpoint>::const_iterator begin,
                    std::vector<Checkpoint>::const_iterator end) {
  uint64_t mark = 0;
  for (auto each = begin; each != end; ++each) {
    if (!each->ending) mark = each->mark;
  }
  return mark;
}

struct Kept {
  Bytes key;  // of the store
  Bytes raw;
};

// Some of what is kept under a mark; all of it if there is less than a command may end.
struct SomeKept {
  std::vector<Kept> items;
  bool all = true;
};
Result<SomeKept> TakeSome(const store::View& view, Scope scope, uint64_t mark) {
  SomeKept some;
  size_t bytes = 0;
  const Bytes range = KeptKey(scope, mark, "");
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
    if (some.items.size() >= kEndedItemsMax || bytes >= kEndedBytesMax) {
      some.all = false;
      break;
    }
    some.items.push_back({Bytes(cursor->key()), Bytes(cursor->value())});
    bytes += some.items.back().key.size() + some.items.back().raw.size();
  }
  RETURN_IF_ERROR(cursor->status());
  return some;
}

Status CheckCheckpointLimits(const std::vector<Checkpoint>& all, const CheckpointOwner& owner) {
  size_t in_pool = 0;
  size_t of_client = 0;
  for (const Checkpoint& each : all) {
    if (each.owner.pool == owner.pool) ++in_pool;
    if (!owner.client.empty() && each.owner.client == owner.client) ++of_client;
  }
  if (of_client >= kClientCheckpointsMax) {
    return Fail(
        ErrorCode::kTooBig,
        fmt::format("client \"{}\" already has {} checkpoints of the keyspace, which is the "
                    "limit; drop one or wait for it to expire",
                    Escaped(owner.client), of_client));
  }
  if (in_pool < kCheckpointsMax) return {};
  return Fail(ErrorCode::kTooBig,
              fmt::format("the keyspace already has {} checkpoints of callers with these rights, "
                          "which is the limit; see `kvctl checkpoint list`, and drop one or wait "
                          "for it to expire",
                          in_pool));
}

}  // namespace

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

Result<std::vector<Checkpoint>> ReadCheckpoints(const store::View& view, Scope scope) {
  std::vector<Checkpoint> all;
  const Bytes range = StoreKey(scope, KeyKind::kCheckpoint, "");
  const auto cursor = view.NewCursor();
  for (cursor->SeekPrefix(range); cursor->Valid(); cursor->Next()) {
    Reader name(cursor->key().substr(kScopePrefixBytes));
    ASSIGN_OR_RETURN(const ByteView value, Unseal(cursor->key(), cursor->value()));
    Reader reader(value);
    Checkpoint& each = all.emplace_back();
    each.id = CheckpointId(name.BigU64());
    each.mark = reader.LittleU64();
    each.idle_seconds = reader.LittleU32();
    const uint8_t flags = reader.U8();
    each.still = (flags & kStillFlag) != 0;
    each.ending = (flags & kEndingFlag) != 0;
    if (!name.Done() || !TakeCheckpointOwner(reader, each.owner) || !reader.Done()) {
      return Damaged(cursor->key(), "is not a valid checkpoint");
    }
  }
  RETURN_IF_ERROR(cursor->status());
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
    kept += cursor->key().size() + cursor->value().size();
    const Bytes data_key = StoreKey(scope, KeyKind::kData, cursor->key().substr(kKeptPrefixBytes));
    const auto stored = DecodeStored(data_key, cursor->value());
    if (!stored || !stored->chunked) continue;
    if (const auto head = DecodeHead(data_key, *stored)) kept += head->bytes;
  }
  RETURN_IF_ERROR(cursor->status());
  return kept > bytes;
}

Result<ReadPoint> PointOf(const store::View& view, Scope scope, std::optional<CheckpointId> at) {
  ReadPoint point;
  if (!at) return point;
  ASSIGN_OR_RETURN(std::vector<Checkpoint> all, ReadCheckpoints(view, scope));
  auto each = FindIn(all, *at);
  if (each == all.end() || each->ending) {
    return Fail(ErrorCode::kNotFound,
                fmt::format("checkpoint {:016x} has ended: it was dropped, it was idle for too "
                            "long, or the store became full",
                            at->value()));
  }
  for (; each != all.end(); ++each) point.marks.push_back(each->mark);
  return point;
}

Result<bool> IsStill(const store::View& view, Scope scope, CheckpointId id) {
  RETURN_IF_ERROR(PointOf(view, scope, id));
  ASSIGN_OR_RETURN(std::vector<Checkpoint> all, ReadCheckpoints(view, scope));
  if (!FindIn(all, id)->still) return false;
  ASSIGN_OR_RETURN(const bool locked, HasLocks(view, scope));
  return !locked;
}

// --- writes --------------------------------------------------------------------------------------

Result<uint64_t> Machine::MarkForWrites(store::Txn& txn, Scope scope) {
  Known& known = KnownOf(scope);
  if (known.newest_mark) return *known.newest_mark;
  ASSIGN_OR_RETURN(std::vector<Checkpoint> all, ReadCheckpoints(txn, scope));
  for (Checkpoint& each : all) {
    if (!each.still) continue;
    each.still = false;
    PutCheckpoint(txn, scope, each);
  }
  known.newest_mark = NewestMark(all.begin(), all.end());
  return *known.newest_mark;
}

Status Machine::LetGoOf(store::Txn& txn, Scope scope, ByteView user_key, ByteView data_key,
                        bool stays_in_history) {
  ASSIGN_OR_RETURN(const uint64_t mark, MarkForWrites(txn, scope));
  ASSIGN_OR_RETURN(const bool chunks, MayHaveChunks(txn, scope));
  if (mark == 0 && !chunks) return {};
  // A record that has chunks is small.
  ASSIGN_OR_RETURN(const auto raw, mark == 0 ? txn.GetSmall(data_key) : txn.Get(data_key));
  if (!raw) return {};
  if (mark != 0 && IsSeenAt(mark, data_key, *raw)) {
    txn.PutCopy(KeptKey(scope, mark, user_key), *raw, data_key);
  } else if (chunks && !stays_in_history) {
    DropChunksOf(txn, scope, data_key, *raw);
  }
  return {};
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t index, const BeginCheckpoint& begin) {
  ASSIGN_OR_RETURN(const uint64_t version, VersionOf(txn, scope, index));
  ASSIGN_OR_RETURN(std::vector<Checkpoint> all, ReadCheckpoints(txn, scope));
  const auto found = FindIn(all, begin.id);
  if (found != all.end()) return TransactReply{!found->ending, found->mark, 0, {}};
  RETURN_IF_ERROR(CheckCheckpointLimits(all, begin.owner));
  PutCheckpoint(txn, scope, {begin.id, version, begin.idle_seconds, true, false, begin.owner});
  KnownOf(scope).newest_mark.reset();
  return TransactReply{true, version, 0, {}};
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t version, const EndCheckpoint& end) {
  ASSIGN_OR_RETURN(std::vector<Checkpoint> all, ReadCheckpoints(txn, scope));
  const auto found = FindIn(all, end.id);
  if (found == all.end()) return TransactReply{true, version, 0, {}};
  ASSIGN_OR_RETURN(const SomeKept kept, TakeSome(txn, scope, found->mark));
  const uint64_t before = NewestMark(all.begin(), found);
  for (const Kept& each : kept.items) {
    const ByteView user_key = ByteView(each.key).substr(kKeptPrefixBytes);
    const Bytes data_key = StoreKey(scope, KeyKind::kData, user_key);
    const bool is_still_needed = before != 0 && IsSeenAt(before, data_key, each.raw);
    if (is_still_needed) txn.PutCopy(KeptKey(scope, before, user_key), each.raw, each.key);
    txn.Delete(each.key);
    if (is_still_needed) continue;
    const auto stored = DecodeStored(data_key, each.raw);
    if (!stored) damage_ = stored.error();  // see DropChunksOf
    if (!stored || !stored->chunked) continue;
    ASSIGN_OR_RETURN(const auto in_history,
                     txn.Get(OldVersionKey(scope, stored->version, user_key)));
    if (!in_history) DropChunksOf(txn, scope, data_key, each.raw);
  }
  if (kept.all) {
    txn.Delete(CheckpointKey(scope, end.id));
  } else {
    found->ending = true;
    PutCheckpoint(txn, scope, *found);
  }
  KnownOf(scope).newest_mark.reset();
  return TransactReply{kept.all, version, 0, {}};
}

}  // namespace metaring::state
