// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/staging.h"

#include <fmt/format.h>

#include <set>
#include <utility>

#include "kvnode/state/machine.h"
#include "kvnode/state/read.h"

namespace metaring::state {

Status Validate(const StageRequest& request) {
  RETURN_IF_ERROR(ValidateKey(request.key));
  if (const size_t items = request.values.size() + request.dropped.size(); items > kStageItemsMax) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("values and dropped have {} elements; the limit is {}", items, kStageItemsMax));
  }
  size_t bytes = 0;
  for (const Encoded& each : request.values) {
    RETURN_IF_ERROR(ValidateEncoded(each.codec, each.value));
    if (each.value.empty()) return Fail(ErrorCode::kInvalidArgument, "a staged value is empty");
    bytes += each.value.size();
  }
  if (bytes <= kStageBytesMax) return {};
  return Fail(ErrorCode::kInvalidArgument,
              fmt::format("values has {} bytes; the limit is {}", bytes, kStageBytesMax));
}

Status ValidateStagedOps(const std::vector<Op>& ops) {
  std::set<uint64_t> ids;
  for (const Op& op : ops) {
    if (op.staged == 0) continue;
    if (op.kind != Op::Kind::kPut || !op.value.empty() || op.ttl_ms != 0) {
      return Fail(ErrorCode::kInvalidArgument, "a staged put takes neither a value nor a TTL");
    }
    if (!ids.insert(op.staged).second) {
      return Fail(ErrorCode::kInvalidArgument, "a staged value can be put only once");
    }
  }
  return {};
}

Bytes StagedKey(Scope scope, uint64_t id) {
  Bytes key = StoreKey(scope, KeyKind::kStaged, "");
  AppendBigU64(key, id);
  return key;
}

Result<StagedValue> ReadStaged(const store::View& view, Scope scope, uint64_t id) {
  const Bytes key = StagedKey(scope, id);
  ASSIGN_OR_RETURN(const auto raw, view.Get(key));
  if (!raw) {
    return Fail(
        ErrorCode::kConflict,
        "a staged value has expired, was already used or is in another slot; stage it again");
  }
  ASSIGN_OR_RETURN(const ByteView row, Unseal(key, *raw));
  Reader reader(row);
  const auto codec = static_cast<Codec>(reader.U8());
  const uint32_t bytes = reader.LittleU32();
  if (!reader.Done()) return Damaged(key, "is not a valid staged value");
  return StagedValue{codec, {.upload = id, .chunks = 1, .bytes = bytes}};
}

Result<std::vector<uint64_t>> ListStaged(const store::View& view, Scope scope) {
  std::vector<uint64_t> ids;
  const auto cursor = view.NewCursor();
  cursor->SeekPrefix(StoreKey(scope, KeyKind::kStaged, ""));
  for (; cursor->Valid() && ids.size() < kStageItemsMax; cursor->Next()) {
    ids.push_back(Reader(cursor->key().substr(kScopePrefixBytes)).BigU64());
  }
  RETURN_IF_ERROR(cursor->status());
  return ids;
}

Result<Applied> Machine::Apply(store::Txn& txn, Scope scope, int64_t /*log_time_nanos*/,
                               uint64_t index, const StageValues& stage) {
  for (size_t i = 0; i < stage.values.size(); ++i) {
    ASSIGN_OR_RETURN(const bool is_taken, txn.Contains(ChunkKey(scope, stage.first + i, 0)));
    if (is_taken)
      return Fail(ErrorCode::kConflict, "the id of a staged value is in use; try again");
  }
  std::vector<uint64_t> unused;
  for (const uint64_t id : stage.dropped) {
    ASSIGN_OR_RETURN(const bool is_unused, txn.Contains(StagedKey(scope, id)));
    if (is_unused) unused.push_back(id);
  }
  for (const uint64_t id : unused) {
    txn.Delete(StagedKey(scope, id));
    txn.Delete(ChunkKey(scope, id, 0));
  }
  KnownOf(scope).chunks = true;
  uint64_t id = stage.first;
  for (const Encoded& each : stage.values) {
    const Bytes chunk_key = ChunkKey(scope, id, 0);
    txn.Put(chunk_key, EncodeStored(chunk_key, index, Codec::kNone, each.value));
    Bytes row;
    AppendU8(row, static_cast<uint8_t>(each.codec));
    AppendLittleU32(row, static_cast<uint32_t>(each.value.size()));
    PutSealed(txn, StagedKey(scope, id++), std::move(row));
  }
  return TransactReply{true, index, 0, {}};
}

}  // namespace metaring::state
