// SPDX-License-Identifier: Apache-2.0
#include "kvnode/strong/reads/leader_waits.h"

#include <algorithm>
#include <utility>

namespace metaring::strong {

LeaderWaits::~LeaderWaits() {
  if (timer_) shared_.world.timers.Cancel(*timer_);
}

NodeId LeaderWaits::LeaderOf(const Group& group) const {
  const NodeId leader = group.core.leader();
  return away_.contains(leader) ? NodeId() : leader;
}

bool LeaderWaits::MayHear(const Group& group) const {
  if (group.core.HasLeft() || group.core.stopped()) return false;
  const raft::Configuration& members = group.core.configuration();
  size_t here = 0;
  for (const raft::Member& member : members.members()) {
    if (member.role == raft::MemberRole::kVoter && !away_.contains(member.node)) ++here;
  }
  return here >= members.majority();
}

void LeaderWaits::Await(GroupId id, int64_t wait_ns, LeaderCallback done) {
  const Group* const group = shared_.Find(id);
  const NodeId leader = group == nullptr ? NodeId() : LeaderOf(*group);
  const bool in_vain = shared_.failed || group == nullptr || !MayHear(*group) || wait_ns <= 0 ||
                       waits_.size() >= shared_.options.leader_waits_max;
  if (leader != NodeId() || in_vain) {
    return shared_.Answer([done = std::move(done), leader] { done(leader); });
  }
  waits_.emplace(id, Wait{shared_.Now() + wait_ns, std::move(done)});
  Arm();
}

void LeaderWaits::SetReachable(NodeId peer, bool reachable) {
  const bool news = reachable ? away_.erase(peer) > 0 : away_.insert(peer).second;
  if (news) LookAtAll();
}

void LeaderWaits::LookAtAll() {
  std::set<GroupId> ids;
  for (const auto& [id, wait] : waits_) ids.insert(id);
  for (const GroupId id : ids) Look(*shared_.Find(id));
}

void LeaderWaits::Look(const Group& group) {
  const auto [begin, end] = waits_.equal_range(group.id());
  if (begin == end) return;
  const NodeId leader = LeaderOf(group);
  if (leader != NodeId() || !MayHear(group)) End(begin, end, leader);
}

void LeaderWaits::Forget(GroupId id) {
  const auto [begin, end] = waits_.equal_range(id);
  End(begin, end, NodeId());
}

void LeaderWaits::End(Waits::iterator begin, Waits::iterator end, NodeId leader) {
  for (auto at = begin; at != end; ++at) {
    shared_.Answer([done = std::move(at->second.done), leader] { done(leader); });
  }
  waits_.erase(begin, end);
}

void LeaderWaits::EndLate() {
  const int64_t now_ns = shared_.Now();
  for (auto at = waits_.begin(); at != waits_.end();) {
    const auto next = std::next(at);
    const bool in_vain = at->second.until_ns <= now_ns || !MayHear(*shared_.Find(at->first));
    if (in_vain) End(at, next, NodeId());
    at = next;
  }
  Arm();
}

// They are late by a tick at most, which is less than an election takes.
void LeaderWaits::Arm() {
  if (timer_ || waits_.empty()) return;
  timer_ = shared_.world.timers.RunAt(shared_.Now() + shared_.options.tick_ns, [this] {
    timer_.reset();
    EndLate();
  });
}

}  // namespace metaring::strong
