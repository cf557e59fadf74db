// SPDX-License-Identifier: Apache-2.0
//
// Why so long: clients in other languages generate their stubs from this one file.
//
// The public API of a node: what any Thrift client can ask over TLS. Binary protocol in frames of
// at most 20 MiB, one connection with as many requests in flight as the client likes: they are
// answered in any order, matched by seqid.
//
// Any node answers any request: it forwards what another node leads, with the caller's identity,
// request id and deadline. A client that calls `hello` routes requests itself, and is told which
// node to ask instead (KvError.ask). Before cluster version 2 every client is.
//
// Every field is optional, and README.md has the rules for changes.
// Limits, unless a field says otherwise: keys 0 B to 1 MiB, values 0 B to 16 MiB as stored (in the
// codec) and as decoded, names of keyspaces 1 to 64 of a-z A-Z 0-9 . _ - and not a dot first. What
// is over a limit is INVALID_ARGUMENT, naming the field and the limit, and nothing was done.
namespace cpp metaring.wire
namespace py metaring.wire.kv

// What went wrong, in one word. The names are those of logs, JSON and exit messages.
enum ErrorCode {
  INVALID_ARGUMENT = 1,   // the request itself is wrong; the message names the field and the limit
  NOT_FOUND = 2,          // a thing that the request names does not exist (not: a missing key)
  EXISTS = 3,             // a thing that must not exist does
  PERMISSION_DENIED = 4,  // the caller's role and grants do not allow this
  // 5 to 12 and 14 come only from the methods of files.thrift.
  NOT_PERMITTED = 5,
  NOT_DIRECTORY = 6,
  IS_DIRECTORY = 7,
  NOT_EMPTY = 8,
  NAME_TOO_LONG = 9,
  TOO_MANY_LINKS = 10,
  NO_XATTR = 11,          // there is no such xattr
  OUT_OF_RANGE = 12,
  TOO_BIG = 13,           // over a fixed limit
  FILE_TOO_BIG = 14,
  NO_SPACE = 15,          // quota or disk is full; deletes and reads go on
  READ_ONLY = 16,
  STALE = 17,             // keyspace_id was given and the keyspace is another one by now
  UNSUPPORTED = 18,       // this node does not know the method, mode or flag
  CONFLICT = 19,          // lost against concurrent writers too often; retry
  BUSY = 20,              // over a bound of the node; surely not done; retry after retry_after_ms
  UNAVAILABLE = 21,       // this node cannot answer now; surely not done; try another
  DEADLINE_EXCEEDED = 22, // the deadline passed; of a write: surely not done
  CANCELLED = 23,
  UNKNOWN_OUTCOME = 24,   // a write that may or may not be done; only a retry under the same
                          // request id is safe
  CORRUPT = 25,           // stored data whose checksum is wrong
  IO = 26,
  FORMAT_MISMATCH = 27,
  INTERNAL = 28,
  TRIMMED = 29,           // the version or cursor that was asked for is no longer retained
}

exception KvError {
  1: optional ErrorCode code      // absent: INTERNAL
  2: optional string message      // one sentence for a person
  // BUSY, UNAVAILABLE: when a retry may do better; absent: at once. UNKNOWN_OUTCOME: then a retry
  // under the same request id tells what became of it; absent: nothing will tell.
  3: optional i32 retry_after_ms
  // UNAVAILABLE: HOST:PORT of the node that can answer, as far as this one knows (it leads what the
  // request is about); ask it at once. Absent: any other node.
  4: optional string ask
  130: optional i32 error_number  // the errno of Linux; absent: not a method of files.thrift
  // Present when a consistency level could not be met. UNAVAILABLE: nothing was written.
  // UNKNOWN_OUTCOME: some replicas may have the write. Waiting helps only if a node returns.
  100: optional i32 replicas_needed
  101: optional i32 replicas_alive
}

// How a value is encoded. The writer chooses and the reader decodes, so that compressed values also
// travel compressed.
enum Codec {
  NONE = 0,
  ZSTD = 1,  // one frame of RFC 8878 that states its content size
}

// Names one write of one client, so that a retry returns the first outcome instead of writing
// again. Outcomes are kept for 15 minutes after the client's last write, 256 at most for a client;
// a retry that comes later is UNKNOWN_OUTCOME, never applied. Clients stop retrying after 5 min.
struct RequestId {
  1: optional i64 client              // random, chosen once by the client; not 0
  2: optional i64 sequence            // 1, 2, ...: grows with each write of the client
  3: optional i64 lowest_outstanding  // the client retries nothing below it any more; default 0
}

// How many replicas of an EVENTUAL keyspace must answer a request.
enum Consistency {
  ONE = 1,
  QUORUM = 2,  // more than half
  ALL = 3,
}

// How far a read may be behind.
enum ReadMode {
  LEASE = 1,       // linearizable, by the leader's lease; without one as READ_INDEX
  READ_INDEX = 2,  // linearizable, a majority confirms the leader for each round of reads
  STALE = 3,       // whatever the asked node has, if it has a replica: nothing newer is promised
}

// Set by a node that forwards a request; clients leave it out. PERMISSION_DENIED unless the
// connection has the certificate of that node.
struct Caller {
  1: optional i64 node     // the id of the forwarding node
  2: optional string role  // of the client, as in HelloReply; absent: the node acts as an admin
  3: optional string name  // the CN of the client's certificate
}

