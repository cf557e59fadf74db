// SPDX-License-Identifier: Apache-2.0
//
// Layout: how the state machine spells keys and values in the store.
//
//   store key    = slot(u16 big-endian) keyspace(u32 big-endian) kind(u8) rest
//   kind 'd'     : rest = the user's key; the value is a stored record
//   kind 'c'     : rest = upload(u64 BE) index(u32 BE); the value is one chunk of a large value, as
//                  a stored record
//   kind 'u'     : rest = upload(u64 BE); the value is the log time (i64 LE) of a staged upload's
//                  begin
//   kind 'a'     : staged values (staging.h)
//   kind 'r'     : rest = client(u64 BE); the value is the client's outcomes (outcomes.h)
//   kind 'e'     : no rest; the value is the log time (i64 LE) of the scope (log_time.h)
//   kinds 'f', 'l', 'm', 'o', 'p', 't': transactions over several slots (txn.h)
//   kinds 'i', 'k', 's', 'z': checkpoints (checkpoint.h, kept_index.h)
//   kind 'q'     : the list of snapshots (snapshot_list.h)
//   kind 'n'     : lease sessions (lease_session.h)
//   kinds 'w', 'y': the change list that watches read (change_list.h)
//   kinds 'g', 'h', 'v', 'x': history and deadlines (history_rows.h)
//
//   stored record = flags(u8) version(varint) [deadline(varint)] checksum(u64 LE) payload
//   flags         = codec(bits 0-3) chunked(bit 4) has a deadline(bit 5; cluster version 2)
//   deadline      = when the key expires, in ms since 1970; without it, 0 in the checksum
//   checksum      = xxh3(payload, seed = xxh3(store key) ^ version ^ flags << 56 ^ deadline << 8)
//   payload       = the value in its codec; or, if chunked: upload(u64 LE) chunks(u32 LE) bytes(u32
//   LE)
//
// The key is part of the checksum, so a record that stands under another's key is noticed. Example,
// the key "a" = "hi" of keyspace 1, slot 0, version 7:
//   key   00 00 | 00 00 00 01 | 64 | 61
//   value 00 | 07 | <8 bytes of checksum> | 68 69
//
// What the machine keeps for itself (outcomes, transactions, kind 's') is sealed:
//   sealed value  = value checksum(u64 LE) 5e a1 ed c5
//   checksum      = xxh3(value, seed = xxh3(store key))
// One that ends in neither was written before there were seals, and is taken as it is.
#ifndef METARING_KVNODE_STATE_LAYOUT_H_
#define METARING_KVNODE_STATE_LAYOUT_H_

#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/state/command.h"
#include "kvnode/store/store.h"

namespace metaring::state {

// Where a command acts: one slot of one keyspace.
struct Scope {
  SlotId slot;
  KeyspaceId keyspace;
};

enum class KeyKind : char {
  kData = 'd',
  kChunk = 'c',
  kUpload = 'u',
  kStaged = 'a',
  kOutcomes = 'r',
  kLogTime = 'e',
  kTxnFloor = 'f',
  kKeyLock = 'l',
  kRangeLock = 'm',  // behind kKeyLock, so that one look finds out whether there are any
  kPrepared = 'p',
  kOwed = 'o',
  kTxnMark = 't',
  kKept = 'k',
  kKeptIndex = 'i',
  kCheckpoint = 's',
  kPinned = 'z',
  kSnapshotList = 'q',
  kLeaseSession = 'n',
  kChangeList = 'w',
  kListedCommit = 'y',
  kRetention = 'g',
  kHistory = 'h',
  kOldVersion = 'v',
  kTimer = 'x',
};

inline constexpr size_t kScopePrefixBytes = 7;

Bytes StoreKey(Scope scope, KeyKind kind, ByteView rest);
Bytes ChunkKey(Scope scope, uint64_t upload, uint32_t index);
Bytes UploadKey(Scope scope, uint64_t upload);
Bytes OutcomesKey(Scope scope, uint64_t client);

// The payload of a chunked record: where its value lies.
struct ChunkedHead {
  uint64_t upload = 0;
  uint32_t chunks = 0;
  uint32_t bytes = 0;  // of all chunks together
};

// A stored record, taken apart; `payload` points into the raw value.
struct StoredRecord {
  uint64_t version = 0;
  Codec codec = Codec::kNone;
  bool chunked = false;
  ByteView payload;
  int64_t expires_at_ms = 0;
};

Bytes EncodeStored(ByteView store_key, uint64_t version, Codec codec, ByteView payload,
                   int64_t expires_at_ms = 0);
Bytes EncodeStoredHead(ByteView store_key, uint64_t version, Codec codec, const ChunkedHead& head,
                       int64_t expires_at_ms = 0);
// Without verifying the record. False: it surely has no deadline, or is damaged.
bool MayExpire(ByteView raw);

// kCorrupt, with its DamagedKey, when the checksum or the structure is wrong.
Result<StoredRecord> DecodeStored(ByteView store_key, ByteView raw);
Result<ChunkedHead> DecodeHead(ByteView store_key, const StoredRecord& stored);

// The store's key of the record whose damage is the error; empty: something else is wrong. Another
// replica may have the record whole.
ByteView DamagedKey(const Error& error);
// Such an error; `what` is said of the record.
tl::unexpected<Error> Damaged(ByteView store_key, const char* what);

void PutSealed(store::Txn& txn, ByteView store_key, Bytes value);
// The value, in `raw`. kCorrupt, with its DamagedKey.
Result<ByteView> Unseal(ByteView store_key, ByteView raw);
// The same, and what `decode` makes of it.
template <typename T>
Result<T> Unseal(ByteView store_key, ByteView raw, Result<T> (*decode)(ByteView)) {
  ASSIGN_OR_RETURN(const ByteView value, Unseal(store_key, raw));
  Result<T> decoded = decode(value);
  if (!decoded) return Damaged(store_key, "cannot be decoded");
  return decoded;
}

// Whether a pair of any kind is whole, as far as it has a checksum. kCorrupt, with its DamagedKey.
Status Verify(ByteView store_key, ByteView raw);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_LAYOUT_H_
