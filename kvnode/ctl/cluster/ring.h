// SPDX-License-Identifier: Apache-2.0
//
// kvctl ring: the ring of a cluster, and where a key is on it; kvctl transfer-leader.
#ifndef METARING_KVNODE_CTL_CLUSTER_RING_H_
#define METARING_KVNODE_CTL_CLUSTER_RING_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddRingCommands(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_CLUSTER_RING_H_
