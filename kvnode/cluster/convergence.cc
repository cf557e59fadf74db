// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/convergence.h"

#include <algorithm>
#include <map>
#include <utility>

#include "kvnode/base/plant.h"
#include "kvnode/cluster/voter_plan.h"

namespace metaring::cluster {
namespace {

using placement::ReplicaClass;
using strong::GroupStatus;
using strong::MemberStatus;

// More than are on their way to one that keeps up.
constexpr uint64_t kFarEntries = 1024;

// By how many groups a node may lead more or fewer than its share before leaderships move.
size_t ToleranceOf(size_t share) {
  return std::max<size_t>(share / 8, 1);
}

bool Has(const std::vector<NodeId>& nodes, NodeId node) {
  return std::find(nodes.begin(), nodes.end(), node) != nodes.end();
}

std::vector<NodeId> ReplicasOf(const MapView& view, const ReplicaClass& replica_class,
                               SlotId slot) {
  const auto list = view.ring().ReplicasOf(slot, replica_class.replicas);
  return {list.begin(), list.end()};
}

void Count(const ConvergenceInput& input, const GroupStatus& status,
           const std::vector<NodeId>& target, ReplicaCounts& counts) {
  ++counts.replicas;
  if (status.damaged || status.unsound) ++counts.damaged;
  if (status.unsound && status.members.size() == 1) ++counts.beyond_repair;
  if (status.leader == NodeId()) ++counts.leaderless;
  if (status.role != raft::Role::kLeader) return;
  ++counts.leaders;
  bool well = VotersAre(status, target);
  if (!well) ++counts.moving;
  for (const MemberStatus& member : status.members) {
    if (member.node == input.self) continue;
    counts.lag_max = std::max(counts.lag_max, LagOf(status, member));
    well = well && member.reachable && member.in_sync && !member.stalled &&
           input.is_alive(member.node);
  }
  if (!well) ++counts.under_replicated;
}

class Planner {
 public:
  explicit Planner(const ConvergenceInput& input) : input_(input) {
    for (const placement::ClusterNode& node : input.view.map().nodes) {
      const bool leaves = node.state == placement::NodeState::kLeaving;
      if (leaves) leaving_.insert(node.id);
      if (node.id == input.self) keeps_unwanted_ = node.out && !leaves;
    }
  }

  ConvergenceWork Plan() {
    PlanMapGroup();
    for (const ReplicaClass& each : input_.view.map().classes) PlanClass(each);
    work_.report.map_epoch = input_.view.epoch();
    work_.report.replicas = work_.counts.replicas;
    work_.report.moving = work_.counts.moving;
    return std::move(work_);
  }

 private:
  // The slots that have a replica here and whose preference list begins with one node.
  struct Share {
    size_t slots = 0;
    size_t led_by_others = 0;
  };

  void PlanMapGroup() {
    founders_.clear();
    // A new cluster begins with the map's group, on its only node.
    founding_ = input_.view.epoch() == 1 && input_.view.map().nodes.size() == 1;
    if (founding_) founders_ = {input_.self};
    returns_ = Returns(0);
    if (const auto status = input_.look(kMapGroup)) work_.map_leader = status->leader;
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
    returns_ = Returns(replica_class.since) || Has(replica_class.absent_founders, input_.self);
    if (founding_ && input_.forgotten_epoch >= replica_class.since) returns_ = true;
    if (founding_) ++work_.report.incoming;
    if (founding_ && founders_.empty()) return;
    bool made_all = true;
    handovers_.clear();
    shares_.clear();
    leads_ = 0;
    std::vector<NodeId> target;
    for (uint32_t number = 0; number < input_.view.ring().ring_size(); ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      const GroupId group = strong::GroupOf(ClassIdOf(replica_class), slot);
      const raft::WriteAck ack = RaftAckOf(replica_class.write_ack);
      const auto replicas = input_.view.ring().ReplicasOf(slot, replica_class.replicas);
      target.assign(replicas.begin(), replicas.end());
      if (founding_) {
        made_all &= PlanFounding(group, ack, target);
      } else {
        PlanReplica(group, ack, target);
      }
    }
    BalanceLeaders();
    if (founding_ && made_all) work_.founded.push_back(ClassIdOf(replica_class));
  }

