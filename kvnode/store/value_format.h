// SPDX-License-Identifier: Apache-2.0
//
// The rows of data.mdb that refer to value files, from version 2 of format.h on.
//
//   reference := magic file offset length head tail checksum    stored in place of a large value
//     magic      ff ff 76 61 6c 72 65 66
//     file       varint: the number of a value file; 0 for a value that only looks like a reference
//     offset     varint
//     length     varint
//     head, tail a varint length and bytes. The value is head, the bytes in the file, and tail.
//     checksum   xxh3 of all bytes before it, u64 little-endian
//
//   00 file(u64 big-endian) -> (gap length count)* checksum     the extents in use of a value file
//     gap        varint: unused bytes since the previous extent
//     length     varint, above 0
//     count      varint, above 0: of the references to it
//     checksum   xxh3 of all bytes before it with the file's number as seed, u64 little-endian
//
// A value file is named "values/%016x" by its number.
#ifndef METARING_KVNODE_STORE_VALUE_FORMAT_H_
#define METARING_KVNODE_STORE_VALUE_FORMAT_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "kvnode/base/bytes.h"

namespace metaring::store {

inline constexpr char kValueDirectory[] = "values";

struct ValueReference {
  uint64_t file = 0;
  uint64_t offset = 0;
  uint64_t length = 0;
  ByteView head = {};
  ByteView tail = {};
};

Bytes EncodeReference(const ValueReference& reference);
// Nothing for an ordinary value, and for a damaged reference. The result points into `raw`.
std::optional<ValueReference> ParseReference(ByteView raw);

struct Extent {
  uint64_t length = 0;
  uint64_t references = 1;
  friend bool operator==(const Extent&, const Extent&) = default;
};
// By offset. No two overlap.
using Extents = std::map<uint64_t, Extent>;

// Whether no extent overlaps the range.
bool IsUnused(const Extents& extents, uint64_t offset, uint64_t length);
// Counts one more reference. False, without a change, if the range overlaps a different extent.
bool AddReference(Extents& extents, uint64_t offset, uint64_t length);
uint64_t BytesOf(const Extents& extents);

Bytes ExtentsKey(uint64_t file);
// The file's number; nothing for any other key of data.mdb.
std::optional<uint64_t> ParseExtentsKey(ByteView key);
Bytes EncodeExtents(uint64_t file, const Extents& extents);
// Nothing if the row is damaged.
std::optional<Extents> ParseExtents(uint64_t file, ByteView raw);

std::string ValueFileName(uint64_t file);
std::optional<uint64_t> ParseValueFileName(ByteView name);

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_VALUE_FORMAT_H_
