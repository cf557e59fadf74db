// SPDX-License-Identifier: Apache-2.0
//
// RollbackWatch: notices a node that was started from an older copy of its data directory. Such a
// node has forgotten entries that it acknowledged and votes that it gave, and cannot tell by
// itself.
//
// Every message says how far the sender's log is durable and where it ended when the process
// started (LogMark). A log never gets shorter. So if a new process of a peer started behind what
// was heard from an earlier one, its messages are dropped and it is sent a notice. It then treats
// its replicas as it does after damage in its log: they keep their data, and neither vote nor count
// towards a majority until their leaders have repaired them. A group's only replica stops. The
// node's counters jump to the next era, above every number that the lost incarnations used, and
// peers accept it again.
//
// A group's only replica needs no peer to serve. From cluster version 3 on, it therefore does not
// campaign after a start until each reachable peer has accepted the node's mark, for at most
// kVerdictWaitNanos.
//
// Marks are kept in memory only. A cluster that is restored as a whole, from copies of different
// ages, must be able to start.
#ifndef METARING_KVNODE_STRONG_INTEGRITY_ROLLBACK_H_
#define METARING_KVNODE_STRONG_INTEGRITY_ROLLBACK_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/reads/support_driver.h"

namespace metaring::strong {

// One caller.
class RollbackWatch {
 public:
  static constexpr int64_t kVerdictWaitNanos = 3'000'000'000;

  // `stage_facts` is Replication::StageFacts, and `campaign` is Lifecycle::Campaign.
  RollbackWatch(Shared& shared, SupportDriver& support, std::function<void(Group&)> stage_facts,
                std::function<void(Group&)> campaign);

  // Once, when the replicas are restored.
  void Start();
  // The peer has accepted this node's mark, or is unreachable.
  void StopAwaiting(NodeId peer);
  uint64_t process() const { return own_.process; }
  // False: the sender was rolled back, and its message must be dropped.
  bool Judge(NodeId from, const LogMark& mark);
  void Receive(NodeId from, const RollbackNotice& notice);
  // In each round, before messages are sent. Returns when it wants the next one.
  std::optional<int64_t> Run();

 private:
  void StartEra(uint64_t era);
  void ReleaseSoleVoters();

  Shared& shared_;
  SupportDriver& support_;
  const std::function<void(Group&)> stage_facts_;
  const std::function<void(Group&)> campaign_;
  LogMark own_;                // its era moves once the new one is durable
  bool starting_era_ = false;  // until then
  std::map<NodeId, LogMark> heard_;
  std::set<NodeId> awaited_;  // while raft::Host::holds_sole_voters
  int64_t wait_ends_ns_ = 0;
  int64_t query_at_ns_ = 0;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_ROLLBACK_H_
