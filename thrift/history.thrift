// SPDX-License-Identifier: Apache-2.0
//
// The history of keys, and keys that expire, served on the clients' port from cluster version 2 on.
// Keyspaces with siblings have neither. The list of checkpoints is here too.
// The rules of kv.thrift apply.
include "kv.thrift"

namespace cpp metaring.wire
namespace py metaring.wire.history

// A put whose key is deleted `ttl_ms` later. Strong keyspaces only. It is a method of
// its own, so that an older node refuses it instead of ignoring the TTL.
struct PutExpiringRequest {
  1: optional kv.Target target
  2: optional binary key
  3: optional binary value        // absent: empty
  4: optional kv.Codec codec         // of `value`; absent: NONE
  5: optional kv.RequestId request_id
  6: optional i64 ttl_ms          // 1 ms to 3650 days
}
struct PutExpiringReply {
  1: optional i64 version
}

enum VersionKind {
  PUT = 1,
  DELETE = 2,
  EXPIRE = 3,
}
// One write or deletion of a key.
struct KeyVersion {
  1: optional binary key          // absent in HistoryReply
  2: optional VersionKind kind
  3: optional i64 version
  4: optional i64 time_ms         // of the write, in ms since 1970; absent: not recorded
  5: optional binary value        // PUT; absent: empty
  6: optional kv.Codec codec         // of `value`; absent: NONE
  7: optional i64 expires_at_ms   // PUT; absent: it had no TTL
}

// The retained versions of a key, newest first. Without Keyspace.keep_versions, that is the current
// value alone. To read a key as of version V, set at_version to V and limit to 1.
struct HistoryRequest {
  1: optional kv.Target target
  2: optional binary key
  // Start at the newest version that is not above this one; absent: at the newest. TRIMMED: that
  // version may have existed and is not retained. NOT_FOUND: at_version is in the future.
  3: optional i64 at_version
  4: optional i32 limit           // 1 to 1000; absent: 1000. A page also ends at 4 MiB of values.
  5: optional bool without_values // absent: false
}
struct HistoryReply {
  1: optional list<KeyVersion> versions
  2: optional i64 next_version    // at_version of the next page; absent: this is the last page
}

// For backups: the retained versions in one slot, by key and then newest first. A strong keyspace
// is read at target.checkpoint, if that is given.
// A keyspace with siblings needs a start_version. The reply then has the concurrent values of
// start_key alone, from that version upwards. They may be too large together for a get.
struct HistoryExportRequest {
  1: optional kv.Target target
  2: optional i32 slot
  3: optional binary start_key     // absent: the first key
  4: optional i64 start_version    // skip the versions of start_key above it; absent: none
  5: optional bool probe           // only set uses_ttl in the reply; absent: false
}
struct HistoryExportReply {
  1: optional list<KeyVersion> versions
  2: optional binary next_key      // start_key of the next page; absent: this is the last page
  3: optional i64 next_version     // its start_version
  4: optional bool uses_ttl        // a key of the slot has had a TTL; absent: false
}

// For restores: stores exported versions under their own numbers, in any order. It may be repeated.
// The keyspace must have `filled_from`, and the keys must be in one slot. At most 1000 versions,
// with 1 MiB of keys and values unless there is one.
struct HistoryImportRequest {
  1: optional kv.Target target
  2: optional list<KeyVersion> versions
}
struct HistoryImportReply {
}

// For admins: the checkpoints (kv.thrift) in the replicas that this node holds of a keyspace.
struct CheckpointListRequest {
  1: optional kv.Target target
}
struct CheckpointInfo {
  1: optional i64 checkpoint
  2: optional string client       // absent: an admin, or any caller before cluster version 3
  3: optional i32 idle_seconds    // since this node last heard of a use
  4: optional i32 idle_seconds_max
}
struct CheckpointListReply {
  1: optional list<CheckpointInfo> checkpoints
}

service Versions extends kv.Kv {
  PutExpiringReply put_expiring(1: PutExpiringRequest request)
      throws (1: kv.KvError error)

  HistoryReply history(1: HistoryRequest request)
      throws (1: kv.KvError error)
  HistoryExportReply history_export(1: HistoryExportRequest request)
      throws (1: kv.KvError error)
  HistoryImportReply history_import(1: HistoryImportRequest request)
      throws (1: kv.KvError error)

  CheckpointListReply checkpoint_list(1: CheckpointListRequest request)
      throws (1: kv.KvError error)
}
