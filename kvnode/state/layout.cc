// SPDX-License-Identifier: Apache-2.0
#include "kvnode/state/layout.h"

#include <fmt/format.h>

#include <utility>

#include "kvnode/base/copy_bytes.h"

namespace metaring::state {
namespace {

constexpr ByteView kSealEnd = "\x5e\xa1\xed\xc5";
constexpr size_t kSealBytes = sizeof(uint64_t) + kSealEnd.size();
constexpr uint8_t kCodecMask = 0x0f;
constexpr uint8_t kChunkedFlag = 0x10;
constexpr uint8_t kDeadlineFlag = 0x20;

uint64_t Checksum(ByteView store_key, uint8_t flags, uint64_t version, ByteView payload,
                  int64_t expires_at_ms) {
  return Xxh3(payload, Xxh3(store_key) ^ version ^ uint64_t{flags} << 56 ^
                           static_cast<uint64_t>(expires_at_ms) << 8);
}

Bytes Encode(ByteView store_key, uint8_t flags, uint64_t version, ByteView payload,
             int64_t expires_at_ms) {
  if (expires_at_ms != 0) flags |= kDeadlineFlag;
  Bytes raw;
  raw.reserve(payload.size() + 29);
  AppendU8(raw, flags);
  AppendVarint(raw, version);
  if (expires_at_ms != 0) AppendVarint(raw, static_cast<uint64_t>(expires_at_ms));
  AppendLittleU64(raw, Checksum(store_key, flags, version, payload, expires_at_ms));
  AppendBehindHeader(raw, payload);
  return raw;
}

Bytes WithScope(Scope scope, KeyKind kind, size_t rest_bytes) {
  Bytes key;
  key.reserve(kScopePrefixBytes + rest_bytes);
  AppendBigU16(key, scope.slot.value());
  AppendBigU32(key, scope.keyspace.value());
  key.push_back(static_cast<char>(kind));
  return key;
}

}  // namespace

Bytes StoreKey(Scope scope, KeyKind kind, ByteView rest) {
  Bytes key = WithScope(scope, kind, rest.size());
  key.append(rest);
  return key;
}

Bytes ChunkKey(Scope scope, uint64_t upload, uint32_t index) {
  Bytes key = WithScope(scope, KeyKind::kChunk, 12);
  AppendBigU64(key, upload);
  AppendBigU32(key, index);
  return key;
}

Bytes UploadKey(Scope scope, uint64_t upload) {
  Bytes key = WithScope(scope, KeyKind::kUpload, 8);
  AppendBigU64(key, upload);
  return key;
}

Bytes OutcomesKey(Scope scope, uint64_t client) {
  Bytes key = WithScope(scope, KeyKind::kOutcomes, 8);
  AppendBigU64(key, client);
  return key;
}

tl::unexpected<Error> Damaged(ByteView store_key, const char* what) {
  Error error{ErrorCode::kCorrupt,
              fmt::format("the record of key \"{}\" {}", Escaped(store_key), what)};
  error.ask = store_key;
  return Fail(std::move(error));
}

ByteView DamagedKey(const Error& error) {
  return error.code == ErrorCode::kCorrupt ? ByteView(error.ask) : ByteView();
}

Bytes EncodeStored(ByteView store_key, uint64_t version, Codec codec, ByteView payload,
                   int64_t expires_at_ms) {
  return Encode(store_key, static_cast<uint8_t>(codec), version, payload, expires_at_ms);
}

Bytes EncodeStoredHead(ByteView store_key, uint64_t version, Codec codec, const ChunkedHead& head,
                       int64_t expires_at_ms) {
  Bytes payload;
  AppendLittleU64(payload, head.upload);
  AppendLittleU32(payload, head.chunks);
  AppendLittleU32(payload, head.bytes);
  return Encode(store_key, static_cast<uint8_t>(codec) | kChunkedFlag, version, payload,
                expires_at_ms);
}

bool MayExpire(ByteView raw) {
  return !raw.empty() && (static_cast<uint8_t>(raw.front()) & kDeadlineFlag) != 0;
}

Result<StoredRecord> DecodeStored(ByteView store_key, ByteView raw) {
  Reader reader(raw);
  const uint8_t flags = reader.U8();
  StoredRecord stored;
  stored.version = reader.Varint();
  if ((flags & kDeadlineFlag) != 0) stored.expires_at_ms = static_cast<int64_t>(reader.Varint());
  const uint64_t checksum = reader.LittleU64();
  stored.payload = reader.rest();
  if (!reader.ok()) return Damaged(store_key, "is too short");
  if (checksum !=
      Checksum(store_key, flags, stored.version, stored.payload, stored.expires_at_ms)) {
    return Damaged(store_key, "has a wrong checksum");
  }
  stored.codec = static_cast<Codec>(flags & kCodecMask);
  stored.chunked = (flags & kChunkedFlag) != 0;
  return stored;
}

Result<ChunkedHead> DecodeHead(ByteView store_key, const StoredRecord& stored) {
  Reader reader(stored.payload);
  ChunkedHead head;
  head.upload = reader.LittleU64();
  head.chunks = reader.LittleU32();
  head.bytes = reader.LittleU32();
  if (!reader.Done() || head.bytes > kValueBytesMax || head.chunks > head.bytes) {
    return Damaged(store_key, "has a corrupt chunk header");
  }
  return head;
}

void PutSealed(store::Txn& txn, ByteView store_key, Bytes value) {
  AppendLittleU64(value, Xxh3(value, Xxh3(store_key)));
  txn.Put(store_key, value.append(kSealEnd));
}

Result<ByteView> Unseal(ByteView store_key, ByteView raw) {
  if (raw.size() < kSealBytes) return raw;
  const ByteView value = raw.substr(0, raw.size() - kSealBytes);
  if (Reader(raw.substr(value.size())).LittleU64() == Xxh3(value, Xxh3(store_key))) return value;
  if (raw.ends_with(kSealEnd)) return Damaged(store_key, "has a wrong checksum");
  return raw;
}

Status Verify(ByteView store_key, ByteView raw) {
  if (store_key.size() < kScopePrefixBytes) return {};
  const auto kind = static_cast<KeyKind>(store_key[kScopePrefixBytes - 1]);
  if (kind == KeyKind::kData || kind == KeyKind::kChunk) {
    RETURN_IF_ERROR(DecodeStored(store_key, raw));
  } else if (kind == KeyKind::kOldVersion || kind == KeyKind::kKept) {
    // Its checksum is that of the data record.
    Bytes data_key(store_key);
    data_key.replace(kScopePrefixBytes - 1, 1 + sizeof(uint64_t), 1,
                     static_cast<char>(KeyKind::kData));
    if (!DecodeStored(data_key, raw)) return Damaged(store_key, "has a wrong checksum");
  } else {
    RETURN_IF_ERROR(Unseal(store_key, raw));
  }
  return {};
}

}  // namespace metaring::state
