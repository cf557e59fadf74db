// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/eventual_plan.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "kvnode/placement/eventual_move.h"

namespace metaring::cluster {
namespace {

using placement::ByKeyspace;
using placement::SlotNodes;
using placement::SlotSet;
// The slots of one keyspace that each node reports as stuck.
using Reported = std::map<NodeId, const SlotSet*>;

bool HasEventualReport(const placement::ClusterMap& map, const PeerState& node) {
  return node.health.liveness == Liveness::kAlive && node.report.eventual.map_epoch == map.epoch;
}

// Whether the node is dead, or runs without its eventual store.
bool IsEventualDown(const placement::ClusterMap& map, const PeerState& node) {
  if (node.health.liveness != Liveness::kAlive) return node.health.liveness == Liveness::kDead;
  return node.report.map_epoch == map.epoch && node.report.eventual.map_epoch == 0;
}

// Decides whether a move can finish, and without which slots.
class MoveJudge {
 public:
  MoveJudge(const MapView& view, const std::vector<PeerState>& nodes)
      : view_(view), map_(view.map()) {
    for (const PeerState& peer : nodes) Classify(peer);
  }

  // Nothing if the move must go on as it is.
  std::optional<ByKeyspace<SlotSet>> SlotsToLeave() {
    const bool can_pin = map_.version >= placement::kClusterVersion3;
    if (waits_ || (!can_pin && !(down_.empty() && stuck_on_.empty()))) return std::nullopt;
    ByKeyspace<SlotSet> stuck;
    if (gone_.empty() && down_.empty() && stuck_on_.empty()) return stuck;
    const bool only_pinned_move = map_.eventual.next == map_.eventual.current;
    for (const placement::KeyspaceInfo& keyspace : map_.keyspaces) {
      if (!keyspace.options.IsEventual()) continue;
      if (only_pinned_move && map_.eventual.pinned.Find(keyspace.id) == nullptr) continue;
      stuck.Add(keyspace.id, StuckSlotsOf(keyspace));
    }
    if (stuck.empty() || (can_pin && (has_arrivals_ || !only_pinned_move))) return stuck;
    return std::nullopt;
  }

 private:
  void Classify(const PeerState& peer) {
    const placement::ClusterNode& node = *view_.Find(peer.node);
    const Liveness liveness = peer.health.liveness;
    if (HasEventualReport(map_, peer)) {
      const EventualReport& report = peer.report.eventual;
      if (report.copied) return;
      waits_ = waits_ || report.stuck.empty();
      stuck_on_[peer.node] = &report.stuck;
    } else if (!node.IsActive() &&
               (node.out ? liveness != Liveness::kAlive : liveness == Liveness::kDead)) {
      gone_.insert(peer.node);
    } else if (IsEventualDown(map_, peer)) {
      down_.insert(peer.node);
    } else {
      waits_ = true;
    }
  }

  const SlotSet& StuckSlotsOf(const placement::KeyspaceInfo& keyspace) {
    const placement::UsedSlots used(keyspace, map_.ring_size);
    Reported reported;
    for (const auto& [node, list] : stuck_on_) {
      if (const SlotSet* const slots = list->Find(keyspace.id)) reported[node] = slots;
    }
    const auto [result, is_new] =
        results_.try_emplace({view_.eventual().ShapeOf(keyspace.id), used, reported});
    for (uint32_t number = used.begin; is_new && number < used.end; ++number) {
      const SlotId slot(static_cast<uint16_t>(number));
      const placement::ReplicaSets sets = view_.eventual().Of(keyspace.id, slot);
      if (sets.next.empty()) continue;
      if (IsStuck(slot, sets, reported)) {
        result->second.insert(slot);
      } else {
        has_arrivals_ = true;
      }
    }
    return result->second;
  }

  bool IsStuck(SlotId slot, const placement::ReplicaSets& sets, const Reported& reported) const {
    const auto holds_up = [&](NodeId node) {
      const auto slots = reported.find(node);
      return down_.contains(node) || (slots != reported.end() && slots->second->contains(slot));
    };
    const auto sources = static_cast<size_t>(
        std::ranges::count_if(sets.current, [this](NodeId node) { return !gone_.contains(node); }));
    return sources < placement::SourcesNeeded(sets.current.size()) ||
           std::ranges::any_of(sets.All(), holds_up);
  }

