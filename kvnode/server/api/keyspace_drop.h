// SPDX-License-Identifier: Apache-2.0
//
// The method keyspace_drop, and the check that a name is free again (cluster/pending_drop.h). All
// are for the leader of the map, on a thread that may wait.
#ifndef METARING_KVNODE_SERVER_API_KEYSPACE_DROP_H_
#define METARING_KVNODE_SERVER_API_KEYSPACE_DROP_H_

#include <optional>
#include <string>

#include "kvnode/server/member/member.h"

namespace metaring::server {

// It also succeeds if the drop stays pending. kNotFound; kConflict: the keyspace has snapshots.
// kStale: `unfinished` is given, and the keyspace has another id or is complete.
Status DropKeyspace(Member& member, const std::string& name, std::optional<KeyspaceId> unfinished,
                    MapKeeper::TimePoint deadline);

// Within an edit of the map. kConflict: an earlier keyspace of that name may still be served.
Status ClaimKeyspaceName(const Member& member, cluster::ClusterState& state,
                         const std::string& name);

// Waits up to five seconds for a reserved name. A node that has just returned needs a moment to
// confirm the drop.
void AwaitFreeKeyspaceName(const Member& member, const std::string& name,
                           MapKeeper::TimePoint deadline);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_API_KEYSPACE_DROP_H_
