// SPDX-License-Identifier: Apache-2.0
//
// Who gets entries first. A majority acknowledges an entry; the others need it, too, but nobody
// waits for that, and many entries at a time cost them and the leader little more than one. So a
// leader sends new entries at once to as many followers as it needs, in the order in which they
// would campaign, and to the rest when the driver says so. That order is why an election takes no
// longer: who campaigns first is who has everything.
#include <algorithm>
#include <utility>

#include "kvnode/raft/core.h"

namespace metaring::raft {

void Core::OrderMembers(const std::function<uint8_t(NodeId)>& rank_of) {
  if (!leading_) return;
  std::vector<Progress>& members = leading_->members;
  std::stable_sort(members.begin(), members.end(), [&](const Progress& a, const Progress& b) {
    return rank_of(a.node()) < rank_of(b.node());
  });
}

bool Core::Serves(const Progress& member) const {
  return member.reachable && member.counts() && member.state() == ProgressState::kReplicate &&
         configurations_.latest().IsVoter(member.node()) &&
         host_->received.Stands(member.node(), member.support);
}

// A voter that will soon acknowledge what it is sent, as far as anybody can tell.
bool Core::KeepsUp(const Progress& member) const {
  return member.match() >= commit_ && Serves(member);
}

// Whether the newest entries are on their way to a majority without this member. One that lacks
// more, or is waited for, gets everything at once.
bool Core::CanWait(const Progress& member) const {
  const Configuration& configuration = configurations_.latest();
  const bool steady = host_->options.defers && write_ack_ == WriteAck::kMajority &&
                      commit_ >= leading_->first_index && configurations_.pending().empty();
  const bool awaited = member.flows || member.notify || !member.counts() ||
                       member.state() != ProgressState::kReplicate ||
                       member.node() == leading_->transfer_to ||
                       !configuration.IsVoter(member.node());
  if (!steady || awaited) return false;
  const auto place = [&](const Progress& of) {
    return std::pair(host_->late.contains(of.node()), &of);
  };
  size_t served = configuration.IsVoter(host_->self) ? 1 : 0;
  for (const Progress& other : leading_->members) {
    if (place(other) < place(member) && KeepsUp(other)) ++served;
  }
  return served >= configuration.majority();
}

void Core::SendDeferred(NodeId peer) {
  Progress* member = FindMember(peer);
  if (member == nullptr || !member->deferred) return;
  member->deferred = false;
  if (member->next() > log_.last_index()) return;  // it went with something else
  member->flows = true;
  Pending();
}

Electorate Core::Confirmers(bool everybody) const {
  const Configuration& configuration = configurations_.latest();
  const size_t needed = configuration.majority() - (configuration.IsVoter(host_->self) ? 1 : 0);
  Electorate all{{}, needed, true};
  Electorate able{{}, needed, false};
  for (const Progress& member : progress()) {
    const NodeId node = member.node();
    if (!configuration.IsVoter(node)) continue;
    all.voters.push_back(node);
    const bool answers = member.reachable && member.counts() && !host_->late.contains(node) &&
                         host_->received.Stands(node, member.support);
    if (answers) able.voters.push_back(node);
  }
  return everybody || able.voters.size() < needed ? all : able;
}

}  // namespace metaring::raft
