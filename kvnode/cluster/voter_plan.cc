// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/voter_plan.h"

#include <algorithm>
#include <tuple>

namespace metaring::cluster {
namespace {

// A replica that is so few entries behind takes over without a pause.
constexpr uint64_t kCloseEntries = 64;

bool IsListed(const std::vector<NodeId>& nodes, NodeId node) {
  return std::ranges::find(nodes, node) != nodes.end();
}

const strong::MemberStatus* FindMember(const strong::GroupStatus& status, NodeId node) {
  const auto found = std::ranges::find(status.members, node, &strong::MemberStatus::node);
  return found == status.members.end() ? nullptr : &*found;
}

// A damaged replica has a complete log, so only the snapshot on its way tells that it lacks data.
bool GetsSnapshot(const strong::MemberStatus& member) {
  return member.state == raft::ProgressState::kSnapshot;
}

// It answers and has the current configuration, so it can help to commit the next one.
bool IsHealthy(const VoterPlanInput& input, const strong::MemberStatus& member) {
  if (member.node == input.self) return true;
  return input.is_alive(member.node) && member.reachable && member.match > raft::LogIndex() &&
         member.match >= input.status.configuration_index && !GetsSnapshot(member);
}

void AddMissing(const VoterPlanInput& input, VoterStep& step) {
  size_t members = input.status.members.size();
  for (const NodeId node : input.target) {
    if (IsListed(step.voters, node) || !input.is_alive(node)) continue;
    if (IsListed(input.full_nodes, node)) continue;
    if (FindMember(input.status, node) == nullptr && ++members > raft::kMembersMax) continue;
    step.voters.push_back(node);
    step.adds = true;
  }
}

void RemoveSurplus(const VoterPlanInput& input, VoterStep& step) {
  if (step.voters.size() <= input.target.size()) return;
  const auto worth = [&](const strong::MemberStatus& member) {
    return std::tuple(member.node == input.self, IsHealthy(input, member), member.match);
  };
  const strong::MemberStatus* surplus = nullptr;
  size_t healthy = 0;
  for (const NodeId node : step.voters) {
    const strong::MemberStatus& member = *FindMember(input.status, node);
    if (IsHealthy(input, member)) ++healthy;
    if (IsListed(input.target, node)) continue;
    if (surplus == nullptr || worth(member) < worth(*surplus)) surplus = &member;
  }
  if (surplus == nullptr) return;
  if (IsHealthy(input, *surplus)) --healthy;
  // A configuration takes effect when it is proposed. Without a majority it would stop the group.
  if (2 * healthy > step.voters.size() - 1) std::erase(step.voters, surplus->node);
}

}  // namespace

VoterStep NextVoters(const VoterPlanInput& input) {
  VoterStep step;
  for (const strong::MemberStatus& member : input.status.members) {
    if (member.role == raft::MemberRole::kVoter) step.voters.push_back(member.node);
  }
  AddMissing(input, step);
  if (!step.adds) RemoveSurplus(input, step);
  return step;
}

bool CanLead(const strong::GroupStatus& status, NodeId node) {
  const strong::MemberStatus* const member = FindMember(status, node);
  return member != nullptr && member->role == raft::MemberRole::kVoter && !member->disk_blocked &&
         member->reachable && member->in_sync && !member->stalled &&
         member->match > raft::LogIndex() && LagOf(status, *member) <= kCloseEntries &&
         !GetsSnapshot(*member);
}

bool VotersAre(const strong::GroupStatus& status, const std::vector<NodeId>& nodes) {
  return status.members.size() == nodes.size() &&
         std::ranges::all_of(status.members, [&](const strong::MemberStatus& member) {
           return member.role == raft::MemberRole::kVoter && IsListed(nodes, member.node);
         });
}

uint64_t LagOf(const strong::GroupStatus& status, const strong::MemberStatus& member) {
  const uint64_t last = status.last_index.value();
  return last > member.match.value() ? last - member.match.value() : 0;
}

}  // namespace metaring::cluster
