// SPDX-License-Identifier: Apache-2.0
//
// SplitWatch ends the move of a keyspace to a dedicated class (cluster/split_driver.h). The leader
// of the cluster map asks every new group whether it has a leader, and then records that in the
// map.
#ifndef METARING_KVNODE_SERVER_MEMBER_KEYSPACE_SPLITS_H_
#define METARING_KVNODE_SERVER_MEMBER_KEYSPACE_SPLITS_H_

#include <cstdint>
#include <map>
#include <memory>

#include "kvnode/cluster/current_map.h"
#include "kvnode/server/member/map_keeper.h"
#include "kvnode/server/replicated/replicated_parts.h"

namespace metaring::server {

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
