// SPDX-License-Identifier: Apache-2.0
#include "kvnode/client/remote/router.h"

#include <algorithm>
#include <utility>

#include "kvnode/base/logging.h"
#include "kvnode/client/discovery/endpoint.h"

namespace metaring::client {

Place PlaceIn(const placement::KeyspaceInfo& keyspace, SlotId slot) {
  const placement::KeyspaceOptions& options = keyspace.options;
  if (!options.IsEventual()) return {options.replicas, options.write_ack, slot};
  return {std::min(options.replicas, placement::kReplicasMax), options.write_ack, slot,
          keyspace.id};
}

std::shared_ptr<const Routes> Router::current() const {
  const MutexLock lock(mutex_);
  return routes_;
}

std::shared_ptr<const Routes> Router::routes() {
  std::shared_ptr<const Routes> routes = current();
  if (routes == nullptr) want_map_();
  return routes;
}

std::optional<int64_t> Router::epoch() const {
  const auto routes = current();
  if (routes == nullptr) return std::nullopt;
  return routes->map.epoch;
}

Status Router::Take(placement::ClusterMap map) {
  RETURN_IF_ERROR(placement::ValidateMap(map));
  if (const auto known = current(); known != nullptr) {
    if (map.epoch <= known->map.epoch) return {};
    // Slots that were made of the old one stay good.
    if (map.ring_size != known->map.ring_size || map.cluster_id != known->map.cluster_id) {
      return Fail(ErrorCode::kInvalidArgument, "the cluster map belongs to another cluster");
    }
  }
  const auto routes = std::make_shared<const Routes>(std::move(map));
  std::vector<NodeSet::Member> members;
  for (const placement::ClusterNode& node : routes->map.nodes) {
    if (node.state == placement::NodeState::kRemoved) continue;
    const Result<Endpoint> endpoint = ParseEndpoint(node.address);
    // Keys of its slots are asked of their other replicas.
    if (endpoint) members.push_back({node.id, *endpoint});
  }
  {
    const MutexLock lock(mutex_);
    if (routes_ != nullptr && routes->map.epoch <= routes_->map.epoch) return {};
    routes_ = routes;
  }
  nodes_.SetMembers(members);
  LogDebug("client", "the cluster map has epoch {}, {} nodes", routes->map.epoch, members.size());
  return {};
}

std::optional<Place> Router::PlaceOf(const placement::KeyspaceInfo& keyspace, ByteView key) {
  const auto routes = this->routes();
  if (routes == nullptr || routes->IsOfOneNode()) return std::nullopt;
  return PlaceIn(keyspace, routes->ring.SlotOf(keyspace, key));
}

Router::Order Router::OrderOf(const Place& place, bool any_replica) {
  Order order;
  {
    const MutexLock lock(mutex_);
    order.routes = routes_;
    if (!any_replica && !place.eventual) {
      const auto known = leaders_.find(KeyOf(place));
      if (known != leaders_.end()) order.leader = known->second;
    }
  }
  // A map never goes, and its ring never changes its size.
  order.then = order.routes->ReplicasOf(place);
  if (place.eventual) {
    // The order is fixed, so that the writes of a key normally have one coordinator.
    order.shuffled = order.routes->eventual.Of(*place.eventual, place.slot).current;
    if (!order.shuffled.empty()) order.then = order.shuffled;
  } else if (any_replica && !order.then.empty()) {
    order.shuffled.assign(order.then.begin(), order.then.end());
    const size_t turn = turn_.fetch_add(1, std::memory_order_relaxed) % order.shuffled.size();
    std::rotate(order.shuffled.begin(), order.shuffled.begin() + static_cast<ptrdiff_t>(turn),
                order.shuffled.end());
    order.then = order.shuffled;
  }
  return order;
}

std::optional<size_t> Router::Choose(const Place& place, bool any_replica) {
  const Order order = OrderOf(place, any_replica);
  return nodes_.Choose({order.leader, order.then, {}});
}

void Router::NoteLeads(const Place& place, size_t node) {
  const auto routes = current();
  if (routes == nullptr || place.eventual) return;
  const auto list = routes->ReplicasOf(place);
  const bool as_normal = !list.empty() && nodes_.Find(list.front()) == node;
  const MutexLock lock(mutex_);
  if (as_normal) {
    leaders_.erase(KeyOf(place));
  } else {
    leaders_[KeyOf(place)] = node;
  }
}

void Router::NoteElsewhere(const std::optional<Place>& place, size_t node,
                           std::optional<size_t> asked) {
  if (place && place->eventual) return want_map_();
  const auto routes = current();
  bool fits = false;  // what was said to the map
  if (place && routes != nullptr) {
    {
      const MutexLock lock(mutex_);
      const auto known = leaders_.find(KeyOf(*place));
      if (known != leaders_.end() && known->second == node) leaders_.erase(known);
    }
    const auto list = routes->ReplicasOf(*place);
    fits = !asked || std::any_of(list.begin(), list.end(),
                                 [&](NodeId replica) { return nodes_.Find(replica) == asked; });
  }
  if (!fits) want_map_();
}

uint64_t Router::KeyOf(const Place& place) {
  const uint64_t of_class =
      place.replicas * 4 + static_cast<uint64_t>(place.write_ack);  // which is 1 or 2
  return of_class << 16 | place.slot.value();
}

}  // namespace metaring::client
