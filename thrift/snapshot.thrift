// SPDX-License-Identifier: Apache-2.0
//
// Named snapshots of strong keyspaces and volumes, served on the clients' port from cluster version
// 3 on. Any node answers. The rules of kv.thrift apply.
//
// To read a snapshot, set Target.checkpoint to its `checkpoint` in get, multi_get, scan, or a
// reading method of files.thrift other than file_watch. Reads of a deleted snapshot are TRIMMED.
// It needs no checkpoint_renew, and checkpoint_drop refuses it.
include "kv.thrift"

namespace cpp metaring.wire
namespace py metaring.wire.snapshot

struct Snapshot {
  1: optional string name
  2: optional i64 checkpoint
  3: optional i64 created_ms      // since 1970
  4: optional bool scheduled      // the schedule has created it and may delete it; absent: false
  // The next two are set only with SnapshotListRequest.with_usage.
  // Of one replica: the records that changed after this snapshot and before the next one.
  5: optional i64 bytes_held
  6: optional i32 slots_lost      // slots that lack it after a forced recovery
}

struct SnapshotSchedule {
  1: optional i64 every_ms
  2: optional i32 keep
  3: optional string failure      // why the snapshot that is due is missing; absent: none is
}

// Needs an admin grant. It waits until mounts have flushed their buffered changes.
// EXISTS: the name is taken. TOO_BIG: the keyspace has 1000 snapshots. NO_SPACE.
// After BUSY, UNAVAILABLE or a lost reply, the snapshot may still appear.
struct SnapshotCreateRequest {
  1: optional kv.Target target
  // 1 to 64 of a-z A-Z 0-9 . _ - : +, starting with a letter or digit.
  2: optional string name
  // Random and not 0. A repeated request with the same token returns the same snapshot.
  3: optional i64 token
}
struct SnapshotCreateReply {
  1: optional Snapshot snapshot
}

// Needs an admin grant. The space is freed in the background. It may be repeated: a snapshot that
// does not exist is no error.
struct SnapshotDeleteRequest {
  1: optional kv.Target target
  2: optional i64 checkpoint
}
struct SnapshotDeleteReply {
}

// Needs a read grant. With read mode STALE, a node that has a replica of the list answers alone.
struct SnapshotListRequest {
  1: optional kv.Target target
  2: optional bool with_usage     // asks the leader of every slot; absent: false
}
struct SnapshotListReply {
  1: optional list<Snapshot> snapshots  // oldest first
  2: optional SnapshotSchedule schedule // absent: none
  3: optional i32 deleting              // deleted snapshots whose space is not free yet
}

// Needs an admin grant. Replaces the schedule. It may be repeated.
struct SnapshotScheduleRequest {
  1: optional kv.Target target
  2: optional i64 every_ms        // 1 s to 366 days; 0 ends the schedule and keeps its snapshots
  3: optional i32 keep            // 1 to 900
}
struct SnapshotScheduleReply {
}

service Snapshots {
  SnapshotCreateReply snapshot_create(1: SnapshotCreateRequest request)
      throws (1: kv.KvError error)
  SnapshotDeleteReply snapshot_delete(1: SnapshotDeleteRequest request)
      throws (1: kv.KvError error)
  SnapshotListReply snapshot_list(1: SnapshotListRequest request)
      throws (1: kv.KvError error)
  SnapshotScheduleReply snapshot_schedule(1: SnapshotScheduleRequest request)
      throws (1: kv.KvError error)
}
