// SPDX-License-Identifier: Apache-2.0
//
// History: the recent terms of a group's applied entries. It outlives the log and travels with
// snapshots and some messages, so a replica can tell whether the sender continues its own state or
// lacks entries that are committed here (integrity/divergence.h).
//
// A term without an id (raft/term.h) can have two leaders after a node was rolled back. Each term
// therefore also has a fingerprint, the hash of its first command. Replicas start a history at
// cluster version 2, each at the entry that it has reached.
//
//   key     = 0xff 0xff 'h' group(u32 BE)
//   history = checksum(u64 LE) format(u8 = 1) run*     checksum = xxh3(the rest, seed = group)
//   run     = first index(varint) term(varint) fingerprint(varint), in ascending order
//   lineage = last index(varint) last term(varint) [history]
#ifndef METARING_KVNODE_STRONG_GROUP_HISTORY_H_
#define METARING_KVNODE_STRONG_GROUP_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/raft/ids.h"
#include "kvnode/store/store.h"

namespace metaring::strong {

inline constexpr size_t kHistoryRunsMax = 256;

struct HistoryRun {
  static constexpr uint64_t kNoCommand = 0;
  static constexpr uint64_t kUnknown = 1;  // the history was started within this term

  raft::LogIndex first;
  raft::Term term;
  uint64_t fingerprint = kNoCommand;
  friend bool operator==(const HistoryRun&, const HistoryRun&) = default;
};
using History = std::vector<HistoryRun>;

struct EntryId {
  raft::LogIndex index;
  raft::Term term;
};

// A replica's history and the last entry that it has applied.
struct Lineage {
  History history;
  EntryId last;
};

Bytes HistoryKey(GroupId group);
Bytes EncodeHistory(GroupId group, const History& history);
// Empty if the bytes are damaged. A history only adds evidence, so the replica starts a new one.
History DecodeHistory(GroupId group, ByteView raw);
Result<History> ReadHistory(const store::View& view, GroupId group);
// `stored` is the value of HistoryKey, or empty.
Bytes EncodeLineage(EntryId last, ByteView stored);
std::optional<Lineage> DecodeLineage(GroupId group, ByteView raw);

struct AppliedEntry {
  EntryId id;
  raft::Term previous_term;
  std::optional<ByteView> command;  // absent for other kinds of entries
};

// Records an entry in the transaction that applies it. A group without a history gets one only if
// `may_start`. Only the first entry and the first command of a term change anything.
Status ExtendHistory(store::Txn& txn, GroupId group, const AppliedEntry& entry, bool may_start);

// The first index at which the two histories are known to differ. Each ends with the entry given.
std::optional<raft::LogIndex> FindFork(const History& ours, EntryId our_last, const History& theirs,
                                       EntryId their_last);

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_HISTORY_H_
