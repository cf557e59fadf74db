// SPDX-License-Identifier: Apache-2.0
//
// kvctl salvage: replaces the damaged data file of an embedded store by what is readable of it.
#ifndef METARING_KVNODE_CTL_DATA_SALVAGE_H_
#define METARING_KVNODE_CTL_DATA_SALVAGE_H_

#include <CLI/App.hpp>
#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddSalvageCommand(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_DATA_SALVAGE_H_
