// SPDX-License-Identifier: Apache-2.0
//
// kvctl repair: makes every node compare its slots of an eventual keyspace with their other
// replicas now, instead of in the background, and follows the progress.
#ifndef METARING_KVNODE_CTL_CLUSTER_EVENTUAL_REPAIR_H_
#define METARING_KVNODE_CTL_CLUSTER_EVENTUAL_REPAIR_H_

#include <CLI/App.hpp>
#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddRepairCommand(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_EVENTUAL_REPAIR_H_
