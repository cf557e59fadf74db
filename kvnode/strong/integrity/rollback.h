// SPDX-License-Identifier: Apache-2.0
//
// RollbackWatch: notices a node that was started from an older copy of its data directory. Such a
// node has forgotten entries that it acknowledged and votes that it gave, and cannot tell by
// itself.
//
// Every message carries a mark (log/mark.h). If it shows an old copy, the message is dropped and
// its sender gets a notice. The sender then treats its replicas as it does after damage in its log:
// they keep their data, and neither vote nor count towards a majority until their leaders have
// repaired them. One of two voters still votes for the other, and a group's only replica stops. The
// node's counters jump to the next era, above every number that the lost incarnations used, and
// peers accept it again.
//
// From cluster version 3 on, a node stores its peers' marks in its log, at most two seconds late.
// The control nodes are the peers of a node whose groups have no other members.
// After a start it exchanges marks with each reachable peer, for at most kVerdictWaitNanos. Until
// then groups of one or two voters do not campaign, and no leader may replace a restored tail
// (group/restored_tails.h).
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
  void NoteAccepted(NodeId peer);  // it has accepted this node's mark
  void StopAwaiting(NodeId peer);  // it is unreachable
  uint64_t process() const { return own_.process; }
  // False: the sender was rolled back, and its message must be dropped.
  bool Judge(NodeId from, const LogMark& mark);
  void Receive(NodeId from, const RollbackNotice& notice);
  std::optional<int64_t> ForgottenEpoch(int64_t start_epoch);  // see Engine
  // In each round, before messages are sent. Returns when it wants the next one.
  std::optional<int64_t> Run();

 private:
  struct Partner {
    uint64_t process = 0;
    uint64_t era = 0;
  };

  void StartEra(uint64_t era);
  void CheckPartner(NodeId peer, const LogMark& mark);
  void RecordStart();
  void EndWait();
  std::set<NodeId> OtherMembers() const;
  std::set<NodeId> TakeWitnesses();
  // These return when they want to run again.
  std::optional<int64_t> Announce();
  std::optional<int64_t> QueryPeers();
  std::optional<int64_t> QueryWitnesses();
  std::optional<int64_t> SaveMarks();

  Shared& shared_;
  SupportDriver& support_;
  const std::function<void(Group&)> stage_facts_;
  const std::function<void(Group&)> campaign_;
  LogMark own_;                         // its era moves once the new one is durable
  bool starting_era_ = false;           // until then
  bool stores_marks_ = false;           // from cluster version 3 on
  bool recording_start_ = false;        // until this process's start is durable
  std::set<NodeId> unheard_;            // peers whose marks are from before this node's start
  std::set<NodeId> unanswered_;         // witnesses that have not accepted this process's mark
  std::map<NodeId, Partner> partners_;  // the peers at the time of this node's rollback
  bool has_unsaved_marks_ = false;
  int64_t save_at_ns_ = INT64_MIN;      // not before
  uint64_t announced_ = 0;              // the own mark that all other members were sent
  int64_t announce_at_ns_ = INT64_MIN;  // not before
  int64_t wait_ends_ns_ = 0;
  int64_t query_at_ns_ = 0;
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_INTEGRITY_ROLLBACK_H_
