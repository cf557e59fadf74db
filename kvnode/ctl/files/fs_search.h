// SPDX-License-Identifier: Apache-2.0
//
// kvctl fs find and kvctl fs du.
#ifndef METARING_KVNODE_CTL_FILES_FS_SEARCH_H_
#define METARING_KVNODE_CTL_FILES_FS_SEARCH_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddSearchCommands(CLI::App& fs);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_FILES_FS_SEARCH_H_