// One lease of a session (lease.thrift).
struct LeaseTerms {
  1: optional i64 id         // chosen by the session, never used again; not 0
  2: optional binary prefix  // at most 512 B
  3: optional bool exclusive // a write lease; absent: a read lease
  4: optional i64 epoch      // the session's epoch when it first asked for the lease
}
struct LeaseFence {
  1: optional i32 slot
  2: optional i64 id
}
// What a read or write of a lease session says about its leases. Requests without it wait for the
// leases of all sessions, and fail with BUSY if that takes too long.
struct LeaseClaim {
  1: optional i64 session
  2: optional i64 epoch      // a write recalls the session's own leases of later epochs
  3: optional i64 raft_term  // only the leader of this term grants
  // At most 4 alternatives, in the slot of the first key. The reply names the one that was granted.
  4: optional list<LeaseTerms> asks
  5: optional list<LeaseFence> fences  // transact: STALE if one of these leases has ended
}

// What a request to a keyspace is about; the first field of each of them.
struct Target {
  1: optional string keyspace      // its name
  2: optional i32 keyspace_id      // when given, the name must still mean this keyspace, else STALE
  // How long the caller waits for the answer from its arrival on, 1 to 3,600,000 ms; absent: 30 s.
  // A request whose time has passed before it is begun is DEADLINE_EXCEEDED.
  3: optional i32 deadline_ms
  4: optional ReadMode read_mode   // of reads; absent: LEASE or READ_INDEX, as the node is set
  // Of reads: the keyspace as it was at that checkpoint. NOT_FOUND when it is over.
  5: optional i64 checkpoint
  // Eventual keyspaces only; absent: the keyspace's default.
  100: optional Consistency consistency
  // STALE, and nothing is done, if the keyspace is eventual. A client that has not looked up the
  // keyspace sets it, because the two modes differ in how a write is retried. Absent: false.
  101: optional bool expects_strong
  140: optional Caller caller
  120: optional LeaseClaim lease
}

// In an eventual keyspace a version is a stamp: a reading of a hybrid logical clock, in
// microseconds since 1970. A keyspace with siblings also keeps a version vector for each key.

// One entry of a version vector: the writes of a key that `actor` coordinated, up to `counter`.
struct Dot {
  1: optional i64 actor
  2: optional i64 counter
}
// An empty Sibling stands for a value that was withheld because the values exceed 16 MiB together.
// The Record then has the oldest values, and its context covers only those.
struct Sibling {
  1: optional binary value
  2: optional Codec codec    // of `value`; absent: NONE
  3: optional i64 version
}

struct Record {
  1: optional binary value
  2: optional Codec codec    // of `value`; absent: NONE
  3: optional i64 version    // at which it was last written: grows with every write of its slot
  // Siblings: `value` is the newest of the concurrent values. These are the rest, newest first.
  100: optional list<Sibling> others
  101: optional binary context   // siblings: a write with it replaces all of these values; opaque
  102: optional list<Dot> dots   // siblings: the version vector
  // Eventual: the replicas read hold, or purged, all writes of the key up to this stamp; absent: 0.
  103: optional i64 settled
  200: optional i64 expires_at_ms  // wall clock, in ms since 1970; absent: the key does not expire
  201: optional i64 ttl_ms         // with expires_at_ms: the time left, by the node's clock
}

// --- hello ---------------------------------------------------------------------------------------

const i32 PROTOCOL_VERSION = 1
const i32 PROTOCOL_VERSION_MIN = 1  // the oldest that this IDL's nodes still speak
struct HelloRequest {
  1: optional i32 version_min     // the range that the client speaks; absent: 1
  2: optional i32 version_max
  3: optional string cluster_id   // when given, it must be the node's, else FORMAT_MISMATCH
  4: optional string client_name  // program and version, for the node's log; at most 128 B
  // Keep forwarding this connection's requests, as without `hello`; absent: false.
  140: optional bool forward
}
struct HelloReply {
  1: optional i32 version         // the highest that both speak; none in common: UNSUPPORTED
  2: optional string cluster_id   // 32 hex digits; absent: it waits to be taken into a cluster
  3: optional i64 node_id
  4: optional string node_name    // as in its certificate
  5: optional string software     // "kvnode 0.1.0"
  6: optional i64 key_bytes_max
  7: optional i64 value_bytes_max
  8: optional i64 frame_bytes_max
  9: optional string peer_name    // who the node takes the caller for
  10: optional string peer_role   // "client", "admin", "node"; "none" in plain text
  // Which features the cluster allows. Absent: version 1, or the node is in no cluster yet.
  20: optional i32 cluster_version
  21: optional i32 cluster_version_max  // the highest that this node supports; absent: 1
  100: optional i64 stamp         // the node's clock (WriteOrder); absent: no eventual keyspaces
  120: optional bool leases  // the node serves lease.thrift, and the cluster version allows it
}

// --- reads ---------------------------------------------------------------------------------------
struct GetRequest {
  1: optional Target target
  2: optional binary key          // absent: the empty key
}
struct GetReply {
  1: optional Record record       // absent: there is no such key
  // Eventual, in place of `record`: no value, and the version of the delete, or 0 if none is kept.
  100: optional Record tombstone
  120: optional i64 lease_granted  // the id of one of target.lease.asks; absent: none
}
struct MultiGetRequest {
  1: optional Target target
  2: optional list<binary> keys   // at most 4096; their values at most 16 MiB, else TOO_BIG
}
struct MaybeRecord {
  1: optional Record record       // absent: there is no such key
  100: optional Record tombstone  // as in GetReply
}
struct MultiGetReply {
  1: optional list<MaybeRecord> records  // one for each key, in order; one snapshot of each slot
  120: optional i64 lease_granted  // the id of one of target.lease.asks; absent: none
}
struct ScanRequest {
  1: optional Target target
  2: optional binary start_key    // keys in [start_key, end_key); absent: from the first key
  3: optional binary end_key      // absent or empty: the keys that start with `start_key`
  4: optional i32 limit           // records of this page, 1 to 10,000; absent: 1000
  5: optional binary cursor       // of the last page; opaque, good while keys come and go
  6: optional bool keys_only      // values are left empty; absent: false
  // A record with a wrong checksum is an item that says so; absent: it ends the scan with CORRUPT.
  7: optional bool keep_damaged
  // The slots of the ring that are looked in, ascending; absent: all in which there can be such
  // keys. After `hello` the node must lead each of them, else UNAVAILABLE: such a client asks each
  // node for the slots that it leads and merges the answers.
  8: optional list<i32> slots
}
struct ScanItem {
  1: optional binary key
  2: optional Record record
  3: optional bool damaged        // with keep_damaged; absent: false
}
// A page ends at `limit` records or 4 MiB of values. It is one snapshot of each slot; several pages
// are not. A forwarded page may end earlier: only an absent cursor ends the scan.
struct ScanReply {
  1: optional list<ScanItem> items  // in byte order of the keys
  2: optional binary cursor         // where the next page begins; absent: there is none
  120: optional i64 lease_granted  // the id of one of target.lease.asks; absent: none
}

