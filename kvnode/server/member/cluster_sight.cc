// SPDX-License-Identifier: Apache-2.0
#include "kvnode/server/member/cluster_sight.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "kvnode/cluster/groups.h"

namespace metaring::server {

using nlohmann::json;

ClusterSight::ClusterSight(Parts parts) : parts_(std::move(parts)) {
  const placement::ClusterMap& map = parts_.view->map();
  const placement::Ring& ring = parts_.view->ring();
  uint32_t most = map.classes.empty() ? placement::KeyspaceOptions().replicas : 0;
  uint32_t fewest = placement::kReplicasMax;
  for (const placement::ReplicaClass& each : map.classes) {
    most = std::max(most, each.replicas);
    fewest = std::min(fewest, each.replicas);
  }
  for (const auto& [keyspace, factor] : map.eventual.current.replicas) {
    fewest = std::min(fewest, factor);
  }
  replicas_ = ring.EffectiveReplicas(most);
  replicas_min_ = ring.EffectiveReplicas(std::min(most, fewest));
  LookAtNodes();
  LookAtSlots();
  LookAtLeaders();
}

void ClusterSight::LookAtNodes() {
  const cluster::MapView& view = *parts_.view;
  const std::vector<NodeId> control = cluster::ControlNodes(view.map());
  hears_map_ = std::find(control.begin(), control.end(), parts_.self) != control.end();
  for (const placement::ClusterNode& node : view.map().nodes) {
    if (node.state == placement::NodeState::kRemoved) continue;
    NodeSight& sight = nodes_.emplace_back();
    sight.node = &node;
    if (node.id != parts_.self) continue;
    sight.liveness = cluster::Liveness::kAlive;
    sight.map_epoch = view.epoch();
  }
  std::sort(nodes_.begin(), nodes_.end(),
            [](const NodeSight& a, const NodeSight& b) { return a.node->id < b.node->id; });
  for (size_t i = 0; i < nodes_.size(); ++i) places_[nodes_[i].node->id] = i;
  for (const MemberReport::Peer& peer : parts_.report.peers) {
    NodeSight* const sight = Find(peer.node);
    if (sight == nullptr) continue;
    sight->map_epoch = peer.map_epoch;
    const int64_t silent_ns = std::max<int64_t>(parts_.now_ns - peer.health.heard_at_ns, 0);
    sight->silent = std::chrono::milliseconds(silent_ns / 1'000'000);
    if (peer.is_expected || peer.health.liveness == cluster::Liveness::kAlive) {
      sight->liveness = peer.health.liveness;
    } else {
      sight->liveness = peer.reported;
    }
  }
}

void ClusterSight::LookAtSlots() {
  const placement::Ring& ring = parts_.view->ring();
  for (uint32_t slot = 0; slot < slots(); ++slot) {
    const auto list = ring.ReplicasOf(SlotId(static_cast<uint16_t>(slot)), replicas_);
    uint32_t alive = 0;
    uint32_t alive_of_fewest = 0;
    for (size_t i = 0; i < list.size(); ++i) {
      NodeSight* const sight = Find(list[i]);
      if (sight == nullptr) continue;
      ++sight->replicas;
      sight->first_replicas += static_cast<uint64_t>(i == 0);
      if (sight->IsMissing()) continue;
      ++alive;
      if (i < replicas_min_) ++alive_of_fewest;
    }
    if (alive == list.size()) continue;
    if (2 * alive <= replicas_ || 2 * alive_of_fewest <= replicas_min_) ++stopped_slots_;
    if (!lacking_.empty() && lacking_.back().first + lacking_.back().count == slot &&
        lacking_.back().alive == alive) {
      ++lacking_.back().count;
    } else {
      lacking_.push_back({slot, 1, alive});
    }
  }
}

void ClusterSight::LookAtLeaders() {
  knows_map_leader_ = parts_.report.leads_map || parts_.leader_of(cluster::kMapGroup) != NodeId();
  for (const placement::ReplicaClass& each : parts_.view->map().classes) {
    const strong::ClassId id = cluster::ClassIdOf(each);
    for (uint32_t slot = 0; slot < slots(); ++slot) {
      const GroupId group = strong::GroupOf(id, SlotId(static_cast<uint16_t>(slot)));
      if (NodeSight* const sight = Find(parts_.leader_of(group))) ++sight->leaders;
    }
  }
}

NodeSight* ClusterSight::Find(NodeId node) {
  const auto place = places_.find(node);
  return place == places_.end() ? nullptr : &nodes_[place->second];
}

size_t ClusterSight::missing_nodes() const {
  return static_cast<size_t>(std::count_if(
      nodes_.begin(), nodes_.end(), [](const NodeSight& sight) { return sight.IsMissing(); }));
}

uint32_t ClusterSight::lacking_slots() const {
  uint32_t slots = 0;
  for (const SlotRun& run : lacking_) slots += run.count;
  return slots;
}

json ClusterSight::NodesJson() const {
  json nodes = json::array();
  for (const NodeSight& sight : nodes_) {
    const placement::ClusterNode& node = *sight.node;
    nodes.push_back(
        {{"id", node.id.value()},
         {"name", node.name},
         {"rack", node.rack},
         {"address", node.address},
         {"peer_address", node.peer_address},
         {"weight", node.weight},
         {"state", placement::NodeStateName(node.state)},
         {"out", node.out},
         {"nearly_full", std::ranges::count(parts_.view->map().full_nodes, node.id) > 0},
         {"liveness", sight.liveness ? json(client::LivenessName(*sight.liveness)) : json()},
         {"silent_ms", sight.silent.count()},
         {"map_epoch", sight.map_epoch},
         {"replicas", sight.replicas},
         {"first_replicas", sight.first_replicas},
         {"leaders", sight.leaders}});
  }
  return nodes;
}

json ClusterSight::SlotsJson() const {
  json runs = json::array();
  for (const SlotRun& run : lacking_) runs.push_back({run.first, run.count, run.alive});
  return {{"count", slots()},
          {"replicas", replicas_},
          {"lacking", lacking_slots()},
          {"stopped", stopped_slots_},
          {"lacking_runs", std::move(runs)}};
}

json ClusterSight::MovementJson() const {
  const placement::ClusterMap& map = parts_.view->map();
  uint64_t moving = parts_.report.replicas.moving;
  for (const MemberReport::Peer& peer : parts_.report.peers) {
    if (peer.health.liveness == cluster::Liveness::kAlive) moving += peer.report.moving;
  }
  const bool heals = map.version >= placement::kClusterVersion2;
  return {{"moving", moving},
          {"heal_after_ms", heals ? map.policy.heal_after_ms : 0},
          {"maintenance", map.policy.maintenance_until_ms != 0},
          {"move_bytes_per_second", map.policy.move_bytes_per_second}};
}

json ClusterSight::RingJson() const {
  const placement::Ring& ring = parts_.view->ring();
  json runs = json::array();
  std::span<const NodeId> before;
  for (uint32_t slot = 0; slot < slots(); ++slot) {
    const auto list = ring.ReplicasOf(SlotId(static_cast<uint16_t>(slot)), replicas_);
    if (slot > 0 && std::equal(list.begin(), list.end(), before.begin(), before.end())) {
      runs.back()[0] = runs.back()[0].get<uint32_t>() + 1;
      continue;
    }
    json run = json::array({1});
    for (const NodeId node : list) run.push_back(node.value());
    runs.push_back(std::move(run));
    before = list;
  }
  return runs;
}

}  // namespace metaring::server
