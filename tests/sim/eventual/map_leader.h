// SPDX-License-Identifier: Apache-2.0
//
// Runs the production cluster::Controller as the leader of the world's map. The leader is the first
// node that is up, and it hears every node that is up, whatever the network does. A new leader
// starts with a new controller.
#ifndef METARING_TESTS_SIM_EVENTUAL_MAP_LEADER_H_
#define METARING_TESTS_SIM_EVENTUAL_MAP_LEADER_H_

#include <memory>
#include <optional>

#include "kvnode/placement/cluster_map.h"

namespace metaring::cluster {
class Controller;
class MapView;
}  // namespace metaring::cluster

namespace metaring::sim::eventual_world {

class World;

class MapLeader {
 public:
  MapLeader();
  ~MapLeader();
  MapLeader(const MapLeader&) = delete;
  MapLeader& operator=(const MapLeader&) = delete;

  // Call it every 100 ms. Returns the edited map, still with its old epoch, if there is a change.
  std::optional<placement::ClusterMap> Step(World& world);

 private:
  NodeId node_;
  std::unique_ptr<cluster::Controller> controller_;
  std::shared_ptr<const cluster::MapView> view_;
};

}  // namespace metaring::sim::eventual_world

#endif  // METARING_TESTS_SIM_EVENTUAL_MAP_LEADER_H_
