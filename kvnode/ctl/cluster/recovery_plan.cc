// SPDX-License-Identifier: Apache-2.0
#include "kvnode/ctl/cluster/recovery_plan.h"

#include <algorithm>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "kvnode/placement/dedicated_class.h"
#include "kvnode/placement/eventual_ring.h"
#include "kvnode/placement/shared_class.h"
#include "kvnode/placement/slot.h"

namespace metaring::ctl {
namespace {

constexpr size_t kForcedLearnersMax = 15;  // a Raft group has at most 16 members

struct SurvivingReplica {
  NodeId node;
  const client::ReplicaReport* report = nullptr;

  bool HasData() const { return report->last_index > 0; }
  auto LogEnd() const { return std::pair(report->last_term, report->last_index); }
};

template <typename T>
bool Contains(const std::vector<T>& all, T one) {
  return std::find(all.begin(), all.end(), one) != all.end();
}

// The surviving replicas of one group.
class Survivors {
 public:
  void Add(NodeId node, const client::ReplicaReport& report) { all_.push_back({node, &report}); }

  bool HasData() const {
    return std::any_of(all_.begin(), all_.end(), [](const auto& each) { return each.HasData(); });
  }

  bool AnyStopped() const {
    return std::any_of(all_.begin(), all_.end(),
                       [](const auto& each) { return each.report->stopped; });
  }

  bool HasMajority() const {
    return std::any_of(all_.begin(), all_.end(), [&](const auto& each) { return CanWin(each); });
  }

  // Zero if no survivor leads with a majority of survivors.
  NodeId Leader() const {
    for (const SurvivingReplica& each : all_) {
      if (each.report->leads && IsMajority(each, false)) return each.node;
    }
    return {};
  }

  bool HoldsUnsplit(uint16_t class_id) const {
    return std::any_of(all_.begin(), all_.end(),
                       [&](const auto& each) { return Contains(each.report->unsplit, class_id); });
  }

  // The most advanced log; among equals an undamaged one, then the lowest node id. Null if none.
  const SurvivingReplica* Best() const {
    const auto best = std::max_element(all_.begin(), all_.end(), [](const auto& a, const auto& b) {
      return std::tuple(a.LogEnd(), !a.report->damaged) <
             std::tuple(b.LogEnd(), !b.report->damaged);
    });
    return best == all_.end() ? nullptr : &*best;
  }

  // For Best(), which is not null.
  client::RecoveryOrder ForceOrder() const {
    const SurvivingReplica& best = *Best();
    client::RecoveryOrder order{best.report->group, client::RecoveryAction::kForce,
                                best.report->last_index, best.report->last_term};
    for (const SurvivingReplica& each : all_) {
      order.term = std::max(order.term, each.report->term);
      if (each.node == best.node || order.learners.size() == kForcedLearnersMax) continue;
      order.learners.push_back(each.node);
    }
    return order;
  }

  Loss LossOf(placement::WriteAck write_ack) const {
    if (HasMajority()) return Loss::kNone;
    if (!HasData()) return Loss::kEverything;
    const client::ReplicaReport& best = *Best()->report;
    size_t voters = 0;
    bool in_sync = false;
    for (const SurvivingReplica& each : all_) {
      if (!Votes(each, best)) continue;
      ++voters;
      in_sync = in_sync || Contains(best.in_sync, each.node);
    }
    const bool in_every_majority = voters > 0 && 2 * voters >= best.voters.size();
    const bool awaited = write_ack == placement::WriteAck::kAllInSync && in_sync;
    return in_every_majority || awaited ? Loss::kNoneIfInSync : Loss::kRecentWrites;
  }

 private:
  // An empty replica may be a new one in the place of a destroyed one, so it proves nothing.
  static bool Votes(const SurvivingReplica& voter, const client::ReplicaReport& in) {
    const bool empty = !voter.HasData() && voter.report->voters.empty();
    return !voter.report->damaged && !voter.report->stopped && !empty &&
           Contains(in.voters, voter.node);
  }

  // Whether the survivors are a majority of the candidate's configuration. In an election, a voter
  // with a more advanced log does not count.
  bool IsMajority(const SurvivingReplica& candidate, bool election) const {
    const auto votes = std::count_if(all_.begin(), all_.end(), [&](const SurvivingReplica& each) {
      return Votes(each, *candidate.report) && (!election || each.LogEnd() <= candidate.LogEnd());
    });
    return 2 * static_cast<size_t>(votes) > candidate.report->voters.size();
  }

  bool CanWin(const SurvivingReplica& candidate) const {
    // The lists are taken one after the other, so a follower can appear ahead of its leader.
    if (candidate.report->leads && IsMajority(candidate, false)) return true;
    return Votes(candidate, *candidate.report) && !candidate.report->left &&
           IsMajority(candidate, true);
  }