// --- writes --------------------------------------------------------------------------------------

// Orders a write in an eventual keyspace, which does not use request ids. The coordinator stamps
// the write with its clock or with `stamp_min`, whichever is higher.
struct WriteOrder {
  // Above every version that the client has seen, so that its writes stay in order across
  // coordinators. INVALID_ARGUMENT if it is beyond the skew limit. Absent: 0.
  1: optional i64 stamp_min
  // CONFLICT, and nothing is written, if the stamp would be higher. This stops a delayed request
  // from overwriting later writes. Absent: no limit.
  2: optional i64 stamp_max
  // This is a retry after a lost reply. Its stamp is exactly `stamp_min`, which is that of the
  // first attempt, so it cannot overwrite a later write. With siblings, a put is not stored twice:
  // UNKNOWN_OUTCOME if the replicas cannot tell what became of the first attempt. Absent: false.
  3: optional bool replay
  // Siblings: from a read of the key, at most 64 KiB. The write replaces the values that the read
  // returned. Absent: it replaces none.
  4: optional binary context
}

struct PutRequest {
  1: optional Target target
  2: optional binary key
  3: optional binary value        // absent: empty
  4: optional Codec codec         // of `value`; absent: NONE
  5: optional RequestId request_id
  100: optional WriteOrder order
}
struct PutReply {
  1: optional i64 version
  100: optional binary context    // siblings: covers this write and the context that it had
  101: optional Dot dot           // siblings: identifies this write
}
struct DeleteRequest {
  1: optional Target target
  2: optional binary key
  3: optional RequestId request_id
  100: optional WriteOrder order
}
struct DeleteReply {
  1: optional bool existed        // eventual: as far as the coordinator knows
  100: optional binary context    // as in PutReply
  101: optional Dot dot
  102: optional i64 version       // eventual: the stamp of the delete
}

enum CompareKind {
  EXISTS = 1,
  ABSENT = 2,
  VERSION = 3,      // exists, and its version is `version`
  VALUE = 4,        // exists, and its decoded value is `value`
  RANGE_EMPTY = 5,  // no key in [key, end_key); absent or empty `end_key`: none starts with `key`
}
struct Compare {
  1: optional CompareKind kind
  2: optional binary key
  3: optional i64 version
  4: optional binary value
  5: optional binary end_key
}

enum OpKind {
  PUT = 1,
  DELETE = 2,  // of a missing key: nothing
  ADD = 3,     // the value is a little-endian i64 (missing: 0); wraps around
  MAX = 4,     // the value is a little-endian i64 (missing: set)
  PUT_EXPIRING = 5,  // see history.thrift. PUT removes the TTL of a key; ADD and MAX keep it.
  PUT_STAGED = 6,    // see StageRequest
}
struct Op {
  1: optional OpKind kind
  2: optional binary key
  3: optional binary value   // PUT
  4: optional Codec codec    // PUT: of `value`; absent: NONE
  5: optional i64 delta      // ADD: the summand; MAX: the candidate
  200: optional i64 ttl_ms   // PUT_EXPIRING only
  201: optional i64 staged   // PUT_STAGED only: the id of its value
}

// If every compare holds all ops are applied in their order, else none is and the reads are done.
// At most 2 MiB of keys and values together, and 8192 compares, ops and reads. The keys may be
// anywhere in the keyspace, in 128 slots at most; the node that leads the first one's, in the order
// of the fields, coordinates. A RANGE_EMPTY needs placement PARENT (of one directory) or WHOLE.
// INVALID_ARGUMENT: two compares of one key cannot both hold.
// BUSY: others had their locks in the way all the time.
struct TransactRequest {
  1: optional Target target
  2: optional list<Compare> compares
  3: optional list<Op> then_ops
  4: optional list<binary> else_reads  // their values at most 16 MiB together, else TOO_BIG
  5: optional RequestId request_id
  6: optional bool frees_space   // this gives space back: it may use the reserve of a full store
}
struct TransactReply {
  1: optional bool succeeded
  // Succeeded: what the written records carry; over several slots those of the first key's slot.
  2: optional i64 version
  3: optional i32 failed_compare  // not succeeded: index of the first compare that does not hold
  // Not succeeded: the else_reads, in their order; one snapshot, if all keys are in one slot.
  4: optional list<MaybeRecord> reads
  120: optional i64 lease_granted  // the id of one of target.lease.asks; absent: none
}

// Stores values ahead of a transaction; see "Large transactions" in docs/clients.md.
struct StagedValue {
  1: optional binary value  // not empty
  2: optional Codec codec   // absent: NONE
}
struct StageRequest {
  1: optional Target target
  2: optional binary key                // selects the slot; absent: the empty key
  3: optional list<StagedValue> values  // at most 1 MiB together
  4: optional list<i64> dropped         // ids to drop now if unused; with `values`, at most 8192
  5: optional bool frees_space          // as in the transaction
}
struct StageReply {
  1: optional i64 first  // the values have consecutive ids from this one
}

// --- checkpoints ---------------------------------------------------------------------------------

