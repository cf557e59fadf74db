// SPDX-License-Identifier: Apache-2.0
//
// Divergence: replicas of one group that have committed different histories. Raft rules that out
// only while every disk keeps what it acknowledged. A node that was rolled back unnoticed can form
// a majority with a lagging one, and then the majority may be the side that lacks acknowledged
// writes. So no side wins by itself: every replica stops (group/stop.h), durably, and keeps its
// data until an operator chooses a copy.
//
// Log matching reveals it, because no two leaders share a term (raft/term.h): a Raft message
// contradicts a committed entry. Where no logs can be compared, histories are (group/history.h):
//
//   - A snapshot contains its history, and so do the heartbeats to a member that waits for one.
//   - A replica that has left its group is erased only after a member has sent its history.
//   - While a leader's log has terms without an id, as it has at cluster version 2, its history
//     accompanies its appends until the follower has accepted one.
//
// A leader that lacks a restored tail (group/restored_tails.h) has diverged too, if one of the
// voters was rolled back while this node was down.
//
// The scrub (scrubber.h) finds replicas that applied the same entries with different results.
//
// A replica that is older than the other's whole history cannot be compared. Its records are saved
// to a file, and it then counts as equal.
#ifndef METARING_KVNODE_STRONG_INTEGRITY_DIVERGENCE_H_
#define METARING_KVNODE_STRONG_INTEGRITY_DIVERGENCE_H_

#include <cstdint>
#include <string_view>

#include "kvnode/strong/group/history.h"
#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// Stops the replica and records that in the store. `evidence` is a clause for the operator.
void Diverge(Shared& shared, Group& group, std::string_view evidence);

// Compares the sender's history, which ends with `last`. True: it lacks entries that are committed
// here, and the replica has stopped. After an error, the sender's data must not be taken either.
Result<bool> DivergesFrom(Shared& shared, Group& group, NodeId sender, const History& history,
                          EntryId last);

// GroupMessage::history for an outgoing message; empty if its receiver need not compare.
Bytes HistoryToSend(Shared& shared, const Group& group, const raft::Message& message);

// Compares the history that a message carries, if any, and protects a restored tail from its
// entries. False: the message must be dropped.
bool AgreesWith(Shared& shared, Group& group, const GroupMessage& message);

// The replica lacks records. It waits for a rebuild, or for the operator if it is the only one.
void CloseIncomplete(Shared& shared, Group& group);

// At the start: stops or closes a replica whose record is marked as diverged or incomplete.
void RestoreMarks(Shared& shared, Group& group, const GroupRecord& record);

// For a group's only replica, on a node that runs from an old copy of its directory. It may lack
// acknowledged writes that no other node has, so it stops durably as incomplete.
void StopRolledBackCopy(Shared& shared, Group& group);

// Such a copy may be from before its group got more replicas. If the message is from a leader of
// those, the copy resumes to be rebuilt by it. True: the group's facts must be staged.
bool RejoinIfLed(Shared& shared, Group& group, const raft::Message& message);

// The operator has chosen this copy: it serves again as it is.
void KeepCopy(Shared& shared, Group& group);

// One caller.
class DivergenceWatch {
 public:
  explicit DivergenceWatch(Shared& shared) : shared_(shared) {}

  // Of the kind kDiverged.
  void Receive(NodeId from, const ReplicaReport& report);
  // In each round.
  void Run();
  // Whether Run has to be called again within a second.
  bool Busy() const { return !shared_.diverged.empty(); }
  void Forget(GroupId group);

 private:
  static constexpr int64_t kNoticeEveryNanos = 1'000'000'000;

  void TellMembers();

  Shared& shared_;
  int64_t tell_at_ns_ = 0;
  size_t told_ = 0;  // diverged groups at the last Run
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_DIVERGENCE_H_