  std::vector<SurvivingReplica> all_;  // by node id
};

class RecoveryPlanner {
 public:
  RecoveryPlanner(const placement::ClusterMap& map, const std::vector<NodeId>& lost,
                  const ReplicaLists& survivors, placement::EventualNodes eventual)
      : map_(map),
        eventual_(map),
        eventual_nodes_(std::move(eventual)),
        first_survivor_(survivors.empty() ? NodeId() : survivors.begin()->first),
        fences_(!lost.empty()) {
    for (const auto& [node, list] : survivors) {
      for (const client::ReplicaReport& each : list.replicas) groups_[each.group].Add(node, each);
      eventual_nodes_.try_emplace(node);
    }
    repeated_ = std::any_of(lost.begin(), lost.end(), [&](NodeId id) {
      const placement::ClusterNode* const node = placement::FindNode(map, id);
      return node != nullptr && node->state == placement::NodeState::kRemoved;
    });
  }

  RecoveryPlan Plan() {
    PlanMap();
    // A shared class precedes those split from it, so a parent is forced before it is split.
    for (const placement::ReplicaClass& each : map_.classes) {
      for (uint32_t slot = 0; slot < map_.ring_size; ++slot) PlanSlot(each, slot);
    }
    for (const placement::KeyspaceInfo& keyspace : map_.keyspaces) {
      if (fences_ || !keyspace.options.IsEventual()) Assess(keyspace);
    }
    for (const auto& keyspace : placement::AssessEventual(map_, eventual_nodes_)) {
      plan_.stranded += keyspace.stranded;
    }
    std::sort(plan_.keyspaces.begin(), plan_.keyspaces.end(),
              [](const auto& a, const auto& b) { return a.name < b.name; });
    return std::move(plan_);
  }

 private:
  void PlanMap() {
    const Survivors& group = groups_[kClusterMapGroup];
    plan_.map_node = group.Leader();
    if (plan_.map_node == NodeId()) ++plan_.without_leader;
    if (group.HasMajority()) {
      // A run that stopped between forcing the map and fencing leaves a single voter behind.
      const bool forced = group.Best()->report->voters.size() == 1;
      plan_.map_loss = repeated_ || forced ? Loss::kUnknown : Loss::kNone;
      return;
    }
    // Every node keeps a copy of the map outside the group, so the map is never lost entirely.
    plan_.map_loss = Loss::kRecentWrites;
    if (group.Best() != nullptr && group.Best()->report->stopped) {
      plan_.is_map_stopped = true;
      ++plan_.stopped;
      return;
    }
    ++plan_.without_majority;
    const SurvivingReplica* const best = group.Best();
    plan_.map_node = best == nullptr ? first_survivor_ : best->node;
    plan_.map_orders = {best == nullptr ? client::RecoveryOrder{kClusterMapGroup}
                                        : group.ForceOrder()};
  }

  void PlanSlot(const placement::ReplicaClass& of, uint32_t slot) {
    const GroupId id = GroupIdOf(placement::ClassId(of), slot);
    const Survivors& group = groups_[id];
    // Its replicas may have diverged, and the longest log need not be the right one.
    if (group.AnyStopped() && !group.HasMajority()) {
      ++plan_.stopped;
      return;
    }
    const Survivors* const parent = UnsplitParent(of, slot);
    if (group.Leader() == NodeId() || parent != nullptr) ++plan_.without_leader;
    if (of.IsDedicated()) PlanSplit(of, slot);
    if (group.HasMajority()) return;
    if (parent != nullptr && !group.HasData()) return;
    ++plan_.without_majority;
    // Without any replica, wait for the empty one that the new ring asks for.
    if (group.Best() != nullptr) plan_.orders[group.Best()->node].push_back(group.ForceOrder());
  }

  // A survivor that missed the split still has the keyspace in its replica of the shared group.
  // That copy becomes the dedicated group only if no survivor has the real one.
  void PlanSplit(const placement::ReplicaClass& of, uint32_t slot) {
    const GroupId id = GroupIdOf(of.id, slot);
    const bool exists = groups_[id].HasData();
    const Survivors& parent = groups_[GroupIdOf(of.parent, slot)];
    const bool is_forced = !parent.HasMajority() && parent.Best() != nullptr;
    const NodeId leader = is_forced ? parent.Best()->node : parent.Leader();
    // While the class is splitting, a forced parent would create the group a second time by itself.
    const bool is_due = parent.HoldsUnsplit(of.id) || (of.splitting && is_forced && exists);
    if (!is_due || leader == NodeId()) return;
    plan_.orders[leader].push_back(
        {id, exists ? client::RecoveryAction::kSplitDiscard : client::RecoveryAction::kSplitKeep});
  }

  const Survivors* UnsplitParent(const placement::ReplicaClass& of, uint32_t slot) {
    if (!of.IsDedicated()) return nullptr;
    const Survivors& parent = groups_[GroupIdOf(of.parent, slot)];
    return parent.HoldsUnsplit(of.id) ? &parent : nullptr;
  }

