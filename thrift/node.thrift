// SPDX-License-Identifier: Apache-2.0
//
// What nodes ask each other, on a listener and a thread of their own, with certificates of the role
// "node". Not for clients, and not kept compatible with anything but the nodes of one cluster that
// is being upgraded; the rule of evolution is the same as kv.thrift's.
include "kv.thrift"

namespace cpp metaring.wire
namespace py metaring.wire.node

struct IdentifyRequest {
  1: optional i32 version_min
  2: optional i32 version_max
  3: optional string cluster_id   // of the asking node: another cluster's is FORMAT_MISMATCH
  4: optional i64 node_id         // of the asking node
}
struct IdentifyReply {
  1: optional i32 version
  2: optional string cluster_id   // absent: it waits to be taken into a cluster
  3: optional i64 node_id
  4: optional string node_name
  5: optional string address      // HOST:PORT for clients
  6: optional string rack
  // For how long its promises to leaders hold. Nodes that promise other times do not speak.
  7: optional i64 lease_ms
  8: optional i64 clock_ms        // as in HeartbeatReply
  9: optional map<string, string> settings
  10: optional i64 directory      // kv.NodeInfo.directory; a waiting node gets it when added
  20: optional i32 cluster_version_max  // the highest that this node supports; absent: 1
  // Of a waiting node: it was started with --give-up-lost-slots, or has set its damaged data aside.
  300: optional bool gives_up_old_directory  // absent: false
}

// The state of a node's replicas, for the controller (kvnode/cluster/node_report.h).
struct NodeReport {
  1: optional i64 map_epoch       // of the map that the counts refer to
  2: optional i64 replicas
  3: optional i64 incoming        // replicas that the ring assigns to it and that do not vote yet
  4: optional i64 placed          // groups that it leads whose members match the ring
  5: optional i64 drained         // groups that it leads without a LEAVING member
  6: optional i64 drained_digest  // of those groups; 64 bits
  7: optional bool nearly_full
  8: optional i64 moving          // groups that it leads whose members differ from the ring
  // Eventual keyspaces.
  110: optional i64 eventual_epoch    // of the map that the next three refer to
  111: optional i64 eventual_moving   // slots that it is refilling, copying or erasing
  112: optional bool eventual_copied  // it has done its part of the move
  113: optional bool eventual_stray   // it holds slots that it is no replica of
  // From cluster version 3 on, and only while the node makes no progress: the slots that it still
  // has to copy, to receive or to hand over (kvnode/placement/slot_lists.h).
  300: optional binary eventual_stuck
  301: optional i64 damaged       // strong replicas that wait for their repair; absent: 0
}
struct HeartbeatRequest {
  1: optional string cluster_id
  2: optional i64 node_id
  3: optional i64 sequence        // grows by one with each heartbeat of this sender's life
  4: optional i64 map_epoch       // of the cluster map that the sender has
  // Where the sender is found, HOST:PORT, for clients and for nodes. Absent: where its map says.
  5: optional string address
  6: optional string peer_address
  7: optional i64 directory       // as in DeliverRequest, with the next
  8: optional i64 replaced_epoch
  9: optional i64 process         // a random number that this process of the sender made
  // Replica classes (kvnode/cluster/groups.h) of which the sender has made all that it founds,
  // while its map does not call them founded.
  10: optional list<i32> founded
  20: optional i32 cluster_version_max  // as in DeliverRequest
  30: optional NodeReport report  // from cluster version 2 on
}
struct HeartbeatReply {
  1: optional i64 sequence        // of the request
  2: optional i64 map_epoch
  3: optional i64 clock_ms        // wall clock of the answering node, since 1970
  4: optional map<string, string> settings  // of it, those that all nodes should share, by option
  // The nodes that it has lately stopped hearing. Absent: it does not watch all nodes.
  5: optional list<i64> silent
}

// --- what the engines of two nodes say to each other ---------------------------------------------
// kvnode/strong/group/peer_message.h says what it means, kvnode/cluster/peer_wire.h what is
// refused.
// Numbers are unsigned: a negative one is refused, but for checksums, which are 64 bits. Absent is
// zero, false or empty. Terms and log indexes are at most 2^62. Lists have at most 65,536 elements;
// lists that belong together have equal lengths, and stand for a list of structs, whose elements
// would take more bytes here and many more when they are decoded.

