// SPDX-License-Identifier: Apache-2.0
//
// Splits: one keyspace leaves a shared group (the parent) for a new group (the child), without
// copying data. CockroachDB splits ranges the same way.
//
// The split is an entry in the parent's log. A replica that applies it writes a marker and the
// child's record in the same store transaction. The child has the parent's members, owns the
// keyspace's keys where they are, and starts at the index and term of the entry. Record versions
// therefore keep growing, and request outcomes, locks and checkpoints carry over. The parent
// rejects later commands for the keyspace with kUnavailable.
//
// Store keys do not name a group, so one rule keeps the two groups apart: on a node with the marker
// the parent never writes the keyspace, and on a node without it the child has no replica.
// - A parent replica that skips the entry through a snapshot gets the marker with the snapshot. Its
//   node then joins the child with an empty replica.
// - A node without a parent replica writes the marker before it joins the child (ClaimKeyspace). If
// it
//   replays the parent's log later, it skips the keyspace's commands and the split.
// - The child starts only after its record is flushed, because recovery rejects log records of a
// group
//   that the store does not know.
#ifndef METARING_KVNODE_STRONG_GROUP_SPLIT_H_
#define METARING_KVNODE_STRONG_GROUP_SPLIT_H_

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/group/split_record.h"

namespace metaring::strong {

// Fills the SplitTable from the store, at startup. kCorrupt, kIo.
Status LoadSplits(Shared& shared);

// Call it for each replica that has been loaded or repaired.
void NoteRecovery(Shared& shared, const Group& group);

// As Engine::Split, Engine::AwaitsSplit and Engine::ClaimKeyspace.
Status ProposeSplit(Shared& shared, Group& parent, const SplitOrder& order);
bool AwaitsSplit(const Shared& shared, const SplitOrder& order);
bool ClaimKeyspace(Shared& shared, const SplitOrder& order);

// Applies the split entry at `index` of the parent, in the transaction that is committed next.
// Errors are the store's.
Status ApplySplit(Shared& shared, store::Txn& txn, Group& parent, raft::LogIndex index,
                  const SplitEntry& entry);

// Writes one pair of a snapshot of `group`, unless it belongs to a keyspace that has left the
// group.
void InstallPair(Shared& shared, store::Txn& txn, GroupId group, ByteView key, ByteView value);

// Call it once per round.
void ProposeDeferredSplits(Shared& shared);

// Whether every marker and child record is durable. If not, it asks for a flush.
bool FlushMarkers(Shared& shared);

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_SPLIT_H_
