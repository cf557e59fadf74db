// SPDX-License-Identifier: Apache-2.0
//
// Truncation: the old end of the log goes when no group needs it. A pass goes over all groups, some
// in each round, and each lets go of what lies before the target: entries that are applied and
// flushed are forgotten, what is not applied and the facts of a group (term, vote, damage) are
// written anew at the log's end. So no group pins the log. When what was written anew is durable,
// the segments before the target go.
#ifndef METARING_KVNODE_STRONG_TRUNCATION_H_
#define METARING_KVNODE_STRONG_TRUNCATION_H_

#include <set>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/replication.h"

namespace metaring::strong {

// One caller.
class Truncator {
 public:
  Truncator(Shared& shared, Replication& replication)
      : shared_(shared), replication_(replication) {}

  // In each round, before the log is written. `blocked`: not now (Lifecycle::Busy).
  void Run(bool blocked);
  // Engine::TrimLog.
  log::Lsn Trim();
  // Trims a log that has no disk space to grow, so that it can reuse its segments. Followers that
  // are behind then need a snapshot. True: a trim is under way.
  bool MakeRoom();
  void SetReachable(NodeId peer, bool reachable);

 private:
  enum class Stage { kIdle, kScanning, kWriting };

  bool Due() const;
  void TrimShared();
  bool AllMembersFollow(log::Lsn up_to) const;
  bool Release(Group& group);
  bool ReleaseEntries(Group& group);
  void Finish();
  bool AwaitFlush();

  Shared& shared_;
  Replication& replication_;
  Stage stage_ = Stage::kIdle;
  log::Lsn target_;
  log::Lsn trim_to_;          // asked for by Trim; zero once a pass has begun for it
  GroupId next_;              // the first group that the pass has not seen
  uint64_t flush_asked_ = 0;  // the Txn that a flush was asked for
  int64_t make_room_at_ns_ = INT64_MIN;
  uint64_t look_at_ = 0;  // Run calls MakeRoom when the log reaches this position
  std::set<NodeId> unreachable_;
  int64_t trim_shared_at_ns_ = INT64_MIN;
  log::Lsn
      followed_end_;  // the log's end at the last TrimShared; zero if a member was behind since
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_TRUNCATION_H_
