// SPDX-License-Identifier: Apache-2.0
#include "kvnode/cluster/pending_drop.h"

#include <algorithm>

#include "kvnode/cluster/groups.h"
#include "kvnode/placement/dedicated_class.h"

namespace metaring::cluster {
namespace {

// Whether a slot can have fewer replicas than the ring gives it.
bool MayBeGrowing(const placement::KeyspaceInfo& keyspace, const DropFacts& facts) {
  if (facts.is_placed) return false;
  const auto has_joined = [](const placement::ClusterNode& node) {
    return node.state == placement::NodeState::kUp || node.state == placement::NodeState::kLeaving;
  };
  return placement::FindDedicatedClass(facts.map, keyspace.id) != nullptr ||
         std::ranges::count_if(facts.map.nodes, has_joined) <
             facts.ring.EffectiveReplicas(keyspace.options.replicas);
}

bool MayStillBeServed(const PendingDrop& drop, const DropFacts& facts) {
  if (drop.nodes.size() < drop.quorum) return false;
  // After the drop, only the groups that other keyspaces share go on following the ring.
  const bool follows_ring =
      facts.map.epoch + 1 == drop.epoch ||
      (drop.class_id && placement::FindClassById(facts.map, *drop.class_id) != nullptr);
  if (!facts.is_placed || !follows_ring || drop.replicas > placement::kReplicasMax) return true;
  const auto lags = [&](NodeId node) { return drop.nodes.contains(node); };
  for (uint32_t slot = 0; slot < facts.ring.ring_size(); ++slot) {
    const auto replicas = facts.ring.ReplicasOf(SlotId(static_cast<uint16_t>(slot)), drop.replicas);
    if (std::ranges::count_if(replicas, lags) >= drop.quorum) return true;
  }
  return false;
}

}  // namespace

PendingDrop BeginDrop(const placement::KeyspaceInfo& keyspace, const DropFacts& facts) {
  const placement::KeyspaceOptions& options = keyspace.options;
  PendingDrop drop{
      .name = keyspace.name, .epoch = facts.map.epoch + 1, .replicas = options.replicas};
  if (!options.IsEventual()) drop.class_id = ClassIdOf(facts.map, keyspace).value();
  // Any request to an eventual keyspace can choose the level `one`.
  const bool needs_one = options.IsEventual() || MayBeGrowing(keyspace, facts);
  drop.quorum = needs_one ? 1 : std::min(options.replicas, facts.ring.node_count()) / 2 + 1;
  for (const placement::ClusterNode& node : facts.map.nodes) {
    if (node.state != placement::NodeState::kRemoved) drop.nodes.insert(node.id);
  }
  return drop;
}

void AdvanceDrops(std::vector<PendingDrop>& drops, const DropFacts& facts) {
  for (PendingDrop& drop : drops) {
    for (const auto& [node, epoch] : facts.epochs) {
      if (epoch >= drop.epoch) drop.nodes.erase(node);
    }
    for (const placement::ClusterNode& node : facts.map.nodes) {
      if (node.state == placement::NodeState::kRemoved) drop.nodes.erase(node.id);
    }
  }
  std::erase_if(drops, [&](const PendingDrop& drop) { return !MayStillBeServed(drop, facts); });
}

}  // namespace metaring::cluster