// Asks for support of the sender's node, which a deadline makes a promise.
struct SupportRequest {
  1: optional i64 incarnation     // a number of the sender's process that no other life of it has
  2: optional i64 sequence        // grows within it
  3: optional i64 sleep_leases    // no further request comes for so long. Cluster version 3.
}
// With sequence 0 it answers no request, and only reports the disk. 0.2 ignores that.
struct SupportReply {
  1: optional i64 incarnation     // of the request
  2: optional i64 sequence
  3: optional i64 epoch           // that supports the asking node now; absent: none
  4: optional bool disk_full      // of who answers; or its quota is
  5: optional bool disk_hangs     // now or lately, or the node is shutting down
}

struct VoteRequest {
  1: optional bool pre_vote       // a rehearsal
  2: optional bool transfer       // the leader asked for it
  3: optional i64 last_index
  4: optional i64 last_term
}
struct VoteReply {
  1: optional bool pre_vote
  2: optional bool granted
  3: optional i64 left_at         // a committed index whose configuration lacks the asking node
  160: optional bool old_copy     // the vote counts only in a group of two members
  161: optional i64 left_term     // the term of the entry at left_at; absent if unknown
}

enum EntryKind {
  NO_OP = 1,
  COMMAND = 2,
  CONFIGURATION = 3,
  SPLIT = 4,                      // cluster version 2
}
struct AppendRequest {
  // Terms of the entries: from run_firsts[i] on they have run_terms[i]. The first run begins at the
  // entry before the first one that is sent. At least 1, at most 4096.
  1: optional list<i64> run_firsts
  2: optional list<i64> run_terms
  3: optional i64 last_index      // of the entries
  4: optional i64 commit
  5: optional i64 repair          // the damage of the receiver's log that the sender knows of
  6: optional list<i8> kinds    // EntryKind of each entry
  7: optional list<binary> payloads  // at most 2 MiB + 64 KiB each; 8 MiB in a message, with chunks
}
struct AppendReply {
  1: optional bool rejected
  2: optional i64 match_index
  3: optional i64 rejected_base
  4: optional i64 hint_term
  5: optional i64 commit
  6: optional i64 support         // epoch
  7: optional i64 damage
  8: optional bool forgot         // it is not repaired, and votes may be lost with it
  160: optional bool damaged      // it is not repaired; only delays the promotion of a learner
  161: optional bool old_copy     // as `forgot`, except in a group of two members
}
struct SnapshotHead {
  1: optional i64 last_index      // that it covers
  2: optional i64 last_term
  3: optional binary configuration  // as an entry has it (kvnode/strong/group/record_codec.h);
                                    // absent: of nobody
}

// Exactly one of the fields from 3 on is there.
struct GroupMessage {
  1: optional i32 group           // 32 bits
  2: optional i64 term
  3: optional VoteRequest vote_request
  4: optional VoteReply vote_reply
  5: optional AppendRequest append_request
  6: optional AppendReply append_reply
  7: optional SnapshotHead install_snapshot
  8: optional bool timeout_now    // true
  9: optional bool leadership_ended  // true
  270: optional binary history    // kvnode/strong/group/history.h; from cluster version 2 on
}

// A round of reads: groups whose leader asks whether it is followed; or those where it is.
struct Confirmation {
  1: optional i64 round
  2: optional list<i32> groups    // 32 bits; at most 4096
  3: optional list<i64> terms     // of each
}

struct SnapshotChunk {
  1: optional i32 group
  2: optional i64 incarnation     // names the transfer, with the next
  3: optional i64 number
  4: optional i64 term
  5: optional SnapshotHead snapshot
  6: optional i64 bytes_total
  7: optional i64 checksum        // xxh3 of all bytes
  8: optional i64 offset
  9: optional binary data         // at most 512 KiB
}
enum SnapshotAnswer {
  CONTINUE = 1,
  INSTALLED = 2,
  REFUSED = 3,
  WANTED = 4,                     // of no transfer: the state here is damaged, and to be sent anew
}
struct SnapshotReply {
  1: optional i32 group
  2: optional i64 incarnation
  3: optional i64 number
  4: optional SnapshotAnswer answer
  5: optional i64 offset          // of CONTINUE: what is wanted next
}