  // True: the replica is there.
  bool PlanFounding(GroupId group, raft::WriteAck ack, const std::vector<NodeId>& target) {
    const auto status = input_.look(group);
    if (!status) {
      Create(group, ack);
      return false;
    }
    Note(*status, target);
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
    // Once the class is founded, a founder's new replica waits for the leader like any other: the
    // group may have other voters by now. A replica that replaces a lost one needs the founders,
    // because the log may name no other voters.
    const bool has_voters = founding_ || returns_ || IsPlanted(Plant::kLateFounderBelieved);
    work_.create.push_back({group, ack, has_voters ? founders_ : std::vector<NodeId>(), returns_});
    work_.settled = false;
  }

  void Note(const GroupStatus& status, const std::vector<NodeId>& target) {
    Count(input_, status, target, work_.counts);
    NodeReport& report = work_.report;
    if (status.damaged) ++report.damaged;
    const auto votes_here = [this](const MemberStatus& member) {
      return member.node == input_.self && member.role == raft::MemberRole::kVoter;
    };
    if (Has(target, input_.self) && std::ranges::none_of(status.members, votes_here)) {
      ++report.incoming;
    }
    if (status.role != raft::Role::kLeader) return;
    if (status.configuration_index > status.commit_index) return;
    if (VotersAre(status, target)) ++report.placed;
    const auto leaves = [this](const MemberStatus& member) {
      return leaving_.contains(member.node);
    };
    if (leaving_.empty() || std::ranges::any_of(status.members, leaves)) return;
    ++report.drained;
    report.drained_digest += GroupDigest(status.group);
  }

  void PlanReplica(GroupId group, raft::WriteAck ack, const std::vector<NodeId>& target) {
    const auto status = input_.look(group);
    const bool is_wanted = Has(target, input_.self);
    if (!status) {
      if (is_wanted) ++work_.report.incoming;
      if (is_wanted) Create(group, ack);
      return;
    }
    Note(*status, target);
    const bool is_first = !target.empty() && target.front() == input_.self;
    if (!target.empty()) {
      Share& share = shares_[target.front()];
      ++share.slots;
      const NodeId leader = status->role == raft::Role::kLeader ? input_.self : status->leader;
      if (leader != NodeId() && leader != target.front()) ++share.led_by_others;
    }
    if (status->role != raft::Role::kLeader) {
      // While the ring wants it, it is about to join, and meets configurations of before.
      if (!is_wanted) PlanUnwanted(*status, target);
      return;
    }
    ++leads_;
    for (const MemberStatus& member : status->members) {
      if (member.state == raft::ProgressState::kSnapshot || LagOf(*status, member) > kFarEntries) {
        catching_up_.insert(member.node);
      }
    }
    if (!status->target.empty() || !VotersAre(*status, target)) {
      PlanVoters(*status, target);
    } else if (group != kMapGroup && !is_first) {
      handovers_.emplace_back(*status, target.front());
    }
  }

  void PlanUnwanted(const GroupStatus& status, const std::vector<NodeId>& target) {
    if (keeps_unwanted_) return;
    work_.settled = false;
    const bool never_joined = status.members.empty() && status.last_index == raft::LogIndex() &&
                              status.leader == NodeId();
    const bool is_superseded = status.left && !status.sole_history && !status.diverged;
    if (is_superseded || never_joined || IsPlanted(Plant::kMemberErased)) {
      if (work_.destroy.size() < kDestroysMax) work_.destroy.push_back(status.group);
    } else if (input_.asks_if_left) {
      work_.ask_if_left.push_back({status.group, target});
    }
  }

  void PlanVoters(const GroupStatus& status, const std::vector<NodeId>& target) {
    work_.settled = false;
    if (input_.map_is_stale || target.empty()) return;
    const bool is_map = status.group == kMapGroup;
    const std::vector<NodeId> nobody;
    VoterStep step = NextVoters({status, target, input_.self, input_.is_alive,
                                 is_map ? nobody : input_.view.map().full_nodes});
    // The map goes first: only a control node hears from every node and can judge them.
    if (!Has(target, input_.self) && (is_map || !step.adds) && StepDown(status, target)) return;
    const bool is_under_way = !status.target.empty();
    if (is_under_way && IsPlanted(Plant::kTargetNotRenewed)) return;
    const bool is_queued = step.adds && TakesTurn(status, target) && ++changing_ > kVoterChangesMax;
    const bool is_done = is_under_way ? std::ranges::is_permutation(status.target, step.voters)
                                      : VotersAre(status, step.voters);
    if (is_done || (is_queued && !is_under_way)) return;
    if (work_.set_voters.size() >= kVoterChangesMax) return;
    work_.set_voters.push_back({status.group, std::move(step.voters)});
  }

