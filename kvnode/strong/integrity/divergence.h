// SPDX-License-Identifier: Apache-2.0
//
// Divergence: replicas of one group that have committed different histories. Raft rules that out
// only while every disk keeps what it acknowledged. A node that was rolled back unnoticed can form
// a majority with a lagging one, and then the majority may be the side that lacks acknowledged
// writes. So no side wins by itself: every replica stops (group/stop.h), durably, and keeps its
// data until an operator chooses a copy.
//
// Four things reveal it: a Raft message that contradicts committed entries; a snapshot with another
// history (group/history.h); the scrub (scrubber.h); and fingerprints, because both histories may
// use the same terms and indexes. When a peer restarts, both nodes send the hash of the last
// committed command of each group that they share, and the node with the longer history compares it
// with its own log.
#ifndef METARING_KVNODE_STRONG_INTEGRITY_DIVERGENCE_H_
#define METARING_KVNODE_STRONG_INTEGRITY_DIVERGENCE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <string_view>
#include <vector>

#include "kvnode/strong/group/history.h"
#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// Stops the replica and records that in the store. `evidence` is a clause for the operator.
void Diverge(Shared& shared, Group& group, std::string_view evidence);

// Before a snapshot that ends with `last` replaces the replica's state. True: the snapshot lacks
// entries that are committed here, and the replica has stopped.
Result<bool> DivergesFrom(Shared& shared, Group& group, NodeId sender, const History& history,
                          EntryId last);

// At the start: stops or closes a replica whose record is marked as diverged or incomplete.
void RestoreMarks(Shared& shared, Group& group, const GroupRecord& record);

// The operator has chosen this copy: it serves again as it is.
void KeepCopy(Shared& shared, Group& group);

// One caller.
class DivergenceWatch {
 public:
  explicit DivergenceWatch(Shared& shared) : shared_(shared) {}

  // Before the first message of a peer's new process is taken.
  void SendFingerprints(NodeId peer);
  // The connection to the peer is up: what was sent just before may be lost.
  void SendAgain(NodeId peer);
  // Of the kinds kFingerprint and kDiverged.
  void Receive(NodeId from, const ReplicaReport& report);
  // In each round.
  void Run();
  // Whether Run has to be called again within a second.
  bool Busy() const { return !shared_.diverged.empty() || !sent_.empty(); }
  void Forget(GroupId group);

 private:
  static constexpr int64_t kNoticeEveryNanos = 1'000'000'000;
  static constexpr int64_t kSendAgainWithinNanos = 10'000'000'000;
  static constexpr size_t kLookupsMax = 1 << 18;

  // An entry to hash, which may have to be read back from the log.
  struct Lookup {
    NodeId peer;
    ReplicaReport report;
    bool received = false;  // compare with the report; otherwise complete it and send it
  };
  struct Sent {
    int64_t at_ns = 0;
    std::vector<ReplicaReport> reports;
  };

  // False: the entry is not in memory yet.
  bool TryLookup(const Lookup& lookup);
  void TellMembers();

  Shared& shared_;
  std::deque<Lookup> lookups_;
  std::map<NodeId, Sent> sent_;
  int64_t tell_at_ns_ = 0;
  size_t told_ = 0;  // diverged groups at the last Run
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_DIVERGENCE_H_
