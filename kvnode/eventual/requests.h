// SPDX-License-Identifier: Apache-2.0
//
// The requests that the driver serves and the reports that it gives, as plain values.
#ifndef METARING_KVNODE_EVENTUAL_REQUESTS_H_
#define METARING_KVNODE_EVENTUAL_REQUESTS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/placement/by_keyspace.h"
#include "kvnode/placement/keyspace.h"
#include "kvnode/state/command.h"
#include "kvnode/state/versions.h"

namespace metaring::eventual {

// Called exactly once, from a call of the driver, on its thread. It must not call the driver.
template <typename T>
using Done = std::function<void(Result<T>)>;

struct Target {
  KeyspaceId keyspace{};
  std::optional<placement::Consistency> level = std::nullopt;  // none: the keyspace's default
};

struct WriteRequest {
  Target target{};
  Bytes key{};
  std::optional<Bytes> value = std::nullopt;  // none: a delete
  state::Codec codec = state::Codec::kNone;
  // With siblings, a delete without a context removes what a read at its level returns.
  state::WriteOrder order{};
};

// One replica's copy of a key.
struct ReplicaVersion {
  NodeId node{};
  bool incoming = false;            // it is only in the replica set that the slot moves to
  bool answered = false;            // the fields below are valid
  bool filling = false;             // it lost its disk and has not caught up yet
  bool damaged = false;             // its record has a wrong checksum
  uint64_t stamp = 0;               // of the newest write or delete; 0: it has no record
  uint32_t values = 0;              // 0 for a tombstone, more than 1 for siblings
  uint64_t digest = 0;              // equal on replicas that agree
  std::vector<NodeId> hints_for{};  // nodes that it still has to send this key to
};

// How far this node has checked its own records in a repair pass.
struct CheckProgress {
  bool running = false;
  uint64_t records = 0;
  uint64_t damage_found = 0;  // records that were damaged or missing
};

// This node's part of a repair pass: it sends each other replica of its slots what that one lacks.
// A keyspace is repaired once every node has finished its part.
struct RepairProgress {
  uint64_t pass = 0;    // counts the calls of StartRepair since the node started; 0: none
  uint64_t total = 0;   // pairs of a slot and a peer
  uint64_t done = 0;    // of these
  uint64_t failed = 0;  // of these: the peer was down or refused, or the slot moved
  uint64_t records_sent = 0;
  uint64_t bytes_sent = 0;
  CheckProgress check{};
  uint64_t unrepaired = 0;  // damaged records and unfilled slots, at present

  bool finished() const { return done + failed == total && !check.running; }
};

struct KeyspaceStatus {
  KeyspaceId keyspace{};
  uint32_t slots = 0;          // that this node is a replica of
  uint32_t slots_filling = 0;  // of these: not readable until other replicas have refilled them
  uint32_t slots_to_send = 0;  // that it still has to copy to new replicas, or to erase
  uint64_t records = 0;        // with tombstones
  uint64_t tombstones = 0;
  uint64_t hints = 0;
  // Wall clock. This node has everything that the other replicas had at that time. 0: it has not
  // heard from all of them since it started or since the last move.
  int64_t agreed_at_ms = 0;
  RepairProgress repair{};
  uint64_t damaged = 0;  // records that are not repaired yet
  Bytes damaged_key{};   // the start of the key of one of them
  // Wall clock. The highest stamp that the node has met since its start, if it is beyond the skew
  // limit, and else 0.
  int64_t future_stamp_ms = 0;
  placement::SlotSet unfilled{};  // the slots that `slots_filling` counts
  // Empty while the move makes progress on this node. Otherwise the slots that are left to copy, to
  // receive or to hand over.
  placement::SlotSet stuck{};
  bool has_doubts = false;  // ClockWitness::Doubts, of any slot
  // An lww slot has future stamps, and a node that may have a copy of it is unreachable.
  bool has_blocked_keys = false;
};

// Totals since the node started.
struct Counters {
  uint64_t hints_stored = 0;
  uint64_t hints_delivered = 0;
  uint64_t hints_dropped = 0;  // over Options::hint_bytes_max
  uint64_t read_repairs = 0;
  uint64_t sync_records_sent = 0;  // by anti-entropy, repair and moves
  uint64_t sync_bytes_sent = 0;    // the same, with digests
  uint64_t tombstones_purged = 0;
  uint64_t stamps_refused = 0;  // beyond the skew limit
  uint64_t records_damaged = 0;
  uint64_t packets_malformed = 0;
  uint64_t slots_given_up = 0;  // Options::gives_up_lost_slots
  uint64_t scrubbed_bytes = 0;
  uint64_t rollbacks = 0;  // a peer has found this node's store to be an older copy
};

struct DriverStatus {
  // Equals EventualPlacement::epoch once this node's moving slots are filled, and copied to their
  // next replicas. 0 before that.
  int64_t streamed_epoch = 0;
  // It holds slots that it is no replica of. They may contain the only copy of a write, so the node
  // must not be removed yet. True until the first map is set.
  bool holds_stray_data = true;
  std::map<NodeId, uint64_t> hints{};  // by the node that they are for
  uint64_t hint_bytes = 0;
  std::vector<KeyspaceStatus> keyspaces{};
  Counters counters{};
};

}  // namespace metaring::eventual

#endif  // METARING_KVNODE_EVENTUAL_REQUESTS_H_
