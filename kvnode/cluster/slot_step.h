// SPDX-License-Identifier: Apache-2.0
//
// SlotStep: what one node asks the leader of a group for a transaction over several slots or for a
// checkpoint, and as slot_step of node.thrift. What comes in is trusted no more than what comes
// from a client.
#ifndef METARING_KVNODE_CLUSTER_SLOT_STEP_H_
#define METARING_KVNODE_CLUSTER_SLOT_STEP_H_

#include <node_types.h>

#include <chrono>
#include <optional>
#include <vector>

#include "kvnode/base/ids.h"
#include "kvnode/base/result.h"
#include "kvnode/cluster/peer_wire.h"
#include "kvnode/lease/access.h"
#include "kvnode/state/checkpoint.h"
#include "kvnode/state/txn.h"

namespace metaring::cluster {

// About a checkpoint of the keyspace.
struct CheckpointStep {
  // Questions for the leader of the group. All but the first need cluster version 3.
  enum class Ask : uint8_t {
    kStill = 0,    // Applied::succeeded is state::IsStill
    kRecall = 1,   // recalls all write leases, and grants none for a while; kBusy: some are left
    kFlushed = 2,  // as kStill, but kBusy if a write lease exists; they are granted again
    kList = 3,     // Applied::reads has the encoded list of snapshots
    kHeld = 4,     // Applied::reads has (id(u64 LE) kept_bytes(varint))* of the pinned checkpoints
    kMark = 5,     // Applied::version is the mark of the checkpoint; 0: it is gone
  };
  state::CheckpointId id;
  // To any node, instead of a question: the checkpoint is in use, and new writes wait this long.
  std::optional<std::chrono::milliseconds> hold;
  Ask ask = Ask::kStill;
};
inline constexpr std::chrono::milliseconds kHoldMax{4'000};

// One of command, inquired, keys and checkpoint.
struct SlotStep {
  GroupId group;
  KeyspaceId keyspace;
  // Of a transaction, a checkpoint or a change list; an Expire or a Trim; or, from cluster version
  // 3 on, a change of the map.
  Bytes command;
  std::optional<state::TxnId> inquired;  // Applied::state is what it has come to
  std::vector<Bytes> keys;               // Applied::reads are their records
  std::optional<CheckpointStep> checkpoint;
  bool uses_reserve = true;  // of the command: it may, with a full store
  // Asks the receiver to pass the step on: to the group's leader if this is NodeId(), or to this
  // node if the step holds a checkpoint. Used from cluster version 2 on.
  std::optional<NodeId> relay_to;
  // Of a Prepare, an Expire or `keys`, in a keyspace that can have leases: what it waits for.
  std::optional<lease::Access> leases;
};

lease::Access ReadsOf(const std::vector<Bytes>& keys, lease::Claim claim);
// Of no session, so it waits for the leases of all.
lease::Access WritesOf(const std::vector<Bytes>& keys);

wire::SlotStepRequest ToWire(const Envelope& envelope, const SlotStep& step);
Envelope EnvelopeOf(const wire::SlotStepRequest& request);
// kInvalidArgument, naming the field. A command is one of those, of the group's slot, and within
// the limits of a transaction.
Result<SlotStep> FromWire(wire::SlotStepRequest&& request);

wire::SlotStepReply ToWire(state::Applied&& applied);
Result<state::Applied> FromWire(wire::SlotStepReply&& reply);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_SLOT_STEP_H_
