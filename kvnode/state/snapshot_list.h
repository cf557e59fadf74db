// SPDX-License-Identifier: Apache-2.0
//
// The names and the schedule of a keyspace's snapshots. The list is one row in the slot that
// placement `whole` would give the keyspace, so it has the keyspace's replicas and goes with it. It
// is replaced by compare-and-swap (EditSnapshots). Cluster version 3.
//
//   kind 'q' : no rest; the sealed value is a list
//   list     = revision closed_epoch every_ms keep due_ms failure entry*
//   entry    = id(u64 LE) token(u64 LE) phase(u8) scheduled(u8) created_ms mark_sum name
//
// Other numbers are varints, and texts are length-prefixed. Example: the first list, with a
// schedule of 1000 ms that keeps 3 and is due at 5 ms, is 01 00 e8 07 03 05 00.
//
// A keyspace with snapshots must not be dropped, but a drop is a change of the cluster map. So a
// drop first closes the list, at the epoch of the map that it is going to replace. A new snapshot
// needs a later map that still has the keyspace, which proves that this drop has failed.
#ifndef METARING_KVNODE_STATE_SNAPSHOT_LIST_H_
#define METARING_KVNODE_STATE_SNAPSHOT_LIST_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "kvnode/state/checkpoint.h"

namespace metaring::state {

inline constexpr size_t kSnapshotsMax = 1000;  // with those that are being deleted

// A snapshot is listed before its first slot pins it, and until its last slot has erased it.
struct ListedSnapshot {
  enum class Phase : uint8_t { kPinning = 1, kReady = 2, kErasing = 3 };  // it never goes back

  CheckpointId id;
  std::string name = {};
  int64_t created_ms = 0;
  bool scheduled = false;
  uint64_t token = 0;  // of the request that created it; 0: none
  Phase phase = Phase::kPinning;
  uint64_t mark_sum = 0;  // over all slots; it identifies the cut
  friend bool operator==(const ListedSnapshot&, const ListedSnapshot&) = default;
};

struct SnapshotSchedule {
  int64_t every_ms = 0;  // 0: there is none
  uint32_t keep = 0;
  int64_t due_ms = 0;        // of the next snapshot
  std::string failure = {};  // of the last attempt at that one

  // Also if a clock that was ahead has set `due_ms`.
  bool IsDue(int64_t now_ms) const;
  // `failure`, or that the snapshot is long overdue. Empty if the schedule works.
  std::string ProblemAt(int64_t now_ms) const;
  friend bool operator==(const SnapshotSchedule&, const SnapshotSchedule&) = default;
};

// Repeating a change is harmless, and a change that fails leaves the list as it was.
struct SnapshotList {
  uint64_t revision = 0;
  SnapshotSchedule schedule = {};
  std::vector<ListedSnapshot> snapshots = {};  // oldest first
  int64_t closed_epoch = 0;

  // Null if there is none. A snapshot that is being erased has no name.
  const ListedSnapshot* Find(std::string_view name) const;
  const ListedSnapshot* Find(CheckpointId id) const;
  size_t Count(ListedSnapshot::Phase phase) const;

  // kExists, kTooBig.
  Status CheckCanAdd(const std::string& name) const;
  Status Add(const ListedSnapshot& snapshot);
  // Ends the phase kPinning. A scheduled snapshot that is ready displaces the oldest such ones.
  void EndPinning(CheckpointId id, bool is_pinned);
  void Delete(CheckpointId id);
  // Before a drop that replaces the map of `epoch`. Deletes incomplete snapshots. kConflict if one
  // is ready.
  Status Close(int64_t epoch);
  // `epoch`: of a map that allows the keyspace snapshots; 0 if none is known.
  bool IsOpenAt(int64_t epoch) const { return epoch > closed_epoch; }
  // kInvalidArgument. A new interval makes a snapshot due at once. Ending the schedule deletes its
  // incomplete snapshots.
  Status SetSchedule(int64_t every_ms, int64_t keep, int64_t now_ms);
  friend bool operator==(const SnapshotList&, const SnapshotList&) = default;
};

Status ValidateSnapshotName(std::string_view name);  // kInvalidArgument

Bytes EncodeSnapshotList(const SnapshotList& list);
Result<SnapshotList> DecodeSnapshotList(ByteView raw);  // kCorrupt

// Empty, with revision 0, if there is no row.
Result<SnapshotList> ReadSnapshotList(const store::View& view, Scope scope);
// False: `encoded` is not the successor of the stored list.
Result<bool> PutSnapshotList(store::Txn& txn, Scope scope, ByteView encoded);

}  // namespace metaring::state

#endif  // METARING_KVNODE_STATE_SNAPSHOT_LIST_H_
