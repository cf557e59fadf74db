// SPDX-License-Identifier: Apache-2.0
//
// A node's part in moving a keyspace to a dedicated class (placement/dedicated_class.h). The leader
// of each shared group proposes its split. The leader of the cluster map asks every new group
// whether it has a leader, and then ends the split in the map. All of it follows from the map and
// the store, so it resumes after any restart.
#ifndef METARING_KVNODE_SERVER_MEMBER_KEYSPACE_SPLITS_H_
#define METARING_KVNODE_SERVER_MEMBER_KEYSPACE_SPLITS_H_

#include <cstdint>
#include <map>
#include <memory>

#include "kvnode/cluster/current_map.h"
#include "kvnode/server/member/map_keeper.h"
#include "kvnode/server/replicated/replicated_parts.h"
#include "kvnode/strong/engine.h"

namespace metaring::server {

strong::SplitOrder SplitOrderOf(const placement::ReplicaClass& dedicated, SlotId slot);

// On the engine's loop. Proposes the splits of the groups that this node leads, and destroys the
// replicas of dropped dedicated classes. Returns true if nothing is left to do.
bool AdvanceSplits(strong::Engine& engine, const placement::ClusterMap& map);

// On the engine's loop. Whether an empty replica of the group may be created on this node now.
bool MayCreateReplica(strong::Engine& engine, const placement::ClusterMap& map, GroupId group);

// One caller, which may wait for the map's group.
class SplitWatch {
 public:
  // Call it regularly. It does nothing unless this node leads the map and a class is splitting.
  void Tend(ReplicatedParts& replicated, MapKeeper& keeper);

 private:
  struct Survey;

  std::map<uint16_t, std::shared_ptr<Survey>> surveys_;  // by class id
};

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_KEYSPACE_SPLITS_H_
