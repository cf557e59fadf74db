// SPDX-License-Identifier: Apache-2.0
//
// Scrubber: compares the replicas of the groups that this node leads, in the background and on
// demand.
//
// The leader appends a marker: a no-op entry with a payload. Each replica takes a View when it has
// applied exactly that entry, digests it (replica_reader.h) and reports to the leader. A replica
// with a wrong checksum knows that it is damaged, and rebuilds itself. If undamaged replicas differ
// in two comparisons in a row, nothing says which is right, and the group stops (divergence.h).
//
//   marker = format(u8 = 1) urgent(u8: 0 or 1)
#ifndef METARING_KVNODE_STRONG_INTEGRITY_SCRUBBER_H_
#define METARING_KVNODE_STRONG_INTEGRITY_SCRUBBER_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/integrity/replica_reader.h"
#include "kvnode/strong/integrity/verification.h"

namespace metaring::strong {

// One caller.
class Scrubber {
 public:
  explicit Scrubber(Shared& shared) : shared_(shared), reader_(shared) {}

  // Once, when the replicas are restored.
  void Start();
  // Engine::Verify.
  void Verify(const std::vector<GroupId>& groups);
  Verification verification() const;
  // Of the kinds kDigest, kDamaged and kSkipped.
  void Receive(NodeId from, const ReplicaReport& report);
  // In each round, right after entries were applied. Returns when it wants the next one.
  std::optional<int64_t> Run();

 private:
  static constexpr size_t kUrgentAtOnceMax = 8;
  static constexpr int64_t kPatienceNanos = 20'000'000'000;
  // A node that restarts more often than the scrub's interval still scrubs.
  static constexpr int64_t kFirstPassWithinNanos = 3'600'000'000'000;
  // After a rollback or a divergence; repairs and elections are over by then.
  static constexpr int64_t kSoonNanos = 10'000'000'000;

  // A damaged record that no replica can repair goes away when a client replaces or deletes it.
  static constexpr int64_t kRecheckNanos = 5'000'000'000;

  struct Comparison {
    raft::Term term;
    raft::LogIndex index;  // of the marker
    bool urgent = false;
    bool confirms = false;  // the comparison before it found a difference
    int64_t began_ns = 0;
    std::optional<int64_t> deadline_ns;  // absent while this node reads its own replica
    std::set<NodeId> awaited;
    std::map<NodeId, ReplicaReport> reports;
  };

  void ReadAtMarkers();
  void RecheckUnreadable();
  void BeginPass();
  void BeginSome();
  // False: this node cannot append a marker now.
  bool Begin(GroupId id, bool urgent, bool confirms);
  void Finish(GroupId id, const Comparison& comparison);

  Shared& shared_;
  ReplicaReader reader_;
  std::optional<int64_t> pass_at_ns_;  // absent: no background scrub
  std::deque<GroupId> background_;     // of the pass, not begun
  std::set<GroupId> urgent_;           // asked for, not begun
  size_t rechecks_ = 0;                // that are running
  int64_t recheck_at_ns_ = 0;
  std::map<GroupId, Comparison> comparisons_;
  std::map<GroupId, GroupCheck> results_;  // of what was asked for
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_SCRUBBER_H_
