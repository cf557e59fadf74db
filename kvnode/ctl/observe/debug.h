// SPDX-License-Identifier: Apache-2.0
//
// The command `kvctl debug bundle`: a file for whoever looks at a problem from afar.
#ifndef METARING_KVNODE_CTL_OBSERVE_DEBUG_H_
#define METARING_KVNODE_CTL_OBSERVE_DEBUG_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddDebugCommands(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_OBSERVE_DEBUG_H_
