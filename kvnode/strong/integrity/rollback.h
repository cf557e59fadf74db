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
// Marks are kept in memory only. A cluster that is restored as a whole, from copies of different
// ages, must be able to start.
#ifndef METARING_KVNODE_STRONG_INTEGRITY_ROLLBACK_H_
#define METARING_KVNODE_STRONG_INTEGRITY_ROLLBACK_H_

#include <cstdint>
#include <functional>
#include <map>

#include "kvnode/strong/group/shared.h"
#include "kvnode/strong/reads/support_driver.h"

namespace metaring::strong {

// One caller.
class RollbackWatch {
 public:
  // `stage_facts` is Replication::StageFacts.
  RollbackWatch(Shared& shared, SupportDriver& support, std::function<void(Group&)> stage_facts);

  // False: the sender was rolled back, and its message must be dropped.
  bool Judge(NodeId from, const LogMark& mark);
  void Receive(NodeId from, const RollbackNotice& notice);
  // In each round, before messages are sent.
  void Run();

 private:
  void StartEra(uint64_t era);

  Shared& shared_;
  SupportDriver& support_;
  const std::function<void(Group&)> stage_facts_;
  LogMark own_;                // its era moves once the new one is durable
  bool starting_era_ = false;  // until then
  std::map<NodeId, LogMark> heard_;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_ROLLBACK_H_
