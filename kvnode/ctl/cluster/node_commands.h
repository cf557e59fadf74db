// SPDX-License-Identifier: Apache-2.0
//
// `kvctl cluster remove`, `replace`, `set-node` and `wait`. A command that moves data shows its
// plan, asks for confirmation, changes the map, and with --wait follows the movement.
#ifndef METARING_KVNODE_CTL_CLUSTER_NODE_COMMANDS_H_
#define METARING_KVNODE_CTL_CLUSTER_NODE_COMMANDS_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

// `group` is the command `cluster`.
std::vector<Command> AddNodeCommands(CLI::App& group);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_NODE_COMMANDS_H_