// A checkpoint is the keyspace at one instant, with all acknowledged writes. Writes pause while it
// is created. It holds the space of replaced values, and a full store can end it. TOO_BIG: see
// kvctl-checkpoint(1). BUSY: writes did not finish. checkpoint_list is in history.thrift.
struct CheckpointCreateRequest {
  1: optional Target target
  2: optional i32 idle_seconds    // when not renewed for so long it ends; 10 to 86,400; absent: 600
}
struct CheckpointCreateReply {
  1: optional i64 checkpoint
}
// Of target.checkpoint. NOT_FOUND: it is over.
struct CheckpointRenewRequest {
  1: optional Target target
}
struct CheckpointRenewReply {}
// The same; nothing is left of it then.
struct CheckpointDropRequest {
  1: optional Target target
}
struct CheckpointDropReply {}

// --- the node and the cluster --------------------------------------------------------------------

enum Health {
  OK = 1,
  READ_ONLY = 2,  // reads and deletes go on: the store is full
  DRAINING = 3,   // it is about to stop: go elsewhere
}
struct HealthCheckRequest {
  // Also check the data of the whole cluster. This asks every node; absent: false.
  140: optional bool check_data
  141: optional i32 deadline_ms   // the check takes at most half of it, and at most 5 s
}
struct HealthCheckReply {
  1: optional Health health
  2: optional string message      // for a person; absent: nothing to say
  3: optional i64 uptime_seconds
  // For a person, one sentence each: a certificate or a revocation list expires soon.
  4: optional list<string> warnings
  // With check_data. Absent: not checked, as by an older node.
  140: optional bool readable     // every slot has a leader, or meets its default Consistency
  141: optional bool writable     // besides, enough replicas of each slot have free space
  142: optional string data_message  // why not, for a person
  143: optional bool disk_hung         // always: a write of this node has waited for five seconds
  144: optional bool has_lost_records  // always: it has damaged ones that no replica can repair
}

enum Mode {
  STRONG = 1,    // linearizable
  EVENTUAL = 2,  // available without a majority; needs cluster version 2
}
enum WriteAck {
  MAJORITY = 1,
  ALL_IN_SYNC = 2,
}
enum Placement {
  KEY = 1,     // the whole key is hashed
  PARENT = 2,  // the key up to and with its last '/'
  WHOLE = 3,   // the keyspace's id: all its keys are in one slot, so that every scan is one
               // snapshot and every transaction one round of the log
}
// What becomes of concurrent writes of one key, in mode EVENTUAL.
enum Conflict {
  LWW = 1,       // the last one stays
  SIBLINGS = 2,  // all stay, until a later write has seen them
}
enum Compression {
  NONE = 0,
  ZSTD = 1,    // by the client, of values from compression_bytes_min on
}
struct Keyspace {
  1: optional string name
  2: optional i32 id                     // made by the cluster, never used again
  3: optional Mode mode                  // fixed at creation; default STRONG
  4: optional i32 replicas               // wanted, 1 to 9; default 3; effective: no more than nodes
  5: optional WriteAck write_ack         // default MAJORITY
  6: optional Placement placement        // fixed at creation; default KEY
  7: optional Compression compression    // fixed at creation; default NONE
  8: optional i32 compression_bytes_min  // smaller values are stored as they are; default 512
  9: optional Conflict conflict          // fixed at creation; default LWW
  // A restore or copy is filling it, or was interrupted; a mark of what it is filled from, not 0.
  // Absent: it is whole.
  10: optional i64 filled_from
  110: optional Consistency consistency  // EVENTUAL: of requests that name none; default QUORUM
  // Mode EVENTUAL with 10 to 100 replicas: this field has the number, and `replicas` is 9.
  111: optional i32 many_replicas
  // Versions kept of each key, the newest included; at most 1000. Absent or 0: no history. Needs
  // cluster version 2. An older node ignores it, so check the reply of keyspace_create.
  200: optional i32 keep_versions
  // With keep_versions: a version is also dropped this long after it was replaced. Absent: never.
  201: optional i64 keep_for_ms
  202: optional i32 history_epoch        // set by the cluster; grows when those two change
}
enum NodeState {
  JOINING = 1,  // it has slots, and is still being filled
  UP = 2,
  LEAVING = 3,  // it has no slots, and serves what others do not have yet
  REMOVED = 4,  // its id never comes back
}
struct NodeInfo {
  1: optional i64 id
  2: optional string name         // of its certificate
  3: optional string address      // HOST:PORT for clients
  4: optional string rack
  5: optional string peer_address // HOST:PORT for nodes
  6: optional i32 weight          // its share of the slots, as to the others'; absent: 100
  7: optional NodeState state     // absent: UP
  // Its data directory, by a random number above 0 that was made with it; absent: not known.
  8: optional i64 directory
  // The epoch of the map that first had this directory in the place of another one, with which all
  // that the node had promised was lost; absent: it is the node's first.
  9: optional i64 directory_since
  // It was down for longer than heal_after_ms, so it has no slots until it returns; absent: false.
  30: optional bool is_out
  // The tokens that it gave up when it became out or LEAVING. It gets them back if it returns.
  31: optional list<i32> former_slots
}
// Strong keyspaces of equal replicas and write_ack: they share a replicated log for each slot.
struct ReplicaClass {
  1: optional i32 replicas
  2: optional WriteAck write_ack  // absent: MAJORITY
  3: optional i64 founder         // of maps without `founders`: the only one
  4: optional bool founded        // they are made; absent: false
  5: optional list<i64> founders  // the nodes that make its logs, together
  6: optional i64 since           // epoch of the map that first had it; absent: 0
  30: optional list<i64> absent_founders  // were down when it became founded
  150: optional i32 id  // 256 to 65535, never reused; absent: it follows from the first two fields
}
// Cluster-wide settings for healing and data movement.
struct ClusterPolicy {
  // How long a node may be down before its replicas are rebuilt; 0: never; absent: 10 minutes.
  1: optional i64 heal_after_ms
  // Healing is suspended until this wall-clock time, in ms since 1970; absent: 0.
  2: optional i64 maintenance_until_ms
  // What each node may send to new replicas; 0: unlimited; absent: 64 MiB.
  3: optional i64 move_bytes_per_second
}
// The Raft groups of one keyspace whose replication factor was altered.
struct DedicatedClass {
  1: optional i32 id              // 256 to 65535, never reused
  2: optional i32 keyspace_id
  3: optional i32 replicas
  4: optional WriteAck write_ack  // absent: MAJORITY
  5: optional i32 parent          // id of the shared class that the keyspace was split from
  6: optional bool splitting      // some slots may still be in the shared class; absent: false
  7: optional i64 since           // epoch of the map that first had it
}
// A copy of the ring that determines the replicas of EVENTUAL keyspaces.
struct EventualLayout {
  1: optional list<i32> token_slots  // as in ClusterMapReply; both absent: the map's own tokens
  2: optional list<i64> token_nodes
  3: optional map<i64, string> racks  // by node; nodes without a rack are left out
  4: optional map<i32, i32> replicas  // by keyspace id
}
struct EventualPlacement {
  1: optional i64 epoch              // of the map in which a move last began or ended
  2: optional EventualLayout current_layout  // holds the data
  3: optional EventualLayout next_layout     // the data is being copied to it; absent: no move
  300: optional binary pinned  // slots that could not move yet; kvnode/placement/slot_lists.h
  301: optional binary strays  // former replicas that may still have a copy; absent: any node may
}
struct ClusterMapRequest {}
struct ClusterMapReply {
  1: optional string cluster_id
  2: optional i64 epoch           // grows with every change of the map
  3: optional i32 ring_size       // slots
  4: optional list<NodeInfo> nodes
  // The ring: on slot token_slots[i] node token_nodes[i] has a virtual node. By slot.
  5: optional list<i32> token_slots
  6: optional list<i64> token_nodes
  7: optional list<Keyspace> keyspaces
  8: optional list<ReplicaClass> classes
  9: optional i32 keyspace_id_next  // all ids below were given out; absent: 1
  20: optional i32 cluster_version  // never decreases; every node supports it; absent: 1
  30: optional ClusterPolicy policy
  31: optional list<i64> full_nodes  // nearly out of space, so they get no new replicas
  40: optional list<DedicatedClass> dedicated_classes
  41: optional i32 class_id_next    // the next class id to assign; absent: 256
  210: optional i64 recovery_epoch  // of the last forced recovery; absent: there was none
  110: optional EventualPlacement eventual  // absent: there is no EVENTUAL keyspace
}

