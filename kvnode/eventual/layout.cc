// SPDX-License-Identifier: Apache-2.0
#include "kvnode/eventual/layout.h"

#include <algorithm>
#include <utility>

namespace metaring::eventual {
namespace {

using DiskEpochs = std::map<NodeId, int64_t>;

uint64_t FingerprintOf(const placement::ReplicaSets& sets, const DiskEpochs& disks) {
  Bytes text;
  for (const auto* set : {&sets.current, &sets.next}) {
    AppendVarint(text, set->size());
    for (const NodeId node : *set) {
      AppendVarint(text, node.value());
      AppendVarint(text, static_cast<uint64_t>(disks.at(node)));
    }
  }
  return Xxh3(text);
}

std::vector<SlotReplicas> TableOf(const placement::EventualRing& ring, KeyspaceId keyspace,
                                  uint32_t ring_size, const DiskEpochs& disks) {
  std::vector<SlotReplicas> table(ring_size);
  for (uint32_t slot = 0; slot < ring_size; ++slot) {
    placement::ReplicaSets sets = ring.Of(keyspace, SlotId(static_cast<uint16_t>(slot)));
    table[slot].all = sets.All();
    table[slot].fingerprint = FingerprintOf(sets, disks);
    table[slot].current = std::move(sets.current);
    table[slot].next = std::move(sets.next);
  }
  return table;
}

bool AcceptsImports(const placement::KeyspaceOptions& options, uint32_t cluster_version) {
  return options.filled_from != 0 && options.conflict != placement::Conflict::kSiblings &&
         (options.history.IsOn() || cluster_version >= placement::kClusterVersion3);
}

}  // namespace

bool SlotReplicas::IsCurrent(NodeId node) const {
  return std::ranges::find(current, node) != current.end();
}

Layout::Layout(std::shared_ptr<const placement::ClusterMap> map)
    : map_(std::move(map)), epoch_(map_->eventual.epoch) {
  DiskEpochs disks;
  for (const placement::ClusterNode& node : map_->nodes) {
    disks[node.id] = node.directory_since;
    epoch_ = std::max(epoch_, node.directory_since);
    if (node.state != placement::NodeState::kRemoved) members_[node.id] = node.out;
    if (node.state == placement::NodeState::kLeaving) leaving_.insert(node.id);
  }
  const placement::EventualRing ring(*map_);
  std::map<placement::EventualRing::Shape, std::shared_ptr<const std::vector<SlotReplicas>>> tables;
  for (const placement::KeyspaceInfo& info : map_->keyspaces) {
    if (!info.options.IsEventual()) continue;
    auto& table = tables[ring.ShapeOf(info.id)];
    if (!table) {
      table = std::make_shared<std::vector<SlotReplicas>>(
          TableOf(ring, info.id, map_->ring_size, disks));
    }
    keyspaces_[info.id] = {info, table, AcceptsImports(info.options, map_->version)};
  }
}

const KeyspaceLayout* Layout::Find(KeyspaceId keyspace) const {
  const auto found = keyspaces_.find(keyspace);
  return found == keyspaces_.end() ? nullptr : &found->second;
}

const SlotReplicas* Layout::Find(Scope scope) const {
  const KeyspaceLayout* keyspace = Find(scope.keyspace);
  if (keyspace == nullptr || scope.slot.value() >= keyspace->slots->size()) return nullptr;
  return &(*keyspace->slots)[scope.slot.value()];
}

Scope Layout::ScopeOf(const KeyspaceLayout& keyspace, ByteView key) const {
  return {keyspace.info.id, placement::SlotOf(keyspace.info, key, map_->ring_size)};
}

bool Layout::IsDropped(KeyspaceId keyspace) const {
  return keyspace < map_->keyspace_id_next && !keyspaces_.contains(keyspace);
}

bool Layout::IsReplica(Scope scope, NodeId node) const {
  const SlotReplicas* replicas = Find(scope);
  return replicas != nullptr && replicas->Contains(node);
}

bool Layout::IsUsed(Scope scope) const {
  return placement::UsedSlots(Find(scope.keyspace)->info, map_->ring_size).Contains(scope.slot);
}

std::set<NodeId> Layout::PartnersOf(NodeId node) const {
  std::set<NodeId> partners;
  std::set<const void*> tables;  // keyspaces share them
  for (const auto& [id, keyspace] : keyspaces_) {
    if (!tables.insert(keyspace.slots.get()).second) continue;
    for (const SlotReplicas& sets : *keyspace.slots) {
      if (partners.size() == members_.size()) break;
      if (sets.Contains(node)) partners.insert(sets.all.begin(), sets.all.end());
    }
  }
  partners.erase(node);
  return partners;
}

bool Layout::MayHaveStrays(Scope scope) const {
  const auto& strays = map_->eventual.strays;
  return !strays || strays->Contains(scope.keyspace, scope.slot);
}

bool Layout::IsIn(NodeId node) const {
  const auto member = members_.find(node);
  return member != members_.end() && !member->second;
}

}  // namespace metaring::eventual
