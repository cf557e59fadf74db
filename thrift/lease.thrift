// SPDX-License-Identifier: Apache-2.0
//
// Lease sessions, served on the clients' port from cluster version 2 on. Leases themselves are
// asked for and granted with reads and transactions (LeaseClaim in kv.thrift).
// kvnode/lease/README.md describes the protocol. The rules of kv.thrift apply.
include "kv.thrift"

namespace cpp metaring.wire
namespace py metaring.wire.lease

enum LeaseAction {
  RENEW = 1,
  JOIN = 2,     // register in the slot, in place of any registration with a lower serial
  RECLAIM = 3,  // renew, and list all leases for the leader of `raft_term`
  LEAVE = 4,
}
struct LeaseReport {
  1: optional i32 slot
  2: optional LeaseAction action            // absent: RENEW
  3: optional i64 serial                    // grows each time the session joins the slot
  4: optional i64 token                     // from the answer to JOIN
  5: optional i64 raft_term                 // RECLAIM
  6: optional list<kv.LeaseTerms> reclaimed // RECLAIM
  7: optional list<i64> released            // ids of leases
  260: optional list<i64> provisional       // ids of leases that the leader is to log
}

enum LeaseOutcome {
  RENEWED = 1,
  RECLAIM = 2,    // the leader has changed: send RECLAIM with `raft_term`
  GONE = 3,       // the session is not registered, and all its leases in the slot have ended
  ELSEWHERE = 4,  // this node does not lead the slot
  RETRY = 5,      // a change of the registration is not committed yet
  REJECTED = 6,   // JOIN: over a limit of the node, or the session belongs to another client
}
struct LeaseAnswer {
  1: optional LeaseOutcome outcome
  2: optional i64 token
  3: optional i64 raft_term
  4: optional i32 valid_ms        // RENEWED: counted from when the request was sent
  5: optional list<i64> recalled  // RENEWED: all leases whose release is awaited
  6: optional string ask          // ELSEWHERE: HOST:PORT of the leader, if known
  260: optional list<i64> confirmed  // RENEWED: those of the report's `provisional` that are logged
  // With `buffers`: how many bytes of writes the session may buffer. If the store is full by the
  // time they are sent, they may use its reserve (TransactRequest.frees_space).
  261: optional i64 granted_bytes
}

// One request renews the session in all slots that the node leads.
struct LeaseRenewRequest {
  1: optional kv.Target target
  2: optional i64 session         // not 0
  3: optional i32 term_ms         // JOIN: kept within 500 ms and 1 h; 20 s unless it may write
  4: optional bool may_write      // ignored without a write grant
  5: optional list<LeaseReport> reports  // at most one per slot
  6: optional bool buffers        // it buffers writes, and wants a grant of space
}
struct LeaseRenewReply {
  1: optional list<LeaseAnswer> answers  // one for each report, in their order
}

// A long poll. A second one of the same session ends the first. A lost reply only causes delay,
// because each renewal repeats the recalls.
struct LeaseWaitRequest {
  1: optional kv.Target target
  2: optional i64 session
  3: optional i32 wait_ms         // at most 60,000
}
struct LeaseNotice {
  1: optional i32 slot
  2: optional list<i64> recalled  // empty: renew this slot now
}
struct LeaseWaitReply {
  1: optional list<LeaseNotice> notices
}

// Ends a session in one slot without waiting for its term.
struct LeaseEvictRequest {
  1: optional kv.Target target
  2: optional i64 session
  3: optional i32 slot
}
struct LeaseEvictReply {
  1: optional bool existed
}

service Leases {
  LeaseRenewReply lease_renew(1: LeaseRenewRequest request) throws (1: kv.KvError error)
  LeaseWaitReply lease_wait(1: LeaseWaitRequest request) throws (1: kv.KvError error)
  LeaseEvictReply lease_evict(1: LeaseEvictRequest request) throws (1: kv.KvError error)
}
