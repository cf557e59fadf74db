// SPDX-License-Identifier: Apache-2.0
#include "kvnode/store/value_format.h"

#include <fmt/format.h>

#include <charconv>
#include <iterator>

#include "kvnode/store/format.h"
#include "kvnode/store/store.h"

namespace metaring::store {
namespace {

constexpr ByteView kReferenceMagic = "\xff\xffvalref";
// Keeps sums of offsets and lengths within off_t.
constexpr uint64_t kValueOffsetMax = uint64_t{1} << 62;

// The bytes before a valid checksum.
std::optional<ByteView> WithoutChecksum(ByteView raw, uint64_t seed) {
  if (raw.size() < sizeof(uint64_t)) return std::nullopt;
  const ByteView summed = raw.substr(0, raw.size() - sizeof(uint64_t));
  if (LoadLittleU64(raw.data() + summed.size()) != Xxh3(summed, seed)) return std::nullopt;
  return summed;
}

}  // namespace

Bytes EncodeReference(const ValueReference& reference) {
  Bytes raw(kReferenceMagic);
  AppendVarint(raw, reference.file);
  AppendVarint(raw, reference.offset);
  AppendVarint(raw, reference.length);
  AppendLengthPrefixed(raw, reference.head);
  AppendLengthPrefixed(raw, reference.tail);
  AppendLittleU64(raw, Xxh3(raw, 0));
  return raw;
}

std::optional<ValueReference> ParseReference(ByteView raw) {
  if (!raw.starts_with(kReferenceMagic)) return std::nullopt;
  const std::optional<ByteView> summed = WithoutChecksum(raw, 0);
  if (!summed) return std::nullopt;
  Reader reader(*summed);
  reader.Take(kReferenceMagic.size());
  ValueReference reference;
  reference.file = reader.Varint();
  reference.offset = reader.Varint();
  reference.length = reader.Varint();
  reference.head = reader.LengthPrefixed();
  reference.tail = reader.LengthPrefixed();
  const bool is_sound = reference.offset <= kValueOffsetMax && reference.length <= kValueBytesMax &&
                        (reference.file == 0) == (reference.length == 0);
  if (!reader.Done() || !is_sound) return std::nullopt;
  return reference;
}

bool IsUnused(const Extents& extents, uint64_t offset, uint64_t length) {
  const auto behind = extents.lower_bound(offset + length);
  if (behind == extents.begin()) return true;
  const auto before = std::prev(behind);
  return before->first + before->second.length <= offset;
}

bool AddReference(Extents& extents, uint64_t offset, uint64_t length) {
  if (const auto same = extents.find(offset);
      same != extents.end() && same->second.length == length) {
    ++same->second.references;
    return true;
  }
  return IsUnused(extents, offset, length) && extents.emplace(offset, Extent{length}).second;
}

uint64_t BytesOf(const Extents& extents) {
  uint64_t bytes = 0;
  for (const auto& [offset, extent] : extents) bytes += extent.length;
  return bytes;
}

Bytes ExtentsKey(uint64_t file) {
  Bytes key(kMetaKey);
  AppendBigU64(key, file);
  return key;
}

std::optional<uint64_t> ParseExtentsKey(ByteView key) {
  if (key.size() != kMetaKey.size() + sizeof(uint64_t) || !key.starts_with(kMetaKey)) {
    return std::nullopt;
  }
  return LoadBigU64(key.data() + kMetaKey.size());
}

Bytes EncodeExtents(uint64_t file, const Extents& extents) {
  Bytes raw;
  uint64_t end = 0;
  for (const auto& [offset, extent] : extents) {
    AppendVarint(raw, offset - end);
    AppendVarint(raw, extent.length);
    AppendVarint(raw, extent.references);
    end = offset + extent.length;
  }
  AppendLittleU64(raw, Xxh3(raw, file));
  return raw;
}

std::optional<Extents> ParseExtents(uint64_t file, ByteView raw) {
  const std::optional<ByteView> summed = WithoutChecksum(raw, file);
  if (!summed) return std::nullopt;
  Extents extents;
  uint64_t end = 0;
  for (Reader reader(*summed); !reader.Done();) {
    const uint64_t gap = reader.Varint();
    const uint64_t length = reader.Varint();
    const uint64_t references = reader.Varint();
    if (!reader.ok() || references == 0 || gap > kValueOffsetMax || end + gap > kValueOffsetMax ||
        length == 0 || length > kValueBytesMax) {
      return std::nullopt;
    }
    extents.emplace_hint(extents.end(), end + gap, Extent{length, references});
    end += gap + length;
  }
  return extents;
}

std::string ValueFileName(uint64_t file) {
  return fmt::format("{:016x}", file);
}

std::optional<uint64_t> ParseValueFileName(ByteView name) {
  uint64_t file = 0;
  std::from_chars(name.data(), name.data() + name.size(), file, 16);
  if (file == 0 || ValueFileName(file) != name) return std::nullopt;
  return file;
}

}  // namespace metaring::store
