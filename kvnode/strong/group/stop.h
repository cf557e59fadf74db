// SPDX-License-Identifier: Apache-2.0
//
// Stopping a replica that would diverge from the others if it went on, for example because it
// cannot decode a committed entry. To the rest of its group it looks like a replica that is down:
// it steps down, ignores messages and snapshots, applies nothing and serves no reads. Its log and
// its state are kept. The node's other groups are not affected.
//
// A stop is not stored. It lasts until the node restarts or the replica is destroyed.
#ifndef METARING_KVNODE_STRONG_GROUP_STOP_H_
#define METARING_KVNODE_STRONG_GROUP_STOP_H_

#include <string>

#include "kvnode/strong/group/shared.h"

namespace metaring::strong {

// `reason` is one sentence for the operator; ReadTable::Stopped reports it. The first reason stays.
void StopGroup(Shared& shared, Group& group, std::string reason);

}  // namespace metaring::strong

#endif  // METARING_KVNODE_STRONG_GROUP_STOP_H_
