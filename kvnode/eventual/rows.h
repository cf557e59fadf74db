// SPDX-License-Identifier: Apache-2.0
//
// The rows of the store that holds a node's eventual keyspaces. Ids in keys are big-endian.
//
//   'm'                                    format(varint) era(varint) refill_below(varint)
//   'x'                                    empty; data was lost, and 'm' does not say so yet
//   'c' node(8)                            the highest time told to it(varint); cluster version 3
//   'h' node(8) keyspace(4) slot(2) key    empty; a hint
//   'n' node(8) keyspace(4)                hints(varint) bytes(varint)
//   'w'                                    this node's starts, then their xxh3(u64 LE)
//   'w' node(8)                            its heard mark, likewise; log/mark.h defines both, and
//                                          they need cluster version 3
//   'k' keyspace(4) kind slot(2) rest
//     kind 's'                             era actor generation purged filled, each a varint
//     kind 'l', rest = leaf(1)             digest records tombstones, each a varint
//     kind 'd', rest = key                 digest(u64 LE) continuations(varint) record
//                                          or nine zero bytes, in place of a damaged record
//     kind 'c', rest = index(4) key        a continuation of a record that exceeds one row
//     kind 't', rest = stamp(8) key        empty; the key's record is a tombstone
//
// quorum/record.h defines record. Its digest is xxh3(record, seed = xxh3(key)), which serves as its
// checksum and as its part of the digest tree. Example: the record of "a" in slot 3 of keyspace 1
// has the key 6b | 00 00 00 01 | 64 | 00 03 | 61.
#ifndef METARING_KVNODE_EVENTUAL_ROWS_H_
#define METARING_KVNODE_EVENTUAL_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "kvnode/eventual/layout.h"
#include "kvnode/quorum/record.h"
#include "kvnode/store/store.h"

namespace metaring::eventual {

inline constexpr uint64_t kStoreFormat = 1;
inline constexpr ByteView kMetaRow = "m";
inline constexpr ByteView kLossRow = "x";
// Reads as a damaged record, in every release. Its digest of 0 is not part of the tree.
inline constexpr ByteView kDamagedRow{"\0\0\0\0\0\0\0\0\0", 9};
inline constexpr size_t kRowPrefixBytes = 8;  // of a 'k' row, up to its rest

enum class RowKind : char {
  kState = 's',
  kLeaf = 'l',
  kRecord = 'd',
  kContinuation = 'c',
  kTombstone = 't',
};

Bytes KeyspacePrefix(KeyspaceId keyspace);
Bytes RowKey(Scope scope, RowKind kind, ByteView rest = {});
Bytes ContinuationKey(Scope scope, ByteView key, uint32_t index);
Bytes TombstoneKey(Scope scope, ByteView key, quorum::Stamp stamp);

struct StoredRecord {
  quorum::Record record{};
  uint64_t digest = 0;  // 0 if the record is absent
  uint32_t continuations = 0;
  bool was_damaged = false;  // the record is absent here, and its row is kDamagedRow
};

struct EncodedRecord {
  uint64_t digest = 0;
  Bytes row{};
  std::vector<Bytes> continuations{};
};

EncodedRecord EncodeRows(ByteView key, const quorum::Record& record);
// The digest in a 'd' row, unverified.
uint64_t DigestIn(ByteView row);
// The errors are those of the store, and one for which IsDamagedRecord holds.
Result<StoredRecord> DecodeRows(const store::View& view, Scope scope, ByteView key, ByteView row);
Result<StoredRecord> LoadRecord(const store::View& view, Scope scope, ByteView key);
bool IsDamagedRecord(const Error& error);

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_ROWS_H_