  // Whether a lost node is an incoming replica, or a former one that may not have handed over.
  bool LosesOtherHolder(KeyspaceId keyspace, SlotId slot) const {
    if (!map_.eventual.strays) return !repeated_;
    std::vector<NodeId> holders = eventual_.Of(keyspace, slot).next;
    if (map_.eventual.strays->Contains(keyspace, slot)) {
      holders.append_range(map_.eventual.strays->Find(keyspace)->at(slot));
    }
    return std::ranges::any_of(holders, [&](NodeId id) { return !eventual_nodes_.contains(id); });
  }

  // A write at level one may have been on any lost replica alone. A survivor that has lost its data
  // and is not refilled yet is no copy.
  Loss LossOfEventualSlot(KeyspaceId keyspace, uint32_t number) const {
    const SlotId slot(static_cast<uint16_t>(number));
    const std::vector<NodeId> replicas = eventual_.Of(keyspace, slot).current;
    const auto left = static_cast<size_t>(std::ranges::count_if(replicas, [&](NodeId node) {
      const auto survivor = eventual_nodes_.find(node);
      return survivor != eventual_nodes_.end() && survivor->second.serves &&
             !survivor->second.unfilled.Contains(keyspace, slot);
    }));
    if (left == 0) return Loss::kEverything;
    if (left < replicas.size() || LosesOtherHolder(keyspace, slot)) return Loss::kRecentWrites;
    return repeated_ ? Loss::kUnknown : Loss::kNone;
  }

  Loss LossOfSlot(const placement::KeyspaceInfo& keyspace, uint32_t slot) {
    const placement::KeyspaceOptions& options = keyspace.options;
    if (options.IsEventual()) return LossOfEventualSlot(keyspace.id, slot);
    const placement::ReplicaClass* const own = placement::FindDedicatedClass(map_, keyspace.id);
    const uint16_t class_id = own != nullptr ? own->id : placement::SharedClassIdIn(map_, options);
    const Survivors& group = groups_[GroupIdOf(class_id, slot)];
    if (own != nullptr && !group.HasData() && UnsplitParent(*own, slot) != nullptr) {
      return Loss::kRecentWrites;
    }
    const Loss loss = group.LossOf(options.write_ack);
    return loss == Loss::kNone && repeated_ ? Loss::kUnknown : loss;
  }

  void Assess(const placement::KeyspaceInfo& keyspace) {
    KeyspaceLoss& loss = plan_.keyspaces.emplace_back();
    loss.name = keyspace.name;
    loss.replicas = keyspace.options.replicas;
    if (keyspace.options.placement == placement::Placement::kWhole) {
      ++loss.slots[LossOfSlot(keyspace, placement::SlotOf(keyspace, "", map_.ring_size).value())];
      return;
    }
    for (uint32_t slot = 0; slot < map_.ring_size; ++slot) ++loss.slots[LossOfSlot(keyspace, slot)];
  }

  const placement::ClusterMap& map_;
  const placement::EventualRing eventual_;
  placement::EventualNodes eventual_nodes_;  // the survivors
  const NodeId first_survivor_;
  const bool fences_;      // otherwise eventual keyspaces are not affected
  bool repeated_ = false;  // an earlier run has fenced a lost node
  std::unordered_map<GroupId, Survivors> groups_;
  RecoveryPlan plan_;
};

// The orders for one slot depend on each other, so they are sent together.
std::map<uint32_t, std::vector<client::RecoveryOrder>> BySlot(
    const std::vector<client::RecoveryOrder>& orders) {
  std::map<uint32_t, std::vector<client::RecoveryOrder>> by_slot;
  for (const auto& order : orders) by_slot[order.group.value() & 0xffff].push_back(order);
  return by_slot;
}

}  // namespace

RecoveryPlan PlanRecovery(const placement::ClusterMap& map, const std::vector<NodeId>& lost,
                          const ReplicaLists& survivors, placement::EventualNodes eventual) {
  return RecoveryPlanner(map, lost, survivors, std::move(eventual)).Plan();
}

RecoverySteps FencingSteps(const RecoveryPlan& plan, const RecoveryPlan& previous,
                           const std::vector<NodeId>& lost) {
  if (plan.map_node == NodeId() || plan.map_node != previous.map_node) return {};
  if (plan.map_orders != previous.map_orders) return {};
  return {{plan.map_node, {.lost = lost, .orders = plan.map_orders, .fence = true}}};
}

RecoverySteps ForcingSteps(const RecoveryPlan& plan, const RecoveryPlan& previous,
                           const std::vector<NodeId>& lost) {
  RecoverySteps steps;
  for (const auto& [node, orders] : plan.orders) {
    const auto earlier = previous.orders.find(node);
    if (earlier == previous.orders.end()) continue;
    auto before = BySlot(earlier->second);
    client::RecoveryStep step{.lost = lost};
    for (const auto& [slot, now] : BySlot(orders)) {
      const bool fits = step.orders.size() + now.size() <= client::kRecoveryOrdersMax;
      if (fits && now == before[slot])
        step.orders.insert(step.orders.end(), now.begin(), now.end());
    }
    if (!step.orders.empty()) steps[node] = std::move(step);
  }
  return steps;
}

}  // namespace metaring::ctl
