// SPDX-License-Identifier: Apache-2.0
//
// `kvctl keyspace create | list | show | drop | alter`.
#ifndef METARING_KVNODE_CTL_DATA_KEYSPACE_H_
#define METARING_KVNODE_CTL_DATA_KEYSPACE_H_

#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "kvnode/client/keyspace_info.h"
#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddKeyspaceCommands(CLI::App& root);

// Its name and properties, as kvctl prints them.
nlohmann::json KeyspaceJson(const client::KeyspaceInfo& info);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_KEYSPACE_H_