// How far the sender's log has come (kvnode/strong/integrity/rollback.h).
struct LogMark {
  1: optional i64 era             // at most 2^37
  2: optional i64 process
  3: optional i64 opened
  4: optional i64 durable
  5: optional binary starts       // kvnode/log/mark.h; from cluster version 3 on
}
// The receiver runs on an old copy of its data directory.
struct RollbackNotice {
  1: optional LogMark about
  2: optional i64 era_heard
  // From cluster version 3 on: only if the receiver's log is shorter than this.
  3: optional i64 durable_heard
}
enum ReportKind {
  DIVERGED = 2,
  DIGEST = 3,
  DAMAGED = 4,
  SKIPPED = 5,
}
struct CheckReport {
  1: optional i32 group
  2: optional ReportKind kind
  3: optional i64 log_index
  4: optional i64 checksum
  5: optional i64 scope           // a checksum too
}

struct DeliverRequest {
  1: optional string cluster_id   // another cluster's is FORMAT_MISMATCH
  2: optional i64 from_node       // whose certificate is shown; else PERMISSION_DENIED
  3: optional i64 to_node         // another one than this: FORMAT_MISMATCH
  4: optional i64 map_epoch       // of the cluster map that the sender has
  5: optional SupportRequest support_request
  6: optional SupportReply support_reply
  7: optional list<GroupMessage> groups
  8: optional list<Confirmation> questions
  9: optional list<Confirmation> confirmations
  10: optional list<SnapshotChunk> chunks
  11: optional list<SnapshotReply> snapshot_replies
  // The sender's data directory: another one than the map has for it is FORMAT_MISMATCH.
  12: optional i64 directory
  // The last epoch in which the sender's map had a directory replaced; absent: none was. Who has
  // not heard of it yet takes nothing before it has that map: UNAVAILABLE.
  13: optional i64 replaced_epoch
  // The highest that the sender supports; absent: 1. Below the cluster version: FORMAT_MISMATCH.
  20: optional i32 cluster_version_max
  50: optional LogMark mark       // these three from cluster version 2 on
  51: optional RollbackNotice rollback
  52: optional list<CheckReport> reports
  // These two from cluster version 3 on. The sender has just started, and asks for a verdict on
  // its mark: either `rollback`, or `mark_accepted` with the mark's process.
  53: optional bool mark_query
  54: optional i64 mark_accepted
  55: optional bool wants_support_request  // the sender checks that an idle leader is alive
}
// The message waits for the engine; what comes of it is said in messages of the other way.
struct DeliverReply {
  1: optional i64 map_epoch
}

struct FetchMapRequest {
  1: optional string cluster_id
  2: optional i64 node_id         // of the asking node; absent: it has no id yet
  3: optional i64 epoch           // of the map that it has; absent: none
  20: optional i32 cluster_version_max  // as in DeliverRequest
}
// kvnode/cluster/pending_drop.h has the meaning of the fields.
struct PendingDrop {
  1: optional string name
  2: optional i64 epoch
  3: optional i32 class_id
  4: optional i32 replicas
  5: optional i32 quorum
  6: optional list<i64> nodes
}
struct FetchMapReply {
  // All in full; absent: this node has none newer. They change together.
  1: optional kv.ClusterMapReply cluster_map
  2: optional list<kv.Grant> grants
  3: optional list<i32> snapshot_keyspaces  // cluster version 3: those that may have snapshots
  4: optional list<PendingDrop> pending_drops  // cluster version 3
}

// Makes a waiting node a member. It has no map to check the sender against, so it accepts any node
// certificate of its CA. A member changes nothing, and replies FORMAT_MISMATCH if the map has
// another history than its own.
struct AdoptRequest {
  1: optional i64 node_id         // that is meant
  2: optional kv.ClusterMapReply cluster_map  // in which it is
  3: optional list<kv.Grant> grants
  4: optional list<i32> snapshot_keyspaces    // as in FetchMapReply
  5: optional list<PendingDrop> pending_drops
}
struct AdoptReply {
}

// --- transactions over several slots -------------------------------------------------------------
// kvnode/state/txn.h says what the steps do, kvnode/txn who asks for them, and when.

