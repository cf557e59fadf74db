// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/index_format.h"

namespace metaring::store {
namespace {

constexpr int kIndexTagOffset = 2;
constexpr size_t kFingerprintBytes = sizeof(uint32_t);

Bytes Retagged(ByteView key, int offset) {
  Bytes retagged(key);
  retagged[0] = static_cast<char>(retagged[0] + offset);
  return retagged;
}

Bytes EncodeFingerprint(uint32_t fingerprint) {
  Bytes raw;
  AppendLittleU32(raw, fingerprint);
  return raw;
}

}  // namespace

uint32_t FingerprintOf(ByteView key, ByteView value) {
  return static_cast<uint32_t>(IsBranchKey(key) ? Xxh3(key, Xxh3(value)) : Xxh3(key));
}

bool Fingerprints::HasAt(size_t position, uint32_t fingerprint) const {
  return position < size() && LoadLittleU32(&raw_[position * kFingerprintBytes]) == fingerprint;
}

std::optional<size_t> Fingerprints::Find(uint32_t fingerprint, size_t from) const {
  const auto first_byte = static_cast<char>(fingerprint);
  for (size_t at = raw_.find(first_byte, from * kFingerprintBytes); at != Bytes::npos;
       at = raw_.find(first_byte, at + 1)) {
    if (HasAt(at / kFingerprintBytes, fingerprint)) return at / kFingerprintBytes;
  }
  return std::nullopt;
}

uint64_t Fingerprints::Sum() const {
  uint64_t sum = 0;
  for (size_t at = 0; at < raw_.size(); at += kFingerprintBytes) sum += LoadLittleU32(&raw_[at]);
  return sum;
}

void Fingerprints::Insert(size_t position, uint32_t fingerprint) {
  raw_.insert(position * kFingerprintBytes, EncodeFingerprint(fingerprint));
}

void Fingerprints::Erase(size_t position, size_t count) {
  raw_.erase(position * kFingerprintBytes, count * kFingerprintBytes);
}

Bytes IndexRowKey(ByteView end) {
  return Retagged(end, kIndexTagOffset);
}

Bytes EncodeIndexRow(const IndexRange& range) {
  Bytes raw;
  AppendU8(raw, range.is_listed ? 1 : 0);
  AppendLengthPrefixed(raw, range.begin);
  raw.append(range.entries.raw());
  AppendLittleU64(raw, Xxh3(raw, Xxh3(IndexRowKey(range.end))));
  return raw;
}

std::optional<IndexRange> ParseIndexRow(ByteView key, ByteView raw) {
  constexpr size_t kRowBytesMax = 2048;  // a damaged length can reach beyond the file
  if (key.empty() || raw.size() < sizeof(uint64_t) || raw.size() > kRowBytesMax)
    return std::nullopt;
  const ByteView summed = raw.substr(0, raw.size() - sizeof(uint64_t));
  if (LoadLittleU64(raw.data() + summed.size()) != Xxh3(summed, Xxh3(key))) return std::nullopt;
  Reader reader(summed);
  const bool is_listed = reader.U8() != 0;
  IndexRange range{Bytes(reader.LengthPrefixed()), Retagged(key, -kIndexTagOffset), is_listed};
  if (!reader.ok() || reader.rest().size() % kFingerprintBytes != 0) return std::nullopt;
  range.entries.Assign(reader.rest());
  return range;
}

}  // namespace metaring::store