  const MapView& view_;
  const placement::ClusterMap& map_;
  bool waits_ = false;     // for a node that is working or has not reported yet
  std::set<NodeId> gone_;  // down, and out or leaving: their slots move without them
  std::set<NodeId> down_;  // their slots wait for them
  std::map<NodeId, const ByKeyspace<SlotSet>*> stuck_on_;
  bool has_arrivals_ = false;  // some moving slot is not stuck
  std::map<std::tuple<placement::EventualRing::Shape, placement::UsedSlots, Reported>, SlotSet>
      results_;
};

// `reports` has the nodes that have reported for this map.
SlotNodes RemainingStrays(const MapView& view, KeyspaceId keyspace, SlotNodes strays,
                          const std::map<NodeId, const EventualReport*>& reports) {
  for (auto& entry : strays) {
    std::erase_if(entry.second, [&](NodeId node) {
      const auto report = reports.find(node);
      if (report == reports.end()) return view.Find(node)->state == placement::NodeState::kRemoved;
      return !report->second->stray || !report->second->stuck.Contains(keyspace, entry.first);
    });
  }
  std::erase_if(strays, [](const auto& entry) { return entry.second.empty(); });
  return strays;
}

// Nothing if the map's list of strays stays as it is. It changes only when no node is working any
// more, so that a move costs one further map and not one for each node.
std::optional<ByKeyspace<SlotNodes>> PlanStrays(const MapView& view,
                                                const std::vector<PeerState>& nodes) {
  const placement::ClusterMap& map = view.map();
  const std::optional<ByKeyspace<SlotNodes>>& listed = map.eventual.strays;
  if (map.version < placement::kClusterVersion3 || (listed && listed->empty())) return std::nullopt;
  std::map<NodeId, const EventualReport*> reports;
  bool all_are_clean = true;
  for (const PeerState& peer : nodes) {
    const EventualReport& report = peer.report.eventual;
    const bool has_reported = HasEventualReport(map, peer);
    all_are_clean = all_are_clean && has_reported && !report.stray;
    if (has_reported) {
      if (report.stray && report.stuck.empty()) return std::nullopt;
      reports[peer.node] = &report;
    } else if (peer.health.liveness == Liveness::kAlive && !IsEventualDown(map, peer)) {
      return std::nullopt;
    }
  }
  ByKeyspace<SlotNodes> strays;
  if (all_are_clean) return strays;
  if (!listed) return std::nullopt;
  bool has_changed = false;
  for (const auto& group : listed->groups) {
    // The keyspaces of a group can differ only by what stuck nodes report about them.
    std::map<std::vector<const SlotSet*>, SlotNodes> results;
    for (const KeyspaceId keyspace : group.keyspaces) {
      std::vector<const SlotSet*> reported;
      for (const auto& [node, report] : reports) {
        if (report->stray) reported.push_back(report->stuck.Find(keyspace));
      }
      const auto [result, is_new] = results.try_emplace(std::move(reported));
      if (is_new) result->second = RemainingStrays(view, keyspace, group.slots, reports);
      has_changed = has_changed || (is_new && result->second != group.slots);
      strays.Add(keyspace, result->second);
    }
  }
  if (!has_changed) return std::nullopt;
  return strays;
}

}  // namespace

EventualPlan PlanEventual(const MapView& view, const std::vector<PeerState>& nodes) {
  const placement::ClusterMap& map = view.map();
  if (map.eventual.current.replicas.empty()) return {};
  if (placement::NeedsEventualMove(map)) return {EventualStep::kBeginMove, 1};
  EventualPlan plan;
  for (const PeerState& peer : nodes) {
    if (peer.health.liveness != Liveness::kAlive) continue;
    plan.unplaced += HasEventualReport(map, peer) ? peer.report.eventual.moving : 1;
  }
  if (map.eventual.next) {
    ++plan.unplaced;
    if (auto stuck = MoveJudge(view, nodes).SlotsToLeave()) {
      plan.step = EventualStep::kFinishMove;
      plan.stuck = *std::move(stuck);
      return plan;
    }
  }
  plan.strays = PlanStrays(view, nodes);
  return plan;
}

bool AwaitsEventualData(const MapView& view, NodeId node) {
  const placement::EventualPlacement& placed = view.map().eventual;
  if (placement::NeedsEventualMove(view.map()) || (placed.next && placed.next != placed.current)) {
    return true;
  }
  for (const auto& group : placed.pinned.groups) {
    for (const KeyspaceId keyspace : group.keyspaces) {
      for (const auto& [slot, replicas] : group.slots) {
        if (view.eventual().Of(keyspace, slot).Contains(node)) return true;
      }
    }
  }
  return false;
}

bool IsEventualPending(const placement::ClusterMap& map, const EventualReport& report) {
  if (map.eventual.current.replicas.empty()) return false;
  return report.map_epoch != map.epoch || report.moving > 0 ||
         (map.eventual.next && !report.copied);
}

bool HoldsEventualData(const placement::ClusterMap& map, const PeerState& node) {
  if (map.eventual.current.replicas.empty()) return false;
  if (placement::IsInEventualLayout(map, node.node)) return true;
  if (node.health.liveness == Liveness::kDead) return false;
  return !HasEventualReport(map, node) || node.report.eventual.stray;
}

}  // namespace metaring::cluster