struct KeyspaceCreateRequest {
  1: optional Keyspace keyspace          // without id
  2: optional i32 deadline_ms
  140: optional Caller caller
}
struct KeyspaceCreateReply {
  1: optional Keyspace keyspace          // with all defaults and the id
}
struct KeyspaceListRequest {
  // Whether an `unconfirmed` list will do; otherwise UNAVAILABLE. Absent: false, except for
  // Metaring's own clients up to 0.2.0, and at a node that has seen no majority since its start.
  1: optional bool accept_unconfirmed
}
struct KeyspaceListReply {
  1: optional list<Keyspace> keyspaces   // by name; clients see those that they have a grant for
  2: optional bool unconfirmed  // it can lack recent changes: the map's leader is unreachable
}
struct KeyspaceDropRequest {
  1: optional string name
  2: optional i32 deadline_ms
  140: optional Caller caller
  141: optional i32 unfinished_id  // STALE unless the keyspace has this id, and has `filled_from`
}
struct KeyspaceDropReply {}
struct KeyspaceFinishRequest {  // ends a restore or copy: removes `filled_from`, if it is there
  1: optional string name
  2: optional i32 deadline_ms
  140: optional Caller caller
  141: optional i32 keyspace_id  // STALE unless the keyspace has this id
}
struct KeyspaceFinishReply {}
// Changes the settings that are present. The reply comes when the cluster map has the new values;
// replicas are added or removed, and history is trimmed, in the background. Cluster version 2.
struct KeyspaceAlterRequest {
  1: optional string name
  2: optional i32 replicas        // 1 to 9; mode EVENTUAL: up to the number of nodes, at most 100
  3: optional i32 deadline_ms
  140: optional Caller caller
  200: optional i32 keep_versions // 0 turns history off and deletes it
  201: optional i64 keep_for_ms   // 0: no age limit
}
struct KeyspaceAlterReply {}

// What a client may do in a keyspace; each level has those before it. Admins need no grant.
enum Access {
  READ = 1,
  WRITE = 2,
  ADMIN = 3,  // also: create, change and drop the keyspace
}
struct Grant {
  1: optional string client    // the CN of its certificate
  2: optional string keyspace  // a name, or "*": every keyspace
  3: optional Access access    // absent in grant_set: the grant is taken away
}
struct GrantSetRequest {
  1: optional Grant grant
  140: optional Caller caller
}
struct GrantSetReply {}
struct GrantListRequest {
  1: optional string client    // absent: all
  2: optional bool accept_unconfirmed  // as in KeyspaceListRequest
}
struct GrantListReply {
  1: optional list<Grant> grants  // by client, then keyspace
  2: optional bool unconfirmed    // as in KeyspaceListReply
}

struct StatsRequest {}
struct StatsReply {
  1: optional map<string, i64> counters  // by name, as metaring(7) lists them
}

// --- nodes and replicas --------------------------------------------------------------------------

