// SPDX-License-Identifier: Apache-2.0
//
// kvctl checkpoint: lists and drops the checkpoints of backups, checks and clients.
#ifndef METARING_KVNODE_CTL_BACKUP_CHECKPOINT_H_
#define METARING_KVNODE_CTL_BACKUP_CHECKPOINT_H_

#include <vector>

#include "kvnode/ctl/command.h"

namespace metaring::ctl {

std::vector<Command> AddCheckpointCommands(CLI::App& root);

}  // namespace metaring::ctl

#endif  // METARING_KVNODE_CTL_BACKUP_CHECKPOINT_H_
