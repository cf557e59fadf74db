// SPDX-License-Identifier: Apache-2.0
//
// Invariants: what must hold in a simulated cluster after every single step. All that is demanded
// of replicas while they run is in this file; what clients see is for linearizable.h.
//
//   one leader a term                 (Raft 5.2)
//   no node votes twice in a term     (5.2), nor forgets a vote that it gave, but for damage
//   log matching                      (5.3): a term begins at one place, behind one entry
//   applied <= committed <= last
//   equal state at equal applied index, and equal terms there (5.4.3, and a deterministic machine)
//   who leads last has all that was acknowledged (5.4)
#ifndef METARING_TESTS_SIM_INVARIANTS_H_
#define METARING_TESTS_SIM_INVARIANTS_H_

#include <map>
#include <string>
#include <utility>

#include "kvnode/strong/engine.h"
#include "tests/sim/sim_node.h"

namespace metaring::sim {

// One caller.
class Invariants {
 public:
  // A message that leaves a node: votes are given and asked for in them.
  void CheckMessage(NodeId from, const strong::PeerMessage& message);
  // A node that may have changed.
  void CheckNode(SimNode& node);
  // A client has heard that its write is done, as this entry.
  void Acknowledged(GroupId group, raft::LogIndex index);

  // The node's log has rotted: it may vote anew, and begin in an earlier term.
  void Forgets(NodeId node);

  // The keyspace begins to move to groups of its own. They continue the indexes and the records of
  // the shared groups.
  void BeginSplit() { splits_ = true; }

  // Something else that must not be.
  void Fail(const std::string& what);

  // The last entry that was, and the number of terms that had a leader.
  raft::LogIndex acknowledged(GroupId group) const;
  uint64_t terms() const { return leaders_.size(); }
  // The first that did not hold; empty: all do.
  const std::string& broken() const { return broken_; }

 private:
  using GroupTerm = std::pair<GroupId, raft::Term>;
  struct TermStart {
    raft::LogIndex first;
    raft::Term before;  // the term of the entry before it
    friend bool operator==(const TermStart&, const TermStart&) = default;
  };
  struct State {
    raft::Term term;
    uint64_t digest = 0;
    friend bool operator==(const State&, const State&) = default;
  };
  struct Seen {
    raft::LogIndex applied;
    raft::Term last_term;
    raft::HardState hard_state;
  };

  // Whether the group has the keyspace's data, and keeps it.
  bool HoldsKeyspace(GroupId group) const;
  void CheckVote(NodeId voter, GroupId group, raft::Term term, NodeId candidate);
  void CheckMemory(NodeId voter, GroupId group, const raft::HardState& now);
  void CheckLeader(NodeId node, const strong::GroupStatus& status);
  void CheckLog(NodeId node, GroupId group, const raft::LogView& log);
  void CheckState(SimNode& node, const strong::GroupStatus& status);
  template <typename... Args>
  void Broken(GroupId group, const char* format, const Args&... args);

  std::map<std::pair<GroupTerm, NodeId>, NodeId> votes_;
  std::map<GroupTerm, NodeId> leaders_;
  std::map<GroupTerm, TermStart> terms_;
  std::map<std::pair<GroupId, raft::LogIndex>, State> states_;
  std::map<std::pair<NodeId, GroupId>, Seen> seen_;
  std::map<SlotId, raft::LogIndex> acknowledged_;
  bool splits_ = false;
  std::string broken_;
};

}  // namespace metaring::sim

#endif  // METARING_TESTS_SIM_INVARIANTS_H_
