// SPDX-License-Identifier: Apache-2.0
//
// Replication: entries between cores, the log and the network. A core names entries; here is where
// their bytes go: from a peer's message into the log, and from memory or the log to a peer.
#ifndef METARING_KVNODE_STRONG_REPLICATION_H_
#define METARING_KVNODE_STRONG_REPLICATION_H_

#include <map>
#include <vector>

#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// One caller.
class Replication {
 public:
  explicit Replication(Shared& shared) : shared_(shared) {}

  // A message for a core, with the entries that it names.
  void Receive(NodeId from, GroupMessage&& message);
  // What a core wants written.
  void Stage(Group& group, const raft::Persist& persist);
  // Of term, vote and damage alone, anew: the log before `shared_.stage.end()` is to go.
  void StageFacts(Group& group);
  // Gives the log what was staged, and asks for a sync. The one place where durability is asked.
  void Write();

  // Sends what the order names, as far as memory, log and the way to the peer allow it now; the
  // rest waits for Retry.
  void Send(Group& group, raft::AppendOrder&& order);
  // Entries for a peer whom no majority needs: they go with the next SendDeferred.
  void Defer(const Group& group, NodeId peer) { deferred_[peer].push_back(group.id()); }
  bool Defers() const { return !deferred_.empty(); }
  void SendDeferred();
  // The same for peers who get entries in this round anyway. False: there was nothing.
  bool SendAlong();
  // In each round, first: what the last one had read enough for, or the disk had yet to bring.
  void GoOn();
  // Tries again what waits; all peers, or one.
  void Retry();
  void Retry(NodeId peer);
  // The way to the peer was closed: its cores' orders are void.
  void Drop(NodeId peer) { held_.erase(peer); }
  void Forget(const Group& group);

 private:
  struct Held {
    GroupId group;
    raft::AppendOrder order;
  };
  // When what is held is tried again.
  enum class GoesOn : uint8_t { kAsked, kNextRound, kSoon };

  void SendDeferred(NodeId peer, const std::vector<GroupId>& groups);
  // Whether the log can take these entries now. If so, it counts them until the next Write.
  bool AdmitEntries(const std::vector<Entry>& entries);
  void Accept(Group& group, const raft::Stepped& stepped, const GroupMessage& message);
  // Takes a prefix of the order's entries, none when that is not possible now. Gives their bytes.
  uint64_t Fill(Group& group, const raft::AppendOrder& order, std::vector<Entry>& filled);
  // Whether it may be read from the log in this round.
  bool MayReadBack(const Entries::Slot& slot);
  void Hold(Group& group, raft::AppendOrder&& order);

  Shared& shared_;
  std::map<NodeId, std::vector<Held>> held_;  // at most one for each group and peer
  std::map<NodeId, std::vector<GroupId>> deferred_;
  uint64_t admitted_bytes_ = 0;
  GoesOn goes_on_ = GoesOn::kAsked;  // with what it wanted from the log in this round
};

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_REPLICATION_H_
