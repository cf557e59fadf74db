// SPDX-License-Identifier: Apache-2.0
//
// CurrentMap: the cluster map that a node goes by, for all its threads.
//
// It only moves forward, and it is published when it is on disk (map_file.h): who acts on a map may
// rely on it that no later life of the node goes by an older one.
#ifndef METARING_KVNODE_CLUSTER_CURRENT_MAP_H_
#define METARING_KVNODE_CLUSTER_CURRENT_MAP_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <unordered_map>
#include <utility>

#include "kvnode/base/board.h"
#include "kvnode/base/mutex.h"
#include "kvnode/cluster/cluster_state.h"
#include "kvnode/placement/eventual_ring.h"
#include "kvnode/placement/ring.h"

namespace metaring::cluster {

// Immutable.
class MapView {
 public:
  // With a valid map.
  explicit MapView(ClusterState state)
      : state_(std::move(state)), ring_(state_.map), eventual_(state_.map) {
    for (const placement::ClusterNode& node : state_.map.nodes) {
      nodes_.emplace(node.id, &node);
      replaced_epoch_ = std::max(replaced_epoch_, node.directory_since);
      if (node.state != placement::NodeState::kRemoved) ++member_count_;
    }
  }
  MapView(const MapView&) = delete;
  MapView& operator=(const MapView&) = delete;
  ~MapView() = default;

  const ClusterState& state() const { return state_; }
  const placement::ClusterMap& map() const { return state_.map; }
  const placement::Ring& ring() const { return ring_; }
  const placement::EventualRing& eventual() const { return eventual_; }
  int64_t epoch() const { return state_.map.epoch; }
  // The last in which a node's data directory was replaced; 0: none was.
  int64_t replaced_epoch() const { return replaced_epoch_; }
  // The nodes that are not removed.
  size_t member_count() const { return member_count_; }
  // Null when the map has no such node.
  const placement::ClusterNode* Find(NodeId id) const {
    const auto found = nodes_.find(id);
    return found == nodes_.end() ? nullptr : found->second;
  }
  // Ids are never used again. Keyspace 0 holds the map, and is not listed.
  bool WasDropped(KeyspaceId id) const {
    return id != KeyspaceId(0) && id < state_.map.keyspace_id_next &&
           std::ranges::count(state_.map.keyspaces, id, &placement::KeyspaceInfo::id) == 0;
  }

 private:
  const ClusterState state_;
  const placement::Ring ring_;
  const placement::EventualRing eventual_;
  std::unordered_map<NodeId, const placement::ClusterNode*> nodes_;
  int64_t replaced_epoch_ = 0;
  size_t member_count_ = 0;
};

// Thread-safe.
class CurrentMap {
 public:
  // Null: there is none yet.
  std::shared_ptr<const MapView> Get() const { return board_.Get(); }
  int64_t epoch() const {
    const std::shared_ptr<const MapView> view = Get();
    return view == nullptr ? 0 : view->epoch();
  }
  // With a valid map, and on disk. False: one as new is there already.
  bool Publish(ClusterState state) {
    auto view = std::make_shared<const MapView>(std::move(state));
    const MutexLock lock(publish_mutex_);
    if (view->epoch() <= epoch() && board_.Get() != nullptr) return false;
    board_.Post(std::move(view));
    return true;
  }

 private:
  Board<MapView> board_;
  Mutex publish_mutex_;  // one at a time
};

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_CURRENT_MAP_H_
