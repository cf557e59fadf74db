// SPDX-License-Identifier: Apache-2.0
//
// The rows of the key index, from version 3 of format.h on. The index divides the LMDB keys from 01
// up to 03 into ranges without gaps. Each range has one row, which lists the entries in it.
//
//   end -> listed begin fingerprint* checksum
//     end          the LMDB key at which the next range begins, with 2 added to its first byte
//     listed       01, or 00 for a last range whose entries have not been indexed yet
//     begin        a varint length and the lowest LMDB key of the range
//     fingerprint  u32 little-endian, one for each entry in key order: the low half of the xxh3 of
//                  its LMDB key. The seed is 0, or for a branch the xxh3 of its value.
//     checksum     xxh3 of all bytes before it, seeded with the xxh3 of `end`; u64 little-endian
//
// Example. The only row of a store with the keys "a" and "b":
//   05 -> 01 | 01 01 | fingerprint of 01 61 | fingerprint of 01 62 | checksum
#ifndef METARING_KVNODE_STORE_INDEX_FORMAT_H_
#define METARING_KVNODE_STORE_INDEX_FORMAT_H_

#include <cstdint>
#include <optional>

#include "kvnode/base/bytes.h"
#include "kvnode/store/format.h"

namespace metaring::store {

inline constexpr ByteView kIndexedBegin = "\x01";
inline constexpr ByteView kIndexedEnd = "\x03";
// Always in the last range, because no branch has such a high id.
inline constexpr ByteView kBehindAllEntries = "\x02\xff";

inline bool IsIndexedKey(ByteView key) {
  return key.starts_with(kRootTag) || key.starts_with(kBranchTag);
}

uint32_t FingerprintOf(ByteView key, ByteView value);

// One caller. A list of fingerprints in its stored form. Different keys may have equal ones.
class Fingerprints {
 public:
  size_t size() const { return raw_.size() / sizeof(uint32_t); }
  bool HasAt(size_t position, uint32_t fingerprint) const;
  // The first position from `from` on that has it.
  std::optional<size_t> Find(uint32_t fingerprint, size_t from = 0) const;
  uint64_t Sum() const;

  void Insert(size_t position, uint32_t fingerprint);
  void Erase(size_t position, size_t count = 1);
  void Prepend(const Fingerprints& others) { raw_.insert(0, others.raw_); }

  ByteView raw() const { return raw_; }
  void Assign(ByteView raw) { raw_ = raw; }

 private:
  Bytes raw_;
};

struct IndexRange {
  Bytes begin{};
  Bytes end{};  // excluded
  bool is_listed = true;
  Fingerprints entries{};

  bool Covers(ByteView key) const { return begin <= key && key < end; }
};

// The key of the row whose range ends at `end`.
Bytes IndexRowKey(ByteView end);
Bytes EncodeIndexRow(const IndexRange& range);
// Nothing if the row is damaged.
std::optional<IndexRange> ParseIndexRow(ByteView key, ByteView raw);

}  // namespace metaring::store

#endif  // METARING_KVNODE_STORE_INDEX_FORMAT_H_
