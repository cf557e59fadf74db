// SPDX-License-Identifier: Apache-2.0
//
// Keyspaces and volumes as /status.json and /metrics list them. Unknown figures are left out.
#ifndef METARING_KVNODE_SERVER_STATUS_KEYSPACE_LIST_H_
#define METARING_KVNODE_SERVER_STATUS_KEYSPACE_LIST_H_

#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "kvnode/metrics/families.h"
#include "kvnode/server/status/volume_cache.h"

namespace metaring::server {

// Name, replicas, write_ack and volume (null: not known yet) of the first keyspaces.
nlohmann::json KeyspacesJson(const std::vector<placement::KeyspaceInfo>& keyspaces,
                             const VolumeCache::Listing& volumes);
// docs/monitoring.md lists the fields.
nlohmann::json VolumesJson(const VolumeCache::Listing& volumes);
void AddVolumes(metrics::Families& families, const VolumeCache::Listing& volumes);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_STATUS_KEYSPACE_LIST_H_