// Of a node that waits to be taken into a cluster: it makes a new one, of itself alone.
struct ClusterInitRequest {
  // Slots, 1 to 16384, fixed for ever: at least 16 for each node ever expected; absent: 1024.
  1: optional i32 ring_size
  20: optional i32 cluster_version  // absent: the highest that the node supports
}
struct ClusterInitReply {
  1: optional string cluster_id
}
// Adds a waiting node, which then receives its replicas. May be repeated. CONFLICT: it is a member
// on an empty data directory, and its old one may hold the last copy of some data.
struct NodeAddRequest {
  1: optional string peer_address  // HOST:PORT of its nodes' listener
  2: optional i32 weight           // its relative share of the slots; absent: 100, or what it has
  3: optional i32 deadline_ms
  30: optional i64 replaces  // leaves, and passes on its slots and weight; cluster version 2
  140: optional Caller caller
  150: optional list<string> more_peer_addresses  // up to 127 that join together; 0.2 ignores them
  300: optional bool give_up_old_directory  // readmit such a member anyway; absent: false
}
struct NodeAddReply {
  1: optional NodeInfo node
  150: optional list<NodeInfo> more_nodes  // those of more_peer_addresses
}
// Raises the cluster version. This cannot be undone: older nodes are refused from then on.
// CONFLICT, naming the nodes: some do not support the version or do not answer; nothing changed.
struct ClusterUpgradeRequest {
  1: optional i32 cluster_version  // absent: the highest that the answering node supports
  2: optional list<i64> without    // nodes that need not answer; absent: none
  3: optional i32 deadline_ms
  140: optional Caller caller
}
struct ClusterUpgradeReply {
  1: optional i32 cluster_version  // now in force
}
// Begins to remove a node: it is LEAVING until other nodes have its replicas, and then REMOVED. May
// be repeated. This and the next two requests need cluster version 2.
struct NodeRemoveRequest {
  1: optional i64 node
  2: optional bool force           // even if fewer nodes remain than a keyspace has replicas
  3: optional bool cancel          // keep a LEAVING node instead
  4: optional i32 deadline_ms
  140: optional Caller caller
  150: optional list<i64> more_nodes  // that leave together; 0.2 ignores them
}
struct NodeRemoveReply {}
// Changes the fields that are present.
struct NodeUpdateRequest {
  1: optional i64 node
  2: optional i32 weight           // 0 to 10,000; 0: it holds no slots
  3: optional string rack
  4: optional bool force           // as in NodeRemoveRequest, for weight 0
  5: optional i32 deadline_ms
  140: optional Caller caller
}
struct NodeUpdateReply {}
// Changes the settings that are present (ClusterPolicy).
struct ClusterConfigureRequest {
  1: optional i64 heal_after_ms    // 0, or 5 s to a year
  2: optional i64 maintenance_ms   // from now; 0: end it; negative: until it is ended
  3: optional i64 move_bytes_per_second  // 0, or at least 1 MiB
  4: optional i32 deadline_ms
  140: optional Caller caller
}
struct ClusterConfigureReply {
  1: optional ClusterPolicy policy  // after the change
}

enum Liveness {
  ALIVE = 1,
  SUSPECT = 2,  // it was silent for a while, or its connection broke
  DEAD = 3,     // it is taken for gone until it is heard of
}
// What the answering node thinks of another one.
struct PeerView {
  1: optional i64 node
  2: optional Liveness liveness
  3: optional i64 silent_ms        // since it was last heard of
}
// An option of a node's configuration, and what it is now.
struct Setting {
  1: optional string name         // "limits.writes_max"
  2: optional string value        // as TOML has it
  3: optional bool shared         // all nodes of a cluster should have the same; absent: false
}
// A replica that its node no longer runs, because going on could make it diverge. Its data is kept.
struct StoppedReplica {
  1: optional i32 group            // 32 bits
  2: optional string reason        // one sentence for a person
}
// A node's part in the EVENTUAL keyspaces.
struct EventualStatus {
  1: optional i64 hints            // writes that it keeps for replicas that were unreachable
  2: optional i64 hint_bytes
  // It has every write that the other replicas had at this time, in ms since 1970. Absent: it has
  // not compared with all of them since it started or since slots last moved.
  3: optional i64 agreed_at_ms
  4: optional i64 incoming         // slots that are being refilled after it lost its data
  5: optional i64 outgoing         // slots that it still has to copy to other nodes, or to erase
  6: optional string failure       // why it does not serve these keyspaces; absent: it does
  300: optional binary unfilled    // slots that `incoming` counts; kvnode/placement/slot_lists.h
  310: optional i64 damaged        // records with a wrong checksum that are not repaired yet
  311: optional string damaged_keyspace  // of one of them
  312: optional binary damaged_key       // its first 256 bytes
  // The time of the highest stored stamp, in ms since 1970, if it is beyond the skew limit.
  313: optional i64 future_stamp_ms
  314: optional string future_keyspace   // that has this stamp
}
struct NodeStatusRequest {
  1: optional bool settings       // the reply is to have them; absent: false
}
struct NodeStatusReply {
  1: optional i64 node
  2: optional i64 map_epoch        // of the map that it goes by
  3: optional i64 replicas         // that it holds, of all slots and classes
  4: optional i64 leaders          // of them, those that it leads
  // Of those, slots whose replicas are not yet where the ring wants them, or not all up to date.
  5: optional i64 under_replicated
  6: optional i64 lag_max          // of those, the most entries that a replica is behind
  7: optional i64 damaged          // of its replicas, those that wait for repair from their leader
  8: optional i64 bytes_used       // of the store
  9: optional i64 bytes_quota
  10: optional i64 clock_ms        // wall clock of the node, since 1970
  // Those whose silence would say something: all; of a node that has no replica of the cluster map,
  // in a cluster of more than 17, only those that have one.
  11: optional list<PeerView> peers
  12: optional bool leads_map      // it leads the cluster map
  13: optional list<Setting> settings
  20: optional i32 cluster_version_max  // the highest that this node supports; absent: 1
  21: optional string software     // as in HelloReply; absent: not reported
  22: optional i64 stopped         // replicas that this node has stopped; absent: 0
  23: optional list<StoppedReplica> stopped_replicas  // the first 16 of them
  30: optional i64 moving          // groups that it leads whose members differ from the ring's
  // Of the map's leader: groups of the whole cluster that are not known to match the ring.
  31: optional i64 cluster_moving
  110: optional EventualStatus eventual  // absent: there is no EVENTUAL keyspace
}

