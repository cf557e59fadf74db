// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/groups.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <tuple>
#include <utility>

#include "kvnode/base/check.h"
#include "kvnode/placement/shared_class.h"

namespace metaring::cluster {
namespace {

using placement::NodeState;

}  // namespace

strong::ClassId ClassIdOf(uint32_t replicas, placement::WriteAck write_ack) {
  CHECK(replicas >= 1 && replicas <= placement::kReplicasMax);
  return strong::ClassId(placement::SharedClassId(replicas, write_ack));
}

strong::ClassId ClassIdOf(const placement::ClusterMap& map,
                          const placement::KeyspaceInfo& keyspace) {
  if (keyspace.options.IsEventual()) return kNoClass;
  const placement::ReplicaClass* const own = placement::FindDedicatedClass(map, keyspace.id);
  if (own == nullptr) return strong::ClassId(placement::SharedClassIdIn(map, keyspace.options));
  return strong::ClassId(own->splitting ? own->parent : own->id);
}

raft::WriteAck RaftAckOf(placement::WriteAck write_ack) {
  return write_ack == placement::WriteAck::kAllInSync ? raft::WriteAck::kAllInSync
                                                      : raft::WriteAck::kMajority;
}

std::vector<NodeId> ControlNodes(const placement::ClusterMap& map) {
  const bool by_rack = map.version >= placement::kClusterVersion2;
  std::map<std::string_view, std::vector<NodeId>> racks;
  for (const placement::ClusterNode& node : map.nodes) {
    if (node.IsActive())
      racks[by_rack ? std::string_view(node.rack) : std::string_view()].push_back(node.id);
  }
  // The first node of every rack comes before the second node of any.
  std::vector<std::pair<size_t, NodeId>> ranked;
  for (auto& [rack, ids] : racks) {
    std::sort(ids.begin(), ids.end());
    for (size_t i = 0; i < std::min(ids.size(), kControlNodesMax); ++i)
      ranked.emplace_back(i, ids[i]);
  }
  std::sort(ranked.begin(), ranked.end());
  std::vector<NodeId> nodes;
  for (size_t i = 0; i < std::min(ranked.size(), kControlNodesMax); ++i) {
    nodes.push_back(ranked[i].second);
  }
  std::sort(nodes.begin(), nodes.end());
  return nodes;
}

std::vector<NodeId> ChooseFounders(const placement::ClusterMap& map, uint32_t replicas, NodeId self,
                                   const std::function<bool(NodeId)>& is_alive) {
  std::vector<std::tuple<bool, bool, NodeId>> order;
  for (const placement::ClusterNode& node : map.nodes) {
    if (node.TakesTokens()) order.emplace_back(node.id != self, !is_alive(node.id), node.id);
  }
  std::sort(order.begin(), order.end());
  if (order.size() > replicas) order.resize(replicas);
  std::vector<NodeId> founders;
  founders.reserve(order.size());
  for (const auto& [other, dead, node] : order) founders.push_back(node);
  return founders;
}

std::vector<NodeId> OtherNodes(const MapView& view, NodeId self) {
  std::vector<NodeId> nodes;
  for (const placement::ClusterNode& node : view.map().nodes) {
    if (node.id != self && node.state != NodeState::kRemoved) nodes.push_back(node.id);
  }
  return nodes;
}

std::vector<NodeId> AskedNodes(const MapView& view, NodeId self) {
  std::vector<NodeId> nodes = OtherNodes(view, self);
  if (nodes.size() > kAskAllMax) nodes = ControlNodes(view.map());
  std::erase(nodes, self);
  return nodes;
}

bool LetsGroupsSleep(const MapView& view) {
  return view.map().version >= placement::kClusterVersion3 &&
         view.member_count() > kControlNodesMax;
}

std::vector<NodeId> ExpectedNodes(const MapView& view, NodeId self) {
  const std::vector<NodeId> control = ControlNodes(view.map());
  const bool is_asked = std::find(control.begin(), control.end(), self) != control.end();
  return is_asked ? OtherNodes(view, self) : AskedNodes(view, self);
}

}  // namespace metaring::cluster