struct TransactionId {
  1: optional i64 born            // unsigned, as the next
  2: optional i64 unique
}
enum TransactionState {
  UNDECIDED = 0,
  COMMITTED = 1,
  ABORTED = 2,
}
struct LockHolder {
  1: optional TransactionId id
  2: optional i32 home            // slot
}
// About a checkpoint of the keyspace (kvnode/server/replicated/checkpoints.h).
struct CheckpointStep {
  1: optional i64 id
  // Said to any node: somebody uses it, and new writes of clients wait for so long; 0: not any
  // more. Absent: the leader of the group is asked whether it is there, else NOT_FOUND, and
  // whether the slot stood still since (reply.succeeded).
  2: optional i32 hold_ms
  // Without hold_ms: another question for the leader, numbered as CheckpointStep::Ask in
  // kvnode/cluster/slot_step.h. Cluster version 3.
  3: optional i32 ask
}
// To the leader of a group; exactly one of the fields from 6 on is there.
struct SlotStepRequest {
  1: optional string cluster_id   // another cluster's is FORMAT_MISMATCH
  2: optional i64 from_node       // whose certificate is shown; else PERMISSION_DENIED
  3: optional i64 to_node         // another one than this: FORMAT_MISMATCH
  4: optional i32 group           // 32 bits
  5: optional i32 keyspace_id
  // A prepare, settle, resolve or forget, or the begin or end of a checkpoint, as the log has it
  // (kvnode/state/command_codec.cc), within the limits of a transaction.
  6: optional binary command
  7: optional TransactionId inquired  // what it has come to, of which this is the home
  8: optional list<binary> keys   // whose records are wanted; at most 8192
  9: optional CheckpointStep checkpoint
  10: optional i64 directory      // as in DeliverRequest, with the next
  11: optional i64 replaced_epoch
  20: optional i32 cluster_version_max  // as in DeliverRequest
  // From cluster version 2 on. The sender cannot reach the step's destination, and the receiver
  // passes it on: to the group's leader if this is 0, or to this node if the step has hold_ms.
  60: optional i64 relay_to
  // Of a prepare or of keys, in a keyspace that can have leases: the step waits for them.
  120: optional kv.LeaseClaim lease
  121: optional i64 lease_owner   // hash of the identity of the client that sent `lease`
}
struct SlotStepReply {
  1: optional kv.TransactReply reply
  2: optional list<LockHolder> held_by  // whose locks were in the way of the command; at most 16
  3: optional TransactionState state    // absent: undecided
  4: optional TransactionId floor
}

// --- eventual keyspaces --------------------------------------------------------------------------

// From cluster version 2 on. Fields 1 to 6 are as in DeliverRequest.
struct EventualDeliverRequest {
  1: optional string cluster_id
  2: optional i64 from_node
  3: optional i64 to_node
  4: optional i64 map_epoch
  5: optional i64 directory
  6: optional i64 replaced_epoch
  7: optional list<binary> messages  // as kvnode/eventual encodes them; none: only a sign of life
  20: optional i32 cluster_version_max
}

service Node {
  IdentifyReply identify(1: IdentifyRequest request) throws (1: kv.KvError error)
  HeartbeatReply heartbeat(1: HeartbeatRequest request) throws (1: kv.KvError error)
  // Messages of one connection are taken in their order. INVALID_ARGUMENT: nothing of it was taken.
  // BUSY: too much waits for this node's engine; it is lost, as if the network had lost it.
  // Sent as a oneway message it is not answered: the answer to a later one stands for it.
  DeliverReply deliver(1: DeliverRequest request) throws (1: kv.KvError error)
  // The same for the drivers of eventual keyspaces, on a connection of their own.
  DeliverReply eventual_deliver(1: EventualDeliverRequest request) throws (1: kv.KvError error)
  FetchMapReply fetch_map(1: FetchMapRequest request) throws (1: kv.KvError error)
  AdoptReply adopt(1: AdoptRequest request) throws (1: kv.KvError error)
  // May be sent again, whatever came of it. UNAVAILABLE: this node does not lead the group.
  SlotStepReply slot_step(1: SlotStepRequest request) throws (1: kv.KvError error)
}
