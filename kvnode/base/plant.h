// SPDX-License-Identifier: Apache-2.0
//
// Plant: bugs on purpose, each at the one place that prevents it, so that the simulator can show
// that it would find them (tests/sim/plants_test.cc). They exist only where METARING_PLANTS is
// defined: a second compilation of a few libraries, for that test alone. Everywhere else IsPlanted
// is a constant, and nothing is left of them.
#ifndef METARING_KVNODE_BASE_PLANT_H_
#define METARING_KVNODE_BASE_PLANT_H_

#include <cstdint>

namespace metaring {

enum class Plant : uint8_t {
  kNone,
  kAckBeforeSync,         // the log is written, and its sync left out
  kVoteNotSaved,          // the term is, the vote is not
  kReadUnproven,          // whoever once led serves reads, without a lease or a round
  kReadBeforeOwnTerm,     // a new leader serves reads before it knows what is committed
  kSnapshotInTwoTxns,     // the applied index is there before all of the state is
  kIndexInOtherTxn,       // the applied index stands in the Txn behind that of its data
  kCommittedTruncated,    // a late message cuts what came behind it, although nothing contradicts
  kOutcomesLeftOut,       // a snapshot has no outcomes of requests
  kLeaseCheckedTooEarly,  // by a time of before the read instead of after it
  kLeaseOfLaterEpoch,     // a promise to a later leader's term prolongs an ended one
  kOverlayDropped,        // before LMDB has what is in it
  kReturnBelieved,        // a replica whose disk was replaced votes and counts at once
  kLatePrepareAccepted,   // of a transaction that is over
  kOrphansKept,           // locks whose transaction nobody decides any more
  kCompareNotLocked,      // what is compared may be written before the transaction is
  kAnswerUndecided,       // a commit is answered when everything is prepared
  kSettledTwice,          // adds and maxes are applied each time that it is said
  kTermNotWaitedFor,      // a volume is changed while its only mount may answer from memory
  kRemovedUndrained,      // a leaving node is removed while groups still count on it
  kLateFounderBelieved,   // a founder that creates its replica again votes with an empty log
  kMemberErased,          // a replica that the ring does not want is erased while it still votes
  kTargetNotRenewed,      // a change of voters keeps waiting for a node that the ring has dropped
  kRecallNotAwaited,      // a write goes ahead before read leases are released
  kReadPassesWriteLease,  // a read does not wait for another session's buffered writes
  kReclaimNotAwaited,     // a new leader serves before the sessions have reclaimed their leases
  kFenceIgnored,          // a flush lands although its lease has ended
  kGrantDuringWrite,      // a lease is granted while a conflicting write is in the log
  kGrantOnLockedKey,      // a lease is granted on a key that a prepared transaction will write
  kSessionExpiresEarly,   // a leader ends a session that its client still relies on
  kOldLeadersGrantKept,   // a client accepts a grant that its reclaim has already left out
  kGrantNotLogged,        // a lease counts as logged although no mark covers it
  kGraceNotAwaited,       // a new leader writes while provisional leases may be valid
  kProvisionalReclaimed,  // a client reclaims a lease that no leader has logged
  kHeldMarkDropped,       // a directory's mark is dropped while it alone covers a lease
  kCountdownNotReset,     // a session is renewed beyond what the log says it has left
  kCountdownNotLogged,    // each new leader waits for a whole term again
  kWholeSlotAwaited,      // a new leader makes all requests wait for a dead session
  // Old copies of a data directory.
  kTermWithoutId,  // two leaders of one term write entries that log matching takes for equal
  kCopyVotes,      // the marks of an old copy are accepted, so its replicas vote
  // Value files (tests/sim/value_plants_test.cc).
  kReclaimedUnderReader,   // a value's space is freed while a view can still read it
  kHoleCutsValue,          // a hole takes the last page of a value
  kHoleInLog,              // holes are punched into a segment that the log still uses
  kSharedSegmentRecycled,  // the log overwrites a segment that is a value file
  kLiveFileRemoved,        // a value file is removed although it still holds one value
  // Snapshots.
  kSnapshotNotStill,   // a cut counts although slots were written to meanwhile
  kKeptNotHandedDown,  // deleting a snapshot erases records that an older one needs
  // Watches.
  kSettleNotListed,   // the change list omits what a cross-slot transaction settles
  kTrimmedGapHidden,  // a cursor before the oldest commit goes on from there
  // Write-back mounts.
  kBarrierNotAwaited,      // a barrier returns before its batches are committed
  kBatchUnfenced,          // a batch is committed although its leases have ended
  kWriteThroughOvertakes,  // a change is written through ahead of those that are buffered
  kInheritedKept,          // new directories stay buffered after their parent's lease is released
  kReleasedUnflushed,      // a recalled lease is released before its batches are committed
  kReplayUnchecked,        // a batch is replayed over what another client has changed
  // The core of a mount.
  kReleasedUnderFlush,  // the last close releases a write lease that the next flush names
  kGrantIgnored,        // buffered changes do not use their grant on a full disk
  kLateFlushDiscarded,  // a file's changes are discarded because its lease has expired
  kLateBatchDiscarded,  // the same for the batches of write-back mode
  kLateFlushUnchecked,  // a late flush overwrites what another client has written
  kLossNotReported,     // fsync succeeds after a loss
  kLossNotRescued,      // lost changes are not saved
  kLostFileRenamed,     // a file whose content was lost can replace another
  kPagesKept,           // the kernel keeps pages that another client has changed
  // Eventual keyspaces (tests/sim/eventual/plants_test.cc).
  kReplyBeforeSync,    // a replica acknowledges records that are not on its disk
  kQuorumTooSmall,     // half of the replicas count as a quorum
  kNextSetIgnored,     // while a slot moves, only the old replicas count
  kPurgeUnconfirmed,   // a tombstone is purged although a replica has not confirmed it
  kPurgeUnfenced,      // records that were sent before a purge are accepted after it
  kStraysIgnored,      // tombstones are purged while a former replica still holds the slot
  kEmptyReplicaRead,   // a replica that lost its disk serves reads at once
  kErasedUndelivered,  // a former replica erases its slot without handing it over
  kRetryRestamped,     // a retry gets a new stamp
  kContextIgnored,     // a write replaces siblings that its client has not seen
};

#ifdef METARING_PLANTS
bool IsPlanted(Plant plant);  // the test's
#else
constexpr bool IsPlanted(Plant) {
  return false;
}
#endif

}  // namespace metaring

#endif  // METARING_KVNODE_BASE_PLANT_H_
