// SPDX-License-Identifier: Apache-2.0
//
// What the engine's scrub and its other checks (strong/integrity) take from the configuration and
// the cluster map.
#ifndef METARING_KVNODE_SERVER_MEMBER_INTEGRITY_OPTIONS_H_
#define METARING_KVNODE_SERVER_MEMBER_INTEGRITY_OPTIONS_H_

#include "kvnode/cluster/current_map.h"
#include "kvnode/server/config/config.h"
#include "kvnode/strong/group/options.h"

namespace metaring::server {

// `map` outlives the result.
strong::IntegrityOptions IntegrityOptionsOf(const Config& config, const cluster::CurrentMap& map);

}  // namespace metaring::server

#endif  // METARING_KVNODE_SERVER_MEMBER_INTEGRITY_OPTIONS_H_