  // Whether adding replicas to the group counts against kVoterChangesMax. A move that waits for an
  // unreachable node must not hold up others. And clients look for a group where the ring wants
  // it, so one of those nodes must soon know the leader.
  static bool TakesTurn(const GroupStatus& status, const std::vector<NodeId>& target) {
    bool is_findable = false;
    for (const MemberStatus& member : status.members) {
      if (member.role == raft::MemberRole::kLearner && !member.reachable) return false;
      is_findable = is_findable || Has(target, member.node);
    }
    return is_findable;
  }

  // False: no node of `target` can take over now.
  bool StepDown(const GroupStatus& status, const std::vector<NodeId>& target) {
    const auto heir = std::ranges::find_if(
        target, [&](NodeId node) { return input_.is_alive(node) && CanLead(status, node); });
    if (heir == target.end()) return false;
    if (work_.transfer.size() < kTransfersMax) work_.transfer.push_back({status.group, *heir});
    return true;
  }

  // A node can fall far short of its share although no other exceeds its own by much.
  void BalanceLeaders() {
    const size_t own = shares_[input_.self].slots;
    for (const auto& [status, to] : handovers_) {
      Share& share = shares_[to];
      const bool has_excess = leads_ > own + ToleranceOf(own);
      const bool falls_short = share.led_by_others > ToleranceOf(share.slots);
      if (!(has_excess || falls_short) || !Handover(status, to)) continue;
      --leads_;
      --share.led_by_others;
    }
  }

  bool Handover(const GroupStatus& status, NodeId to) {
    if (!input_.is_alive(to) || work_.transfer.size() >= kTransfersMax) return false;
    if (catching_up_.contains(to) || !CanLead(status, to)) return false;
    work_.transfer.push_back({status.group, to});
    work_.settled = false;
    return true;
  }

  const ConvergenceInput& input_;
  ConvergenceWork work_;
  size_t changing_ = 0;
  std::set<NodeId> leaving_;
  // This node is out. It is about to get its slots back, and then catches up from what it has.
  bool keeps_unwanted_ = false;
  // In any group: their loops and stores are busy with that, and clients would wait behind it.
  std::set<NodeId> catching_up_;
  // Of the class that is being planned.
  std::vector<NodeId> founders_;  // empty: this node is none of them
  bool founding_ = false;
  bool returns_ = false;
  std::vector<std::pair<GroupStatus, NodeId>> handovers_;
  size_t leads_ = 0;
  std::map<NodeId, Share> shares_;
};

}  // namespace

ConvergenceWork PlanConvergence(const ConvergenceInput& input) {
  return Planner(input).Plan();
}

std::vector<ReplicaClass> FoundedClasses(const MapView& view,
                                         const std::map<NodeId, std::set<strong::ClassId>>& made,
                                         const std::set<NodeId>& dead) {
  std::vector<ReplicaClass> founded;
  for (const ReplicaClass& each : view.map().classes) {
    if (each.founded) continue;
    size_t done = 0;
    std::vector<NodeId> absent;
    for (const NodeId founder : each.founders) {
      const placement::ClusterNode& node = *view.Find(founder);
      const auto by = made.find(founder);
      if (by != made.end() && by->second.contains(ClassIdOf(each))) {
        ++done;
      } else if (node.directory_since <= each.since &&
                 node.state != placement::NodeState::kRemoved) {
        absent.push_back(founder);
      }
    }
    const auto is_dispensable = [&](NodeId founder) {
      const bool others_wait =
          view.ring().node_count() > each.founders.size() || !view.Find(founder)->TakesTokens();
      return dead.contains(founder) && others_wait && 2 * done > each.founders.size();
    };
    if (!std::ranges::all_of(absent, is_dispensable)) continue;
    founded.emplace_back(each).absent_founders = std::move(absent);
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
