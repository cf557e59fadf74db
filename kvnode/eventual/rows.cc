// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/rows.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace metaring::eventual {
namespace {

constexpr size_t kRowBytesMax = 8 << 20;
constexpr uint64_t kReservedRowsMax = 4;
constexpr ByteView kDamageMark = "eventual record";

tl::unexpected<Error> DamagedRecord(ByteView key) {
  return Fail(Error{ErrorCode::kCorrupt,
                    fmt::format("the record of key \"{}\" has a wrong checksum", Escaped(key)),
                    Bytes(kDamageMark)});
}

}  // namespace

Bytes KeyspacePrefix(KeyspaceId keyspace) {
  Bytes prefix = "k";
  AppendBigU32(prefix, keyspace.value());
  return prefix;
}

Bytes RowKey(Scope scope, RowKind kind, ByteView rest) {
  Bytes key = KeyspacePrefix(scope.keyspace);
  key.push_back(static_cast<char>(kind));
  AppendBigU16(key, scope.slot.value());
  key.append(rest);
  return key;
}

Bytes ContinuationKey(Scope scope, ByteView key, uint32_t index) {
  Bytes row = RowKey(scope, RowKind::kContinuation);
  AppendBigU32(row, index);
  row.append(key);
  return row;
}

Bytes TombstoneKey(Scope scope, ByteView key, quorum::Stamp stamp) {
  Bytes row = RowKey(scope, RowKind::kTombstone);
  AppendBigU64(row, stamp);
  row.append(key);
  return row;
}

EncodedRecord EncodeRows(ByteView key, const quorum::Record& record) {
  Bytes whole;
  quorum::AppendRecord(whole, record);
  EncodedRecord encoded{.digest = Xxh3(whole, Xxh3(key))};
  for (size_t at = kRowBytesMax; at < whole.size(); at += kRowBytesMax) {
    encoded.continuations.push_back(whole.substr(at, kRowBytesMax));
  }
  AppendLittleU64(encoded.row, encoded.digest);
  AppendVarint(encoded.row, encoded.continuations.size());
  encoded.row.append(whole, 0, kRowBytesMax);
  return encoded;
}

uint64_t DigestIn(ByteView row) {
  return Reader(row).LittleU64();
}

Result<StoredRecord> DecodeRows(const store::View& view, Scope scope, ByteView key, ByteView row) {
  Reader header(row);
  StoredRecord stored;
  stored.digest = header.LittleU64();
  const uint64_t continuations = header.Varint();
  if (!header.ok()) return DamagedRecord(key);
  ByteView whole = header.rest();
  Bytes joined;
  // The count is not verified yet, so it must not decide the size of an allocation alone.
  if (continuations > 0)
    joined.reserve((std::min(continuations, kReservedRowsMax) + 1) * kRowBytesMax);
  for (; stored.continuations < continuations; ++stored.continuations) {
    ASSIGN_OR_RETURN(const auto more, view.Get(ContinuationKey(scope, key, stored.continuations)));
    if (!more) return DamagedRecord(key);
    if (joined.empty()) joined = whole;
    whole = joined.append(*more);
  }
  if (Xxh3(whole, Xxh3(key)) != stored.digest) return DamagedRecord(key);
  Reader reader(whole);
  std::optional<quorum::Record> record = quorum::ParseRecord(reader);
  if (!record || !reader.Done()) return DamagedRecord(key);
  stored.record = std::move(*record);
  return stored;
}

Result<StoredRecord> LoadRecord(const store::View& view, Scope scope, ByteView key) {
  ASSIGN_OR_RETURN(const auto row, view.Get(RowKey(scope, RowKind::kRecord, key)));
  if (!row) return StoredRecord();
  return DecodeRows(view, scope, key, *row);
}

bool IsDamagedRecord(const Error& error) {
  return error.code == ErrorCode::kCorrupt && error.ask == kDamageMark;
}

}  // namespace metaring::eventual