// Compares the answering node's slots of an EVENTUAL keyspace with their other replicas, and
// exchanges the records that differ.
struct KeyspaceRepairRequest {
  1: optional string name
  2: optional bool start           // absent: only report progress
}
struct KeyspaceRepairReply {
  1: optional bool running
  // Of the last pass: pairs of a slot and a peer. Absent: there was none since the node started.
  2: optional i64 slots
  3: optional i64 slots_done       // the failed ones included
  4: optional i64 slots_failed     // the peer did not answer, or the slot moved
  5: optional i64 records          // that the node sent
  6: optional i64 bytes            // the same, digests included
  7: optional i64 records_checked  // against their checksums. Absent: the node is too old to check.
  8: optional i64 damage_found     // records that the node found damaged or missing in this pass
  9: optional i64 damaged          // its damaged records that are not repaired yet
}

// Compares the replicas of the groups that the node leads, at the same log index. A group is one
// slot of one replica class: its id is the class times 65536 plus the slot. Cluster version 2.
struct ReplicaVerifyRequest {
  1: optional bool start           // absent: only report progress
  2: optional list<i32> groups     // with start; absent or empty: all
}
enum CheckOutcome {
  EQUAL = 1,
  INCOMPLETE = 2,  // some replicas were not compared
  DAMAGED = 3,     // a replica has a wrong checksum, and is rebuilt if there is another
  DIVERGED = 4,    // intact replicas differ, and the group is stopped
}
struct GroupCheck {
  1: optional i32 group
  2: optional CheckOutcome outcome
  3: optional list<i64> damaged    // nodes
  4: optional list<i64> missing    // nodes that were not compared
  5: optional i64 records
}
struct ReplicaVerifyReply {
  1: optional i64 pending          // groups without a result yet
  2: optional list<GroupCheck> checks  // once nothing is pending
  3: optional list<i32> held       // with start: every group that has a replica on this node
}

// Without a group: lists the node's replicas that are diverged or incomplete. With a group: saves
// the replica's records in a file on the node, unless `keep` is set.
struct ReplicaResolveRequest {
  1: optional i32 group
  2: optional bool discard         // then replace the diverged replica by an empty one
  3: optional bool keep            // the group continues from this replica
}
struct HeldCopy {
  1: optional i32 group
  2: optional bool diverged
  3: optional bool incomplete      // it lost records with a damaged page
  4: optional i64 applied
  5: optional i32 voters           // of its group
  6: optional list<i32> keyspaces  // ids
}
struct ReplicaResolveReply {
  1: optional list<HeldCopy> copies
  2: optional string file          // empty: the replica has no records
}

// Rewrites the node's data file without free pages, and trims its log. Cluster version 2.
struct StoreCompactRequest {
  1: optional bool start           // absent: only report progress
}
struct StoreCompactReply {
  1: optional bool running
  2: optional i64 finished         // compactions since the node started, failed ones included
  3: optional string error         // why the last one failed
  4: optional i64 disk_bytes       // taken by the data file and the log
}

// What the answering node has of the slot of a key.
struct SlotStatusRequest {
  1: optional Target target
  2: optional binary key           // absent: the empty key
}
enum ReplicaRole {
  NONE = 0,      // no replica here
  FOLLOWER = 1,
  CANDIDATE = 2,
  LEADER = 3,
}
struct ReplicaView {
  1: optional i64 node
  2: optional bool voter           // else a learner
  3: optional i64 match            // the last entry that it is known to have; by the leader alone
}
// One replica's copy of a key of an EVENTUAL keyspace.
struct KeyCopy {
  1: optional i64 node
  2: optional bool answered        // absent: it is unreachable, and so are the fields from 4 on
  3: optional bool incoming        // the slot is still being copied to it
  4: optional bool damaged         // its record has a wrong checksum
  5: optional i64 version          // of the newest write or delete; absent: it has no record
  6: optional i32 values           // 0: a tombstone; more than 1: siblings
  7: optional i64 digest           // equal on replicas that agree; 64 bits
  8: optional list<i64> hints_for  // nodes that it still has to send the key to
}
struct SlotStatusReply {
  1: optional i32 slot
  2: optional list<i64> replicas   // where the ring wants them, the preferred leader first
  3: optional ReplicaRole role     // of the answering node
  4: optional i64 leader           // node, as far as known
  5: optional i64 term
  6: optional i64 applied          // entry up to which the answering replica has everything
  7: optional list<ReplicaView> members  // as the answering replica knows them
  8: optional i64 version          // of the key's record in the answering replica; absent: none
  110: optional list<KeyCopy> copies  // mode EVENTUAL, where `role` is NONE: of every replica
}

// Hands the leadership of a slot on; asked of its leader. Done when the reply comes.
struct TransferLeaderRequest {
  1: optional Target target
  2: optional binary key           // whose slot; absent: the empty key
  3: optional i64 node             // that is to lead: a voter of the slot
}
struct TransferLeaderReply {}

// --- recovery from the loss of a majority --------------------------------------------------------
// A group id is the class id times 65536 plus the slot. Group 0 holds the cluster map.

