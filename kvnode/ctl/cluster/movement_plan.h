// SPDX-License-Identifier: Apache-2.0
//
// What a change of the cluster map would move, for the operator who is about to make it.
#ifndef METARING_KVNODE_CTL_CLUSTER_MOVEMENT_PLAN_H_
#define METARING_KVNODE_CTL_CLUSTER_MOVEMENT_PLAN_H_

#include <cstdint>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "kvnode/placement/cluster_map.h"

namespace metaring::ctl {

// Immutable. It compares two rings, so moves that are still under way are not counted.
class MovementPlan {
 public:
  MovementPlan(const placement::ClusterMap& before, const placement::ClusterMap& after);

  uint64_t copies() const { return copies_; }  // replicas to create
  // `replica_bytes` is the mean size of a replica; 0: not known.
  std::string Table(uint64_t replica_bytes) const;
  nlohmann::json ToJson() const;

 private:
  struct Change {
    std::string name;
    uint64_t before = 0;
    uint64_t gains = 0;
    uint64_t loses = 0;
  };

  std::map<NodeId, Change> changes_;  // of the nodes that gain or lose replicas
  uint64_t copies_ = 0;
  uint64_t replicas_ = 0;  // of the whole cluster, after the change
  int64_t move_bytes_per_second_;
  std::vector<std::string> warnings_;
};

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_MOVEMENT_PLAN_H_
