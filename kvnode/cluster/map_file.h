// SPDX-License-Identifier: Apache-2.0
//
// MapFile: the last cluster map that a node went by, with the grants, in its data directory, so
// that it can start while nobody else answers. The file is replaced as a whole: after a crash there
// is the map before or the new one. A map is saved first and published then (current_map.h).
//
// A map with other nodes takes effect only once it is saved, and it holds up all later changes,
// including the drops that would free space. So the file MAP.new reserves space between saves.
#ifndef METARING_KVNODE_CLUSTER_MAP_FILE_H_
#define METARING_KVNODE_CLUSTER_MAP_FILE_H_

#include <optional>

#include "kvnode/base/disk.h"
#include "kvnode/base/result.h"
#include "kvnode/cluster/cluster_state.h"

namespace metaring::cluster {

inline constexpr char kMapFileName[] = "MAP";

// These wait for the disk. One caller.
//
// Nothing: there is none. Errors: as DecodeMap, kIo.
Result<std::optional<ClusterState>> LoadMap(Disk& disk);
// Durable on return. On an error the map before is there, or the new one.
Status SaveMap(Disk& disk, const ClusterState& state);
// Reserves space for the map that follows `state`, if there is any. SaveMap does that too.
void ReserveMapSpace(Disk& disk, const ClusterState& state);

}  // namespace metaring::cluster

#endif  // METARING_KVNODE_CLUSTER_MAP_FILE_H_
