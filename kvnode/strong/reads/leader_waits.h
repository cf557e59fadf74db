// SPDX-License-Identifier: Apache-2.0
//
// LeaderWaits: who waits until somebody leads a group. What a client asks for while there is no
// leader is surely not begun; here it waits for the moment when it can be, where it would otherwise
// ask again and again, and later each time. Where this node cannot see a majority nobody waits:
// others may lead without it. Nor where the replica was put out of the group: nobody tells it any
// more who leads.
#ifndef METARING_KVNODE_STRONG_READS_LEADER_WAITS_H_
#define METARING_KVNODE_STRONG_READS_LEADER_WAITS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>

#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// One caller.
class LeaderWaits {
 public:
  explicit LeaderWaits(Shared& shared) : shared_(shared) {}
  ~LeaderWaits();
  LeaderWaits(const LeaderWaits&) = delete;
  LeaderWaits& operator=(const LeaderWaits&) = delete;

  // Engine::AwaitLeader.
  void Await(GroupId id, int64_t wait_ns, LeaderCallback done);
  // The way to a node is broken, or it has spoken since: who seems to be away leads nothing, as far
  // as clients are concerned. It proves nothing, and no election begins for it.
  void SetReachable(NodeId peer, bool reachable);
  // The group's leader may be another one.
  void Look(const Group& group);
  void Forget(GroupId id);

 private:
  struct Wait {
    int64_t until_ns;
    LeaderCallback done;
  };
  using Waits = std::multimap<GroupId, Wait>;

  // Zero: nobody.
  NodeId LeaderOf(const Group& group) const;
  // This replica sees a majority, which may elect somebody, and is one of those that are told.
  bool MayHear(const Group& group) const;
  void LookAtAll();
  void End(Waits::iterator begin, Waits::iterator end, NodeId leader);
  void EndLate();
  void Arm();

  Shared& shared_;
  std::set<NodeId> away_;
  Waits waits_;
  std::optional<TimerId> timer_;  // while somebody waits
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_READS_LEADER_WAITS_H_