// Lists the replicas on the answering node, in the order of their group ids. Needs no majority.
struct ReplicaListRequest {
  1: optional i64 first_group     // absent: 0
}
struct ReplicaReport {
  1: optional i64 group
  2: optional i64 term
  3: optional i64 last_index      // of its log
  4: optional i64 last_term
  5: optional list<i64> voters    // of the latest configuration in its log
  6: optional list<i64> in_sync   // the voters that all_in_sync waits for
  7: optional bool leads          // and has committed an entry in its term
  8: optional bool damaged        // it cannot vote until a leader has repaired it
  9: optional bool left           // it knows that it was removed from the group
  10: optional list<i32> unsplit  // dedicated classes whose data is still in this replica
  11: optional bool stopped       // it takes no part in the group until an operator intervenes
}
struct ReplicaListReply {
  1: optional list<ReplicaReport> replicas  // at most 2048
  2: optional i64 next_group      // first_group of the next page; absent: this is the last page
  3: optional i64 map_epoch
  4: optional list<i64> alive     // the peers that the node has heard from recently
}

enum RecoveryAction {
  FORCE = 1,          // make this replica the only voter of the group
  SPLIT_KEEP = 2,     // the leader of the parent group creates the group from the data that it has
  SPLIT_DISCARD = 3,  // the leader of the parent group drops its outdated data of the group
}
struct RecoveryOrder {
  1: optional i64 group
  2: optional RecoveryAction action
  3: optional i64 last_index      // FORCE: the order is skipped unless the log still ends here
  4: optional i64 last_term
  5: optional i64 term            // FORCE: the highest term of any surviving replica
  6: optional list<i64> learners  // FORCE: the other surviving replicas
}
// One step of `kvctl cluster recover`, on the answering node. It can lose acknowledged writes.
// Orders that do not apply are skipped: list the replicas again to see the result. CONFLICT: a lost
// node is alive, or an order for a slot came before the lost nodes were fenced.
struct ClusterRecoverRequest {
  1: optional list<i64> lost      // node ids; empty if only data was lost
  2: optional list<RecoveryOrder> orders  // at most 2048
  3: optional bool fence          // after the orders, mark the lost nodes as removed in the map
  4: optional bool settle         // then resolve prepared transactions in the slots led here
  5: optional i32 deadline_ms
}
struct ClusterRecoverReply {
  1: optional i64 settled         // transactions resolved
  2: optional bool unsettled      // some could not be resolved yet; ask again
}

service Kv {
  HelloReply hello(1: HelloRequest request) throws (1: KvError error)

  GetReply get(1: GetRequest request) throws (1: KvError error)
  MultiGetReply multi_get(1: MultiGetRequest request) throws (1: KvError error)
  ScanReply scan(1: ScanRequest request) throws (1: KvError error)

  PutReply put(1: PutRequest request) throws (1: KvError error)
  // Thrift reserves the word "delete".
  DeleteReply delete_key(1: DeleteRequest request) throws (1: KvError error)
  TransactReply transact(1: TransactRequest request) throws (1: KvError error)
  StageReply stage(1: StageRequest request) throws (1: KvError error)

  CheckpointCreateReply checkpoint_create(1: CheckpointCreateRequest request)
      throws (1: KvError error)
  CheckpointRenewReply checkpoint_renew(1: CheckpointRenewRequest request) throws (1: KvError error)
  CheckpointDropReply checkpoint_drop(1: CheckpointDropRequest request) throws (1: KvError error)

  HealthCheckReply health_check(1: HealthCheckRequest request) throws (1: KvError error)
  ClusterMapReply cluster_map(1: ClusterMapRequest request) throws (1: KvError error)
  StatsReply stats(1: StatsRequest request) throws (1: KvError error)

  KeyspaceCreateReply keyspace_create(1: KeyspaceCreateRequest request) throws (1: KvError error)
  KeyspaceListReply keyspace_list(1: KeyspaceListRequest request) throws (1: KvError error)
  KeyspaceDropReply keyspace_drop(1: KeyspaceDropRequest request) throws (1: KvError error)
  KeyspaceFinishReply keyspace_finish(1: KeyspaceFinishRequest request) throws (1: KvError error)
  KeyspaceAlterReply keyspace_alter(1: KeyspaceAlterRequest request) throws (1: KvError error)
  KeyspaceRepairReply keyspace_repair(1: KeyspaceRepairRequest request) throws (1: KvError error)

  GrantSetReply grant_set(1: GrantSetRequest request) throws (1: KvError error)
  GrantListReply grant_list(1: GrantListRequest request) throws (1: KvError error)

  ClusterInitReply cluster_init(1: ClusterInitRequest request) throws (1: KvError error)
  ClusterUpgradeReply cluster_upgrade(1: ClusterUpgradeRequest request) throws (1: KvError error)
  NodeAddReply node_add(1: NodeAddRequest request) throws (1: KvError error)
  NodeRemoveReply node_remove(1: NodeRemoveRequest request) throws (1: KvError error)
  NodeUpdateReply node_update(1: NodeUpdateRequest request) throws (1: KvError error)
  ClusterConfigureReply cluster_configure(1: ClusterConfigureRequest request)
      throws (1: KvError error)
  NodeStatusReply node_status(1: NodeStatusRequest request) throws (1: KvError error)
  ReplicaVerifyReply replica_verify(1: ReplicaVerifyRequest request) throws (1: KvError error)
  ReplicaResolveReply replica_resolve(1: ReplicaResolveRequest request) throws (1: KvError error)
  StoreCompactReply store_compact(1: StoreCompactRequest request) throws (1: KvError error)
  SlotStatusReply slot_status(1: SlotStatusRequest request) throws (1: KvError error)
  ReplicaListReply replica_list(1: ReplicaListRequest request) throws (1: KvError error)
  ClusterRecoverReply cluster_recover(1: ClusterRecoverRequest request) throws (1: KvError error)
  TransferLeaderReply transfer_leader(1: TransferLeaderRequest request) throws (1: KvError error)
}
