// SPDX-License-Identifier: Apache-2.0
//
// The change list of a scope: its recent commits, which watches read. It is off until a logged
// command starts it, so a keyspace that nobody watches pays nothing. Used from cluster version 2
// on.
//
// Commits are numbered 1, 2, 3, ... without holes, and the list holds those in (dropped, last].
// Stopping the list skips a number, so no reader can pass the writes that were not listed.
//
// From cluster version 3 on, each position has a hash, which is chained through the commits
// and starts from a random seed. If a slot is rewound and reaches the same position by other
// writes, the hash differs. The header holds the hash of `last`, and each commit holds the hash of
// the position before it. A position from before version 3 has hash 0.
//
//   kind 'w' : no rest; the sealed value is dropped last bytes bytes_max, each a varint, and [hash]
//   kind 'y' : rest = position(u64 BE); the sealed value is a commit
//   commit   = version(varint) is_part(u8) [part] count(varint) change* [hash]
//   hash     = u32 LE
//   part     = id home(u16 BE) count(varint) slot(u16 BE)*
//   change   = kind(u8) key(length-prefixed) version(varint) value previous_version(varint) value
//   value    = 0(u8) if it is not listed; else 1 + codec(u8), then its bytes, length-prefixed
//
// Example: "a" becomes "hi" at version 7, and did not exist before:
//   07 | 00 | 01 | 01 01 61 07 | 01 02 68 69 | 00 | 00
#ifndef METARING_KVNODE_STATE_CHANGE_LIST_H_
#define METARING_KVNODE_STATE_CHANGE_LIST_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/state/change.h"
#include "kvnode/state/layout.h"
#include "kvnode/state/txn.h"
#include "kvnode/store/store.h"

namespace metaring::state {

inline constexpr size_t kListedValueBytesMax = 8 << 10;
inline constexpr size_t kListedPreviousBytesMax = 4 << 20;  // of all previous values of a commit
inline constexpr uint64_t kCommitsDroppedMax = 1024;        // by one command

using ChainHash = uint32_t;

struct ChangeList {
  uint64_t dropped = 0;
  uint64_t last = 0;
  uint64_t bytes = 0;      // of the commits' keys and values in the store
  uint64_t bytes_max = 0;  // the oldest commits go beyond it, but never the newest; 0: it is off
  std::optional<ChainHash> hash = std::nullopt;  // of `last`; absent: commits get no hashes

  bool IsOn() const { return bytes_max != 0; }
};

// A command. Applied::succeeded is false if it has more to drop and must be repeated.
struct EditChangeList {
  enum class Action : uint8_t {
    kStart = 1,  // `number` is the new bytes_max; a list that is on keeps its commits
    kTrim = 2,   // drops the commits up to position `number`
    kStop = 3,   // drops all commits and turns the list off
  };
  Action action = Action::kStart;
  uint64_t number = 0;
  // With kStart, from cluster version 3 on: commits get hashes. A list that is off starts from it.
  std::optional<ChainHash> seed = std::nullopt;
};

struct ListedValue {
  Codec codec = Codec::kNone;
  ByteView bytes = {};
};

struct ListedChange {
  ChangeKind kind = ChangeKind::kPut;
  ByteView key = {};
  uint64_t version = 0;  // that of the commit, except in a restore
  std::optional<ListedValue> value = std::nullopt;
  uint64_t previous_version = 0;  // 0: the key did not exist
  std::optional<ListedValue> previous_value = std::nullopt;
};

// Marks a commit as one slot's part of a committed cross-slot transaction. Every participant has
// such a commit, even if it only compared. The home slot applies its part first.
struct TxnPart {
  TxnId id = {};
  SlotId home = {};
  std::vector<SlotId> others = {};  // in the home slot's part only: all other participants
};

struct ListedCommit {
  uint64_t version = 0;
  std::optional<TxnPart> part = std::nullopt;
  std::vector<ListedChange> changes = {};
  std::optional<ChainHash> previous_hash = std::nullopt;
};

// A scope that was never watched has an empty list that is off. kCorrupt, with its DamagedKey.
Result<ChangeList> ReadChangeList(const store::View& view, Scope scope);
void PutChangeList(store::Txn& txn, Scope scope, const ChangeList& list);

Bytes ListedCommitKey(Scope scope, uint64_t position);
Bytes EncodeListedCommit(const ListedCommit& commit);
// The result points into `raw`. kCorrupt.
Result<ListedCommit> DecodeListedCommit(ByteView raw);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_CHANGE_LIST_H_
