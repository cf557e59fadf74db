// SPDX-License-Identifier: Apache-2.0
//
// `kvctl quota set | get | list | remove`: limits on directory trees.
#ifndef METARING_KVNODE_CTL_FILES_QUOTA_H_
#define METARING_KVNODE_CTL_FILES_QUOTA_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddQuotaCommands(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_FILES_QUOTA_H_
