// SPDX-License-Identifier: Apache-2.0
//
// Watches on strong keyspaces, served on the clients' port from cluster version 2 on. They need a
// read grant. docs/watches.md describes them. The rules of kv.thrift apply.
include "kv.thrift"

namespace cpp metaring.wire
namespace py metaring.wire.watch

struct WatchFilter {
  // A key must start with one of them. At most 16, of at most 4 KiB each; absent: every key.
  1: optional list<binary> prefixes
  // Values that take more bytes as stored are left out; -1: all values are; absent: none are.
  2: optional i32 value_bytes_max
  3: optional bool previous_values  // absent: false
}

enum WatchEventType {
  PUT = 1,
  DELETE = 2,
  EXPIRE = 3,  // the key's time to live ended
}

// The net effect of one write or transaction on one key.
struct WatchEvent {
  1: optional WatchEventType type
  2: optional binary key
  3: optional i64 version           // of the write; it grows with every event of the key
  // PUT. Absent if the filter left it out. A value over 8 KiB is also absent if the key has changed
  // again, in which case a later event follows.
  4: optional binary value
  5: optional kv.Codec codec        // of `value`; absent: NONE
  6: optional i64 previous_version  // absent: the key did not exist
  7: optional binary previous_value // with previous_values; absent over 8 KiB
  8: optional kv.Codec previous_codec
  9: optional string cursor         // with event_cursors: resumes right after this event
  10: optional i32 index            // watch_slots: among all changes of its commit; absent: 0
}

// A long poll of the whole keyspace, which any node answers. Call it in a loop with the cursor of
// the last reply. A retry with the same cursor, on any node, loses and repeats nothing.
// TRIMMED: events after the cursor are no longer known; take a new cursor, then scan again.
// UNAVAILABLE: no slot has advanced, and one has had no leader for three seconds. The node waits
// that long even with a shorter wait_ms.
struct WatchRequest {
  1: optional kv.Target target
  2: optional WatchFilter filter
  // Absent: the reply comes at once, with no events and a cursor for the present.
  3: optional string cursor
  // How long to wait for an event, 0 to 60,000; absent: 20,000. The wait ends before the deadline.
  4: optional i32 wait_ms
  5: optional i32 limit             // events, 1 to 10,000; absent: 1000. A reply ends at 1 MiB.
  6: optional bool event_cursors    // absent: false
}
struct WatchReply {
  1: optional list<WatchEvent> events  // may be empty before wait_ms is over
  2: optional string cursor            // resumes after these events
}

// The rest is for clients that route: they send one long poll to each node.
//
// From cluster version 3 on, each position has a hash, which identifies the history of its slot. A
// caller that gets two hashes for one position must end the watch, because the slot was rewound. An
// absent hash is 0.

struct WatchOrigin {
  1: optional i32 keyspace  // a hash of the cluster id and the keyspace id
  2: optional i64 recovery  // ClusterMapReply.recovery_epoch
}
struct WatchSlotsRequest {
  1: optional kv.Target target
  2: optional WatchFilter filter
  // Absent: start at the present. The reply then has the progress of every slot that is led here.
  3: optional WatchOrigin origin
  // For each slot in ascending order, two LEB128 numbers: the distance from the slot before it
  // (from 0 for the first), and the position of the last commit that the caller has.
  4: optional binary positions
  5: optional i32 wait_ms           // 0 to 60,000; absent: 0
  // Random. A poll ends the caller's earlier poll with the same number on this node; absent: none.
  6: optional i64 watcher
  // Include every part of a cross-slot transaction, even one without a matching event.
  7: optional bool all_parts
  // Make sure that the slots are current, and report the progress of each; absent: false.
  8: optional bool linearizable
  // About the size of the reply, which has at least one commit. At most, and if absent, 1 MiB.
  9: optional i32 bytes_max
}
// One slot's part of a committed cross-slot transaction.
struct WatchPart {
  1: optional i64 born              // with `unique`, the id of the transaction
  2: optional i64 unique
  3: optional i32 home              // the slot that decided it
  4: optional list<i32> others      // in the home slot: all other participants
}
// The matching events of one command.
struct WatchCommit {
  1: optional i32 slot
  2: optional i64 position
  3: optional i64 version
  4: optional WatchPart part
  5: optional list<WatchEvent> events
  6: optional i32 previous_hash     // of the position before it
  7: optional i32 hash
}
struct WatchProgress {
  1: optional i32 slot
  2: optional i64 position          // every commit up to it is in this reply or does not match
  3: optional bool more             // the slot has later commits; absent: false
  4: optional i32 hash              // of `position`
}
// Slots that this node cannot serve.
struct WatchMove {
  1: optional list<i32> slots
  2: optional string ask            // HOST:PORT of their leader; absent: not known
}
struct WatchSlotsReply {
  1: optional WatchOrigin origin
  2: optional list<WatchCommit> commits
  3: optional list<WatchProgress> progress  // of the slots that advanced
  4: optional list<WatchMove> moves
  // The hashes of the requested positions: for each slot that was read, its number and position as
  // LEB128, and the hash as four little-endian bytes. A busy long poll may leave slots out.
  5: optional binary starts
}

service Watches {
  WatchReply watch(1: WatchRequest request) throws (1: kv.KvError error)
  WatchSlotsReply watch_slots(1: WatchSlotsRequest request) throws (1: kv.KvError error)
}
