// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/invariants.h"

#include <fmt/format.h>

#include <variant>

#include "kvnode/placement/cluster_map.h"

namespace metaring::sim {

using raft::LogIndex;
using raft::Term;
using strong::GroupStatus;

template <typename... Args>
void Invariants::Broken(GroupId group, const char* format, const Args&... args) {
  Fail(fmt::format("group {:#x}: ", group.value()) +
       fmt::format(fmt::runtime(format), args.value()...));
}

void Invariants::Fail(const std::string& what) {
  if (broken_.empty()) broken_ = what;
}

void Invariants::Forgets(NodeId node) {
  std::erase_if(votes_, [node](const auto& vote) { return vote.first.second == node; });
}

bool Invariants::HoldsKeyspace(GroupId group) const {
  const uint32_t of_class = strong::ClassOf(group).value();
  return splits_ ? of_class >= placement::kDedicatedClassIdMin : of_class != 0;
}

void Invariants::CheckVote(NodeId voter, GroupId group, Term term, NodeId candidate) {
  const auto [vote, first] = votes_.try_emplace({{group, term}, voter}, candidate);
  if (!first && vote->second != candidate) {
    Broken(group, "node {} has voted for {} and for {} in term {}", voter, vote->second, candidate,
           term);
  }
}

void Invariants::CheckMessage(NodeId from, const strong::PeerMessage& message) {
  for (const strong::GroupMessage& of_group : message.groups) {
    const raft::Message& said = of_group.message;
    if (const auto* reply = std::get_if<raft::VoteReply>(&said.body)) {
      if (reply->granted && !reply->pre_vote) CheckVote(from, said.group, said.term, said.to);
    } else if (const auto* request = std::get_if<raft::VoteRequest>(&said.body)) {
      if (!request->pre_vote) CheckVote(from, said.group, said.term, from);
    }
  }
}

void Invariants::CheckNode(SimNode& node) {
  if (!node.up()) return;
  for (const GroupId group : node.engine().Groups()) {
    const auto status = node.engine().Look(group);
    if (status->role == raft::Role::kLeader) CheckLeader(node.id(), *status);
    if (status->diverged) Broken(group, "node {} takes its replica for diverged", node.id());
    const bool ordered =
        status->applied_index <= status->commit_index && status->commit_index <= status->last_index;
    if (!ordered && !status->installing) {
      Broken(group, "node {} has applied {}, committed {} and has {} entries", node.id(),
             status->applied_index, status->commit_index, status->last_index);
    }
    Seen& seen = seen_[{node.id(), group}];
    const raft::Core& core = *node.engine().CoreOf(group);
    const raft::LogView& log = core.log();
    if (seen.last_term != log.last_term()) CheckLog(node.id(), group, log);
    if (seen.applied != status->applied_index && !status->installing) CheckState(node, *status);
    if (seen.hard_state != core.hard_state()) CheckMemory(node.id(), group, core.hard_state());
    seen = {status->applied_index, log.last_term(), core.hard_state()};
  }
}

void Invariants::CheckMemory(NodeId voter, GroupId group, const raft::HardState& now) {
  const auto vote = votes_.find({{group, now.term}, voter});
  if (vote == votes_.end() || vote->second == now.vote) return;
  Broken(group, "node {} has forgotten that it voted for {} in term {}", voter, vote->second,
         now.term);
}

void Invariants::CheckLeader(NodeId node, const GroupStatus& status) {
  const auto [leader, first] = leaders_.try_emplace({status.group, status.term}, node);
  if (leader->second != node) {
    Broken(status.group, "nodes {} and {} both lead in term {}", leader->second, node, status.term);
  }
  const auto later = leaders_.upper_bound({status.group, status.term});
  const bool is_last = later == leaders_.end() || later->first.first != status.group;
  if (is_last && HoldsKeyspace(status.group) && status.last_index < acknowledged(status.group)) {
    Broken(status.group, "node {} leads in term {} without entry {}, which was acknowledged", node,
           status.term, acknowledged(status.group));
  }
}

void Invariants::CheckLog(NodeId node, GroupId group, const raft::LogView& log) {
  for (size_t i = 1; i < log.runs().size(); ++i) {
    const raft::TermRun& run = log.runs()[i];
    const TermStart start{run.first, log.runs()[i - 1].term};
    const auto [known, first] = terms_.try_emplace({group, run.term}, start);
    if (known->second == start) continue;
    Broken(group, "term {} begins at entry {}, and on node {} at {}", run.term, known->second.first,
           node, run.first);
  }
}

void Invariants::CheckState(SimNode& node, const GroupStatus& status) {
  const auto term = node.engine().CoreOf(status.group)->log().TermAt(status.applied_index);
  const State state{term.value_or(Term()), node.store().DigestOf(strong::SlotOf(status.group))};
  const auto [known, first] = states_.try_emplace({status.group, status.applied_index}, state);
  if (known->second == state) return;
  if (known->second.term != state.term) {
    Broken(status.group, "entry {} is applied as one of term {}, and on node {} of term {}",
           status.applied_index, known->second.term, node.id(), state.term);
  } else if (HoldsKeyspace(status.group)) {
    Broken(status.group, "the state behind entry {} is another one on node {}",
           status.applied_index, node.id());
  }
}

LogIndex Invariants::acknowledged(GroupId group) const {
  const auto at = acknowledged_.find(strong::SlotOf(group));
  return at == acknowledged_.end() ? LogIndex() : at->second;
}

void Invariants::Acknowledged(GroupId group, LogIndex index) {
  LogIndex& last = acknowledged_[strong::SlotOf(group)];
  last = std::max(last, index);
}

}  // namespace metaring::sim
