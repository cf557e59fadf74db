// SPDX-License-Identifier: Apache-2.0
//
// The commands `kvctl backup` and `kvctl restore`.
#ifndef METARING_KVNODE_CTL_BACKUP_BACKUP_H_
#define METARING_KVNODE_CTL_BACKUP_BACKUP_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

// kvctl backup, kvctl backup verify, kvctl restore
std::vector<Command> AddBackupCommands(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_BACKUP_H_
