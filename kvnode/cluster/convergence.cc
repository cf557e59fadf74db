// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/convergence.h"

#include <algorithm>
#include <utility>

namespace metaring::cluster {
namespace {

using placement::ReplicaClass;
using strong::GroupStatus;
using strong::MemberStatus;

// A replica that is so few entries behind takes over without a pause.
constexpr uint64_t kCloseEntries = 64;
// More than are on their way to one that keeps up.
constexpr uint64_t kFarEntries = 1024;
// A node leads so small a part more than its share before it hands anything over.
constexpr size_t kExcessPart = 8;

bool Has(const std::vector<NodeId>& nodes, NodeId node) {
  return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

std::vector<NodeId> ReplicasOf(const MapView& view, const ReplicaClass& replica_class,
                               SlotId slot) {
  const auto list = view.ring().ReplicasOf(slot, replica_class.replicas);
  return {list.begin(), list.end()};
}

bool VotersAre(const GroupStatus& status, const std::vector<NodeId>& target) {
  return status.members.size() == target.size() &&
         std::all_of(status.members.begin(), status.members.end(), [&](const MemberStatus& member) {
           return member.role == raft::MemberRole::kVoter && Has(target, member.node);
         });
}

uint64_t LagOf(const GroupStatus& status, const MemberStatus& member) {
  const uint64_t last = status.last_index.value();
  return last > member.match.value() ? last - member.match.value() : 0;
}

void Count(const ConvergenceInput& input, const GroupStatus& status,
           const std::vector<NodeId>& target, ReplicaCounts& counts) {
  ++counts.replicas;
  if (status.damaged) ++counts.damaged;
  if (status.leader == NodeId()) ++counts.leaderless;
  if (status.role != raft::Role::kLeader) return;
  ++counts.leaders;
  bool well = VotersAre(status, target);
  for (const MemberStatus& member : status.members) {
    if (member.node == input.self) continue;
    counts.lag_max = std::max(counts.lag_max, LagOf(status, member));
    well = well && member.reachable && member.in_sync && input.is_alive(member.node);
  }
  if (!well) ++counts.under_replicated;
}

class Planner {
 public:
  explicit Planner(const ConvergenceInput& input) : input_(input) {}

  ConvergenceWork Plan() {
    PlanMapGroup();
    for (const ReplicaClass& each : input_.view.map().classes) PlanClass(each);
    return std::move(work_);
  }

 private:
  void PlanMapGroup() {
    founders_.clear();
    founding_ = false;
    returns_ = Returns(0);
    PlanReplica(kMapGroup, raft::WriteAck::kMajority, ControlNodes(input_.view.map()));
  }

  // Whether this node may have had a replica of what there is since that epoch, in a directory that
  // it has no more.
  bool Returns(int64_t since) const {
    const placement::ClusterNode* const self = input_.view.Find(input_.self);
    return self != nullptr && self->directory_since > since;
  }

  void PlanClass(const ReplicaClass& replica_class) {
    founders_.clear();
    if (Has(replica_class.founders, input_.self)) founders_ = replica_class.founders;
    founding_ = !replica_class.founded;
    returns_ = Returns(replica_class.since);
    if (founding_ && founders_.empty()) return;
    bool made_all = true;
    handovers_.clear();
    leads_ = first_of_ = 0;
    for (uint32_t number = 0; number < input_.view.ring().ring_size(); ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      const GroupId group = strong::GroupOf(ClassIdOf(replica_class), slot);
      const raft::WriteAck ack = RaftAckOf(replica_class.write_ack);
      const std::vector<NodeId> target = ReplicasOf(input_.view, replica_class, slot);
      if (founding_) {
        made_all &= PlanFounding(group, ack, target);
      } else {
        PlanReplica(group, ack, target);
      }
    }
    HandOverExcess();
    if (founding_ && made_all) work_.founded.push_back(ClassIdOf(replica_class));
  }

  // True: the replica is there.
  bool PlanFounding(GroupId group, raft::WriteAck ack, const std::vector<NodeId>& target) {
    const auto status = input_.look(group);
    if (!status) {
      Create(group, ack);
      return false;
    }
    Count(input_, *status, target, work_.counts);
    const std::vector<NodeId> order = OrderOfFounders(target);
    const auto first = std::find_if(order.begin(), order.end(), input_.is_alive);
    const bool waits =
        status->role == raft::Role::kFollower && status->leader == NodeId() && !status->damaged;
    if (waits && first != order.end() && *first == input_.self) {
      work_.campaign.push_back(group);
      work_.settled = false;
    }
    return true;
  }

  // As the ring has them; those that it does not want here come last.
  std::vector<NodeId> OrderOfFounders(const std::vector<NodeId>& target) const {
    std::vector<NodeId> order;
    for (const NodeId node : target) {
      if (Has(founders_, node)) order.push_back(node);
    }
    for (const NodeId node : founders_) {
      if (!Has(order, node)) order.push_back(node);
    }
    return order;
  }

  void Create(GroupId group, raft::WriteAck ack) {
    // One that returns may be what it was before: then the log has no other voters.
    const bool has_voters = founding_ || returns_;
    work_.create.push_back({group, ack, has_voters ? founders_ : std::vector<NodeId>(), returns_});
    work_.settled = false;
  }

  void PlanReplica(GroupId group, raft::WriteAck ack, const std::vector<NodeId>& target) {
    const auto status = input_.look(group);
    if (!status) {
      if (Has(target, input_.self)) Create(group, ack);
      return;
    }
    Count(input_, *status, target, work_.counts);
    const bool is_first = !target.empty() && target.front() == input_.self;
    if (is_first) ++first_of_;
    // While the ring wants it, it is about to join, and meets configurations of before.
    if (status->left && !Has(target, input_.self)) {
      work_.settled = false;
      if (work_.destroy.size() < kDestroysMax) work_.destroy.push_back(group);
      return;
    }
    if (status->role != raft::Role::kLeader) return;
    ++leads_;
    for (const MemberStatus& member : status->members) {
      if (member.state == raft::ProgressState::kSnapshot || LagOf(*status, member) > kFarEntries) {
        catching_up_.insert(member.node);
      }
    }
    if (!status->target.empty()) {
      ++changing_;
      work_.settled = false;
    } else if (!VotersAre(*status, target)) {
      work_.settled = false;
      if (++changing_ <= kVoterChangesMax) work_.set_voters.push_back({group, target});
    } else if (group != kMapGroup && !is_first) {
      handovers_.emplace_back(*status, target.front());
    }
  }

  void HandOverExcess() {
    const size_t fair = first_of_ + std::max<size_t>(first_of_ / kExcessPart, 1);
    for (const auto& [status, to] : handovers_) {
      if (leads_ <= fair) return;
      if (Handover(status, to)) --leads_;
    }
  }

  bool Handover(const GroupStatus& status, NodeId to) {
    if (!input_.is_alive(to) || work_.transfer.size() >= kTransfersMax) return false;
    if (catching_up_.contains(to)) return false;
    const auto member = std::find_if(status.members.begin(), status.members.end(),
                                     [&](const MemberStatus& each) { return each.node == to; });
    if (member == status.members.end() || member->role != raft::MemberRole::kVoter) return false;
    if (member->disk_blocked) return false;
    if (!member->reachable || !member->in_sync || LagOf(status, *member) > kCloseEntries) {
      return false;
    }
    work_.transfer.push_back({status.group, to});
    work_.settled = false;
    return true;
  }

  const ConvergenceInput& input_;
  ConvergenceWork work_;
  size_t changing_ = 0;
  // In any group: their loops and stores are busy with that, and clients would wait behind it.
  std::set<NodeId> catching_up_;
  // Of the class that is being planned.
  std::vector<NodeId> founders_;  // empty: this node is none of them
  bool founding_ = false;
  bool returns_ = false;
  std::vector<std::pair<GroupStatus, NodeId>> handovers_;
  size_t leads_ = 0;
  size_t first_of_ = 0;  // slots of which this node is the first replica
};

}  // namespace

ConvergenceWork PlanConvergence(const ConvergenceInput& input) {
  return Planner(input).Plan();
}

std::vector<ReplicaClass> FoundedClasses(const MapView& view,
                                         const std::map<NodeId, std::set<strong::ClassId>>& made) {
  std::vector<ReplicaClass> founded;
  for (const ReplicaClass& each : view.map().classes) {
    const auto is_done = [&](NodeId node) {
      const auto by = made.find(node);
      return (by != made.end() && by->second.contains(ClassIdOf(each))) ||
             view.Find(node)->directory_since > each.since;
    };
    if (!each.founded && std::all_of(each.founders.begin(), each.founders.end(), is_done)) {
      founded.push_back(each);
    }
  }
  return founded;
}

std::vector<GroupId> LostGroups(const ConvergenceInput& input) {
  const std::vector<NodeId> alone{input.self};
  std::vector<GroupId> lost;
  for (const ReplicaClass& each : input.view.map().classes) {
    if (!each.founded) continue;
    for (uint32_t number = 0; number < input.view.ring().ring_size(); ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      if (ReplicasOf(input.view, each, slot) != alone) continue;
      const GroupId group = strong::GroupOf(ClassIdOf(each), slot);
      const auto status = input.look(group);
      const bool waits = status && status->damaged && status->leader == NodeId();
      if (waits && status->applied_index == raft::LogIndex()) lost.push_back(group);
    }
  }
  return lost;
}

std::vector<NodeId> TargetOf(const MapView& view, GroupId group) {
  if (group == kMapGroup) return ControlNodes(view.map());
  for (const ReplicaClass& each : view.map().classes) {
    if (ClassIdOf(each) == strong::ClassOf(group)) {
      return ReplicasOf(view, each, strong::SlotOf(group));
    }
  }
  return {};
}

uint8_t ElectionRank(const MapView& view, GroupId group, NodeId leader, NodeId self) {
  uint8_t rank = 0;
  for (const NodeId node : TargetOf(view, group)) {
    if (node == self) break;
    if (node != leader) ++rank;
  }
  return rank;
}

ReplicaCounts CountReplicas(const ConvergenceInput& input, const std::vector<GroupId>& groups) {
  ReplicaCounts counts;
  for (const GroupId group : groups) {
    if (const auto status = input.look(group)) {
      Count(input, *status, TargetOf(input.view, group), counts);
    }
  }
  return counts;
}

}  // namespace metaring::cluster
