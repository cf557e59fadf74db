// SPDX-License-Identifier: Apache-2.0
//
// Router: which node a request for a key is sent to first. It goes by the cluster map, of which it
// has a snapshot with its ring, and by what nodes have said since: a slot is normally led by the
// first node of its preference list, and where another one was found to lead it, that is remembered
// until it fails.
//
// It is never sure, and need not be: a node that does not lead the slot says who does. When what is
// said does not fit the map, the map is old: a newer one is wanted (MapFetcher).
#ifndef METARING_KVNODE_CLIENT_REMOTE_ROUTER_H_
#define METARING_KVNODE_CLIENT_REMOTE_ROUTER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "kvnode/base/bytes.h"
#include "kvnode/base/mutex.h"
#include "kvnode/base/result.h"
#include "kvnode/client/remote/node_set.h"
#include "kvnode/placement/cluster_map.h"
#include "kvnode/placement/eventual_ring.h"
#include "kvnode/placement/ring.h"

namespace metaring::client {

// A slot of the keyspaces of one class: what one leader has.
struct Place {
  uint32_t replicas = 0;
  placement::WriteAck write_ack = placement::WriteAck::kMajority;
  SlotId slot;
  // Of an eventual keyspace, whose slots have no leader: its id.
  std::optional<KeyspaceId> eventual = std::nullopt;
};
Place PlaceIn(const placement::KeyspaceInfo& keyspace, SlotId slot);

// Immutable.
struct Routes {
  explicit Routes(placement::ClusterMap of) : map(std::move(of)), ring(map), eventual(map) {}

  // Nobody has to be chosen.
  bool IsOfOneNode() const { return ring.node_count() <= 1; }
  // By the map.
  std::span<const NodeId> ReplicasOf(const Place& place) const {
    return ring.ReplicasOf(place.slot, place.replicas);
  }

  const placement::ClusterMap map;
  const placement::Ring ring;
  const placement::EventualRing eventual;
};

// Thread-safe. Its node set outlives it.
class Router {
 public:
  // `want_map` is called, with no lock held, whenever a newer map would be of use. It must not
  // block.
  Router(NodeSet& nodes, std::function<void()> want_map)
      : nodes_(nodes), want_map_(std::move(want_map)) {}
  Router(const Router&) = delete;
  Router& operator=(const Router&) = delete;
  ~Router() = default;

  // Null: no map yet, which is then wanted.
  std::shared_ptr<const Routes> routes();
  // The epoch of the map; nothing without one.
  std::optional<int64_t> epoch() const;
  // A map that a node has sent. One that is not newer changes nothing. kInvalidArgument.
  Status Take(placement::ClusterMap map);

  // Nothing: without a map, or in a ring of one node; any node is as good as another then.
  std::optional<Place> PlaceOf(const placement::KeyspaceInfo& keyspace, ByteView key);

  // Who is asked first, and who then: views of what is given.
  struct Order {
    std::optional<size_t> leader;
    std::shared_ptr<const Routes> routes;
    std::vector<NodeId> shuffled;  // instead of the list of the ring
    std::span<const NodeId> then;
  };
  // The leader as far as known, and then the replicas. With `any_replica` these in an order that
  // changes from call to call.
  Order OrderOf(const Place& place, bool any_replica);
  // The node that a request for `place` would be sent to; nothing: anybody.
  std::optional<size_t> Choose(const Place& place, bool any_replica);

  // `node` has answered as who leads it.
  void NoteLeads(const Place& place, size_t node);
  // `node` does not lead it, or not any more; `asked`: who does, says it.
  void NoteElsewhere(const std::optional<Place>& place, size_t node, std::optional<size_t> asked);
  // Nothing was heard of a node.
  void NoteDown() { want_map_(); }

 private:
  static uint64_t KeyOf(const Place& place);
  std::shared_ptr<const Routes> current() const;

  NodeSet& nodes_;
  const std::function<void()> want_map_;

  std::atomic<size_t> turn_{0};

  mutable Mutex mutex_;
  std::shared_ptr<const Routes> routes_ GUARDED_BY(mutex_);
  // By class and slot, where it is not the first of the list. Bounded by the slots of all classes.
  std::unordered_map<uint64_t, size_t> leaders_ GUARDED_BY(mutex_);
};

}  // namespace metaring::client

#endif  // METARING_KVNODE_CLIENT_REMOTE_ROUTER_H_
