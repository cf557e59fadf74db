// SPDX-License-Identifier: Apache-2.0
//
// kvctl status: every node of a cluster, what it has and how it is, and whether all is well.
#ifndef METARING_KVNODE_CTL_OBSERVE_STATUS_H_
#define METARING_KVNODE_CTL_OBSERVE_STATUS_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddStatusCommand(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_STATUS_H_
