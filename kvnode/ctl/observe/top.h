// SPDX-License-Identifier: Apache-2.0
//
// The command `kvctl top`: what a cluster does now, by node, keyspace, client and method.
#ifndef METARING_KVNODE_CTL_OBSERVE_TOP_H_
#define METARING_KVNODE_CTL_OBSERVE_TOP_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddTopCommand(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_TOP_H_
