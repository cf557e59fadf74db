// SPDX-License-Identifier: Apache-2.0
//
// kvctl repair: makes every node check its records of an eventual keyspace and compare its slots
// with their other replicas now, instead of in the background, and follows the progress.
#ifndef METARING_KVNODE_CTL_CLUSTER_EVENTUAL_REPAIR_H_
#define METARING_KVNODE_CTL_CLUSTER_EVENTUAL_REPAIR_H_

#include <CLI/App.hpp>
#include <string>
#include <vector>

#include "kvnode/client/remote/remote_repair.h"
#include "kvnode/ctl/cluster/cluster_nodes.h"
#include "kvnode/ctl/command.h"

namespace metaring::ctl {

struct RepairOutcome {
  // Over all nodes. What was sent or found adds up over the passes; the rest is of the last pass.
  client::RepairProgress total{};
  Status complete{};  // an error unless all replicas are now intact and equal
};

// A pass that finds damage is followed by another, in which the intact replicas repair it.
RepairOutcome RepairEventual(ClusterNodes& cluster, const std::string& keyspace);

std::vector<Command> AddRepairCommand(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_EVENTUAL_REPAIR_H_
